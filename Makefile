# Development commands. What CI runs is .ci/run; it needs no make.

.DEFAULT_GOAL := help
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DELETE_ON_ERROR:
MAKEFLAGS += --no-print-directory

# Tools are pinned in modules of their own, because their dependencies clash with ours.
LINT := go tool -modfile=.tools/lint/go.mod
BUF := cd proto && go tool -modfile=../.tools/buf/go.mod buf

# A tagged commit is a release. Any other commit has the development version in the source.
NEXT = $(shell sed -n 's/^const nextVersion = "\(.*\)"/\1/p' cmd/fairlead/cmd_version.go)
VERSION ?= $(or $(patsubst v%,%,$(shell git describe --tags --exact-match --dirty 2>/dev/null)),$(NEXT)-dev)
# The go command notes the commit itself, except where -buildvcs=false is set.
COMMIT ?= $(shell git describe --always --abbrev=40 --exclude='*' --dirty 2>/dev/null)
LDFLAGS = -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
# The linker drops debug information, so the compiler need not make it. GOGC speeds the compiler up.
# Builds, tests and the binary that tests start share these flags, so a package is compiled once.
GO = CGO_ENABLED=0 GOFLAGS="$$(go env GOFLAGS) -trimpath -gcflags=all=-dwarf=false \
	'-toolexec=env GOGC=600 GOMEMLIMIT=1500MiB'" go
BUILD = $(GO) build -ldflags '$(LDFLAGS)'
PKG ?= ./...
BENCH ?= .
COUNT ?= 5
FUZZTIME ?= 30s
SOAKTIME ?= 1h
# Eight seeds in a row have every kind of fault. The others add a hung flood and a long import.
SEEDS ?= 1-9,33,64
PROFILETIME ?= 5s
# Debian installs Celery for its own interpreter, which need not be the first in the PATH.
PYTHON ?= $(shell python3 -c 'import celery' 2>/dev/null && echo python3 || echo /usr/bin/python3)

