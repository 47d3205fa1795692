# A remedy often harms a case that it was not made for, so a change of a core is compared with its base.
name: compare

on:
  pull_request:
    paths:
      - block/**
      - chain/**
      - coding/**
      - dissemination/**
      - internal/dissemination/**
      - internal/ordering/**
      - internal/p2p/**
      - mempool/**
      - ordering/**
      - p2p/**
      - go.mod

permissions:
  contents: read

jobs:
  against:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # it builds the base
      - uses: ./.github/actions/prepare
        with:
          cache: bench
      - run: scripts/bench.sh --against "origin/$GITHUB_BASE_REF"
