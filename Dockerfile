# The image of a peer: one static program on an empty base. docs/containers.md says how to use it.
ARG GO_IMAGE=golang:1.26

FROM --platform=$BUILDPLATFORM $GO_IMAGE AS build
ARG TARGETARCH
WORKDIR /source
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags='-s -w' -o /image/usr/bin/ ./cmd/peer && \
    install -D -m 644 -t /image/usr/share/doc/grapevine LICENSE && \
    scripts/package.sh --licences >/image/usr/share/doc/grapevine/LICENSES-of-modules.txt && \
    install -d -m 1777 /image/tmp && \
    install -d -m 750 -o 65532 -g 65532 /image/var/lib/grapevine

FROM scratch
LABEL org.opencontainers.image.title=Grapevine org.opencontainers.image.licenses=Apache-2.0
COPY --from=build /image /
USER 65532:65532
ENV PATH=/usr/bin GRAPEVINE_HOME=/var/lib/grapevine
WORKDIR /var/lib/grapevine
VOLUME /var/lib/grapevine
EXPOSE 9700/tcp 9701/tcp 9701/udp
# Not --ready: a restart does not help a peer that is catching up, or waits for others.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5m CMD ["peer", "health"]
ENTRYPOINT ["peer"]
CMD ["start"]