.PHONY: help
help: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} /^[a-z0-9-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: all
all: lint test build ## Lint, test and build

.PHONY: check
check: build lint test-full ## Build, lint, and run the tests at their full size

.PHONY: build
build: ## Build the static binary ./fairlead (VERSION=...)
	$(BUILD) -o fairlead ./cmd/fairlead

IMAGE ?= $(or $(FAIRLEAD_IMAGE),fairlead:dev)
IMAGE_FILES := bin/image
COMPOSE ?= $(shell docker compose version >/dev/null 2>&1 && echo docker compose || echo docker-compose)

.PHONY: image
image: ## Build the image fairlead:dev for the Docker daemon's platform (IMAGE=...)
	mkdir -p $(IMAGE_FILES)/volumes/{data,pki}
	touch $(IMAGE_FILES)/volumes/{data,pki}/.keep
	arch=$$(docker version --format '{{.Server.Arch}}') && GOOS=linux GOARCH=$$arch \
		$(BUILD) -o $(IMAGE_FILES)/fairlead ./cmd/fairlead
	docker build -q -t $(IMAGE) -f .tools/prebuilt.Dockerfile $(IMAGE_FILES)

.PHONY: version
version: ## Set the version of the binary, the chart, the SDKs and the gem (NEXT=1.2.3)
	@[[ '$(NEXT)' =~ ^[0-9]+\.[0-9]+\.[0-9]+$$ ]] || { echo 'NEXT must look like 1.2.3' >&2; exit 2; }
	perl -pi -e 's/^(const nextVersion =|__version__ =|  VERSION =|  "version":|version:|appVersion:) ".*"/$$1 "$(NEXT)"/' \
		cmd/fairlead/cmd_version.go dataplane/python/src/fairlead/__init__.py \
		dataplane/typescript/package.json dataplane/ruby/lib/fairlead/version.rb \
		cmd/fairlead/chart/Chart.yaml

.PHONY: release
release: ## Build archives, packages, the image and the chart into bin/release (VERSION=..., ARGS=-help)
	rm -rf bin/release
	go -C .tools/release run . -version '$(VERSION)' $(ARGS)

.PHONY: up
up: image ## Start the local cluster of docker-compose.yml and wait until it is healthy
	FAIRLEAD_IMAGE=$(IMAGE) $(COMPOSE) up -d
	@echo 'For a link that opens the console, run: $(COMPOSE) run --rm cli console'

.PHONY: test
test: ## Run a sample of the tests; vet is left to lint (PKG=./...)
	$(GO) test -vet=off $(PKG)

.PHONY: test-full
test-full: ## Run the tests with the long ones at their full size (PKG=./...)
	FAIRLEAD_FULL=1 $(GO) test -vet=off -timeout 1h $(PKG)

.PHONY: compat
compat: ## Check that data and users of the last release go on with this tree
	.ci/compat

# With several threads, the detector can crash in simulated time (golang/go#78156).
.PHONY: race
race: ## Run the tests under the race detector (PKG=./...); needs a C compiler
	CGO_ENABLED=1 go test -race -cpu 1 $(PKG)

.PHONY: lint
lint: ## Check style, layers, schemas and formatting
	$(LINT) golangci-lint run ./...
	$(GO) test -vet=off ./e2e/lint/...
	$(BUF) lint

.PHONY: format
format: ## Format the Go code and the schemas
	$(LINT) golangci-lint fmt
	$(BUF) format -w

.PHONY: generate
generate: ## Generate Go code from the schemas in proto, and docs/reference from the code
	$(BUF) generate
	go generate ./dataplane/internal/sdkrpc
	go test ./cmd/fairlead -run TestReference -rewrite
	go test ./e2e/reference ./cmd/fairlead/agent/metrics -run TestReference -rewrite

.PHONY: checkgenerate
checkgenerate: ## Check that the generated code is current
	.ci/checkgenerate

.PHONY: proto-breaking
proto-breaking: ## Check that the schemas break no caller of the last release
	$(BUF) breaking --against baseline.binpb

.PHONY: proto-baseline
proto-baseline: ## Make the present schemas the promise: at a release, or with a break that the commit explains
	$(BUF) build --exclude-source-info --output baseline.binpb

.PHONY: rewrite
rewrite: ## Rewrite the expected output of script tests: commit only differences you understand
	@packages=$$(grep -rlE --include='*_test.go' 'testenv\.Rewrite\(' . | xargs -r -n1 dirname | sort -u); \
	if [[ -z "$$packages" ]]; then echo 'no test has the flag -rewrite'; exit 0; fi; \
	go test $$packages -rewrite

.PHONY: pictures
pictures: ## Draw docs/pictures with the simulator, and the console with Chromium
	go test ./cell/sim/report -run TestPictures -rewrite
	$(MAKE) browser ARGS='-run TestPicture -picture docs/pictures/console.png'

.PHONY: browser
browser: ## Test the console in headless Chromium (ARGS='-shots DIR')
	FAIRLEAD_CLUSTER=1 go -C e2e/browser test -count=1 -v . $(ARGS)

.PHONY: e2e
e2e: ## Run the end-to-end tests against real processes, uncached
	FAIRLEAD_FULL=1 FAIRLEAD_CLUSTER=1 FAIRLEAD_PROCESSES=1 \
		$(GO) test -vet=off -count=1 -p 1 -timeout 1h ./e2e/...

DAYS ?= 1-3

.PHONY: compare
compare: ## Find tenants that fare worse than on the last release; needs an idle machine (SEEDS=1-24)
	FAIRLEAD_CLUSTER=1 $(GO) test -vet=off -count=1 -timeout 0 -v -run '^TestNoTenantFaresWorse$$' \
		./e2e/compare -compare.timed -compare.seeds=$(SEEDS) -compare.days=$(DAYS) $(ARGS)

.PHONY: kubernetes
kubernetes: ## Run the chart's pods in Docker, also through an upgrade and a restore
	FAIRLEAD_FULL=1 FAIRLEAD_CLUSTER=1 .ci/skips env \
		$(GO) -C e2e/deploy test -vet=off -count=1 -timeout 30m -v .

.PHONY: soak
soak: ## Run a cluster under faults (SOAKTIME=1h); needs Linux, Python, Node and Prometheus
	$(GO) test -vet=off -count=1 -timeout 0 -v -run '^TestSoak$$' ./e2e/cluster -soak.time $(SOAKTIME)

TENANTS ?= 1200

.PHONY: evacuation
evacuation: ## Measure the evacuation of a cell while leaders are killed (TENANTS=1200)
	FAIRLEAD_CLUSTER=1 $(GO) test -vet=off -timeout 0 -v -run '^$$' -bench '^BenchmarkEvacuation$$' \
		-benchtime 1x ./e2e/cluster -evacuation.tenants $(TENANTS) $(ARGS)

.PHONY: tenants
tenants: ## Time a failover and commands (FAIRLEAD_TENANTS=100000, ARGS=-tenants.idle)
	FAIRLEAD_CLUSTER=1 $(GO) test -vet=off -timeout 0 -v -run '^$$' -bench '^BenchmarkManyTenants$$' \
		-benchtime 1x ./e2e/cluster $(ARGS)

.PHONY: fuzz
fuzz: ## Try the properties on new seeds, and fuzz every target in turn (FUZZTIME=30s, PKG=./...)
	@packages=$$(go list -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' $(PKG) | \
		awk '/pgregory.net\/rapid/ { print $$1 }'); \
	[[ -z "$$packages" ]] || $(GO) test -vet=off -timeout 1h $$packages -rapid.seed=0 -rapid.checks=100
	@for package in $$(go list $(PKG)); do \
		for target in $$(go test -list '^Fuzz' $$package | grep '^Fuzz' || true); do \
			echo "== $$package $$target"; \
			go test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$package; \
		done; \
	done

.PHONY: bench
bench: ## Run benchmarks and summarise them (BENCH=. COUNT=5 PKG=./...)
	go test -run '^$$' -bench '$(BENCH)' -benchmem -count $(COUNT) $(PKG) | tee bench.out
	$(LINT) benchstat bench.out

.PHONY: peers
peers: build ## Measure beside beanstalkd, River and NATS (ARGS=-help)
	cd e2e/peers && go run . $(ARGS)

.PHONY: isolation
isolation: build ## Measure tenant isolation beside Temporal (BENCH=scene/system, ARGS='-seed 2')
	FAIRLEAD_BINARY='$(CURDIR)/fairlead' go -C e2e/temporal test -timeout 0 -benchtime 1x \
		-bench 'Isolation/$(BENCH)' . $(ARGS)

.PHONY: slots
slots: ## Measure a flood's duration with and without extra slots (ARGS='-slots.seed 2')
	FAIRLEAD_CLUSTER=1 $(GO) test -vet=off -timeout 0 -v -run '^$$' -bench '^BenchmarkExtraSlots$$' \
		-benchtime 1x ./e2e/cluster $(ARGS)

.PHONY: celery
celery: build ## Measure the Celery adapter beside Redis; needs Celery and Redis (PYTHON=..., ARGS=--help)
	FAIRLEAD_BINARY='$(CURDIR)/fairlead' PYTHONPATH='$(CURDIR)/dataplane/python/src:$(CURDIR)/dataplane/python/tests' \
		$(PYTHON) e2e/sdk/celery/bench.py $(ARGS)

.PHONY: sidekiq
sidekiq: build ## Measure the Sidekiq adapter beside Redis; needs Debian and Redis (ARGS=--help)
	FAIRLEAD_BINARY='$(CURDIR)/fairlead' .ci/sidekiq bench $(ARGS)

.PHONY: profile
profile: ## Show where the server's CPU time goes in each workload (BENCH=. PROFILETIME=5s)
	go test -run '^$$' -bench Profile -benchtime 1x ./e2e/bench -speed.only '$(BENCH)' \
		-speed.time $(PROFILETIME) -speed.profile '$(CURDIR)/bin/profiles'

.PHONY: demo
demo: ## Show one noisy tenant and nineteen quiet ones, under FIFO and under Fairlead
	go run ./cmd/fairlead demo

.PHONY: vuln
vuln: ## Look for known vulnerabilities in the code that is called
	.ci/vuln

.PHONY: tidycheck
tidycheck: ## Check go.mod and go.sum
	go mod tidy -diff
	go mod verify

.PHONY: tools
tools: ## Build the pinned tools into Go's cache (minutes, once)
	$(LINT) golangci-lint version
	$(LINT) govulncheck -version
	$(BUF) --version

.PHONY: ci
ci: ## Run everything a change must pass, as CI does
	.ci/run

.PHONY: clean
clean: ## Remove what these commands made
	rm -f fairlead bench.out bin/e2e-*
