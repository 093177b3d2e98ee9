module github.com/fairlead/fairlead/tools/release

go 1.27.0

require github.com/distribution/reference v0.7.0

require github.com/opencontainers/go-digest v1.0.0 // indirect
