module github.com/fairlead/fairlead/tools/release

go 1.26.7

require github.com/distribution/reference v0.6.0

require github.com/opencontainers/go-digest v1.0.0 // indirect
