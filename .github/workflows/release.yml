# Builds and publishes a release when its tag is pushed. docs/internals/releasing.md has the steps.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

permissions:
  contents: read

# The group must differ, by more than case, from that of ci.yml, which begins with this workflow's
# name here. GitHub otherwise cancels the run as a deadlock.
concurrency:
  group: publish-${{ github.ref }}

jobs:
  check:
    uses: ./.github/workflows/ci.yml

  # Only with this many seeds does the test also check that every kind of step has succeeded.
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          check-latest: true
      - run: go test ./e2e/world -run '^TestWorld$' -world.seeds 1-300 -timeout 1h

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          # go.mod names the oldest patch release that works, which may lack security fixes.
          go-version: "1.27"
          check-latest: true
          cache: false # A release contains nothing that another run has left behind.
      - uses: actions/setup-node@v4
        with:
          node-version: 20.20.2
      - run: .ci/release-notes "$GITHUB_REF_NAME" >"$RUNNER_TEMP/notes.md"
      - run: make release VERSION="${GITHUB_REF_NAME#v}"
      - run: cp "$RUNNER_TEMP/notes.md" bin/notes.md
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            bin/release
            bin/notes.md
          if-no-files-found: error

  # Only this job may write, and it runs none of the repository's code.
  publish:
    needs: [check, seeds, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
        working-directory: release
      - run: |
          prerelease=false
          if [[ $GITHUB_REF_NAME == *-* ]]; then prerelease=true; fi
          gh release create "$GITHUB_REF_NAME" release/* --verify-tag --prerelease="$prerelease" \
            --title "Fairlead ${GITHUB_REF_NAME#v}" --notes-file notes.md
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
