# The import table and the rules for pure packages are in e2e/lint.
version: "2"
linters:
  default: none
  enable:
    - bodyclose
    - containedctx
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - exhaustive
    - fatcontext
    - forbidigo
    - godot
    - govet
    - importas
    - ineffassign
    - makezero
    - misspell
    - modernize
    - nilerr
    - nilnesserr
    - noctx
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
  settings:
    errcheck:
      check-type-assertions: true
      # Whoever must know whether output arrived flushes or syncs it, and that is checked.
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    exhaustive:
      default-signifies-exhaustive: false
      # Field numbers and wire types come from outside: a decoder names those it knows and refuses or skips the others.
      ignore-types: ^google\.golang\.org/protobuf/encoding/protowire\.
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^context\.(Background|TODO)$
          msg: pass the caller's context; tests use t.Context()
        - pattern: ^fmt\.Print(f|ln)?$
          msg: print only in cmd
    govet:
      enable:
        - nilness
        - unusedwrite
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      enable-all-rules: false
      rules:
        - name: context-as-argument
        - name: error-naming
        - name: exported
        - name: package-comments
        - name: receiver-naming
        - name: var-naming
    staticcheck:
      checks: ["all", "-ST1003"]
  exclusions:
    generated: strict
    warn-unused: false
    rules:
      - path: ^cmd/
        linters: [forbidigo]
      # What a test leaves open goes with its process, and its folder with the test.
      - path: _test\.go$
        linters: [errcheck]
        text: (Close|Remove|RemoveAll). is not checked
formatters:
  enable:
    - gci
    - gofumpt
  settings:
    gci:
      sections: [standard, default, "prefix(github.com/fairlead/fairlead)"]
