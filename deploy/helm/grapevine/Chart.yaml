apiVersion: v2
name: grapevine
description: Peers of a Grapevine network, which spread transactions and blocks, and keep the chain
type: application
version: 1.0.0
appVersion: "1.0.0"
kubeVersion: ">=1.30.0-0" # the pod's index as a label, and the sleep of preStop
