# The steps are in .ci/run, so that they are the same on a developer's machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # A release is published only if its commit passes.

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # The adapters' tests and the check of TypeScript's build need Debian's packages.
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # Tests leave orphaned processes, mount small disks and create network namespaces.
      options: --init --privileged --shm-size 1g
    steps:
      - name: Install the tools that .ci/run expects
        run: |
          apt-get -qq update
          apt-get -qq install --no-install-recommends ca-certificates curl fuse3 gcc git groff-base \
            iproute2 jq libc6-dev make nftables procps python3-venv skopeo strace systemd tzdata xz-utils
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
        env:
          DEBIAN_FRONTEND: noninteractive
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The compatibility tests build the last release from its commit.
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-node@v4
        with:
          node-version: 20.20.2 # The oldest major version that the TypeScript SDK supports.
      - run: .ci/run --thorough --keep-going

  # The job above has no Docker engine, so these tests skip themselves there.
  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache-dependency-path: "**/go.sum"
      - run: docker version && docker compose version
      # A test also skips itself if it runs out of time, which must not leave this job green.
      - run: |
          set -o pipefail
          log=$RUNNER_TEMP/tests.log
          go test -count=1 -timeout 20m -v -run Compose ./e2e/external | tee "$log"
          go -C e2e/deploy test -count=1 -timeout 20m -v . | tee -a "$log"
          for test in TestCompose TestComposeOfAnApplication TestImageRunsAServer; do
            grep -q "^--- PASS: $test " "$log" || { echo "$test was skipped" && exit 1; }
          done
        env:
          CGO_ENABLED: 0
          FAIRLEAD_CLUSTER: 1

  # The README's two commands, as a user runs them.
  quick:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {os: ubuntu-24.04, go: stable}
          - {os: macos-15, go: "1.27"}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: ${{ matrix.go }}
          check-latest: true
      - run: go run ./cmd/fairlead demo
      - run: go test ./...
