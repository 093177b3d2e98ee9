# Run from this folder (`make generate` does):
#
#	go tool -modfile=../.tools/buf/go.mod buf generate
#
# The plugins are tools of the main module, so that the generated code always matches the
# runtime it is linked with. The output is committed next to the schemas.
# Every schema names its own go_package; nothing here rewrites it.
version: v2
plugins:
  - local: [go, tool, protoc-gen-go]
    out: .
    opt: paths=source_relative
  - local: [go, tool, protoc-gen-connect-go]
    out: .
    opt:
      - paths=source_relative
      # Handlers and clients take and return plain messages, not connect.Request wrappers.
      - simple=true
