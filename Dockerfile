# Builds the image from source, with only Docker installed. If you have Go, `make image` is faster.
ARG GO_IMAGE=golang:1.27

FROM ${GO_IMAGE} AS build
# A cached Go image may be older than the patch release that go.mod requires.
ENV CGO_ENABLED=0 GOTOOLCHAIN=auto
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN mkdir -p /out/volumes/data /out/volumes/pki && \
    touch /out/volumes/data/.keep /out/volumes/pki/.keep && \
    go build -trimpath -gcflags=all=-dwarf=false -ldflags='-s -w' -o /out/fairlead ./cmd/fairlead

FROM scratch
COPY --from=build /out/fairlead /fairlead
# Empty folders with an owner, so that volumes mounted on them belong to the user below.
COPY --from=build --chown=10001:10001 /out/volumes/ /
USER 10001:10001
ENV FAIRLEAD_SERVER_DIR=/data
EXPOSE 7700
ENTRYPOINT ["/fairlead"]
CMD ["server"]
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=5 CMD ["/fairlead", "health"]
