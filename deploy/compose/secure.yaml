# Adds TLS and tokens to compose.yaml. docs/containers.md shows how to make the files in secrets/.
#
#   docker compose --file compose.yaml --file secure.yaml up --detach
x-secure: &secure
  environment:
    GRAPEVINE_API_TLS_CERT: /api/api.crt
    GRAPEVINE_API_TLS_KEY: /api/api.key
    GRAPEVINE_API_TOKENS: /api/api.tokens
  # A directory, since a mounted file would not show a revocation, which replaces the file.
  volumes: ["./secrets/api:/api:ro"]

services:
  peer-0: *secure
  peer-1: *secure
  peer-2: *secure
  peer-3: *secure
  prometheus:
    volumes:
      - ./prometheus-secure.yml:/etc/prometheus/prometheus.yml:ro
      - ./secrets/api/api.crt:/etc/prometheus/api.crt:ro
      - ./secrets/prometheus.token:/etc/prometheus/prometheus.token:ro
