package lint

import (
	"encoding/json"
	"go/scanner"
	"go/token"
	"os"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

const (
	sizesFile = "e2e/lint/testdata/sizes.json"
	// sizeSlackPercent is how far a folder may be from its recorded size.
	sizeSlackPercent = 3
)

// TestSizes makes growth visible in review. It compares the hand-written Go source of each
// top-level folder, without tests, with its recorded size in tokens.
func TestSizes(t *testing.T) {
	t.Parallel()
	tree := loadModule(t)
	sizes := map[string]int{}
	for _, p := range tree.Packages {
		folder, _, _ := strings.Cut(p.Dir, "/")
		for _, f := range p.Files {
			if !f.Test && !f.Generated {
				sizes[folder] += countTokens(readText(t, tree.Root, f.Path))
			}
		}
	}
	if testenv.Rewrite() {
		text, err := json.MarshalIndent(sizes, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(tree.Root+"/"+sizesFile, append(text, '\n'), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var recorded map[string]int
	if err := json.Unmarshal([]byte(readText(t, tree.Root, sizesFile)), &recorded); err != nil {
		t.Fatal(err)
	}
	for _, folder := range topLevel() {
		got, want := sizes[folder], recorded[folder]
		if 100*max(got-want, want-got) > sizeSlackPercent*want {
			t.Errorf("%s has %d tokens, but %d are recorded; if that is intended, run: "+
				"go test ./e2e/lint -run TestSizes -rewrite", folder, got, want)
		}
	}
}

// countTokens leaves out comments, and the commas and semicolons that depend on line breaks.
func countTokens(source string) (count int) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	for {
		_, kind, _ := s.Scan()
		if kind == token.EOF {
			return count
		}
		if kind != token.COMMA && kind != token.SEMICOLON {
			count++
		}
	}
}

func TestCountTokensIgnoresLayout(t *testing.T) {
	for _, source := range []string{"{ f(a, b) }", "{\n// A comment.\nf(\na,\nb,\n)\n}\n"} {
		if got := countTokens(source); got != 7 {
			t.Errorf("%q has %d tokens, want 7", source, got)
		}
	}
}
