#!/usr/bin/env bash
# Runs the tool that writes bills of materials, with this script's arguments.
set -euo pipefail
tool=github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0

# go run asks a proxy whether the module is deprecated, even if it is cached. So the cache is the first proxy, and a later run needs no network.
cache=$(go env GOMODCACHE)/cache/download
GOPROXY="file://$cache|$(go env GOPROXY)" exec go run -trimpath "$tool" "$@"
