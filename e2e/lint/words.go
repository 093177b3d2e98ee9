package lint

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A wordRule forbids a pattern in committed text.
type wordRule struct {
	pattern *regexp.Regexp
	hints   []string // every match contains one; searching for them first is much faster
	goOnly  bool
	text    string
}

// wordRules returns the patterns forbidden in committed files. They are written so as not to match
// themselves.
func wordRules() []wordRule {
	hosts := "proxy[.]golang|sum[.]golang|(deb|security|ftp)[.]debian|" +
		"registry[.]npmjs|pypi|index[.]docker|registry-1[.]docker"
	return []wordRule{
		{
			pattern: regexp.MustCompile(`\b(` + hosts + `)[.](org|io)\b`),
			hints:   []string{".org", ".io"},
			text:    "names the host of a package registry, which is the user's choice",
		},
		{
			pattern: regexp.MustCompile(`(^|[^\w./-])/(root|home/\w+|Users/\w+)/`),
			hints:   []string{"root/", "home/", "Users/"},
			text:    "names a path of one machine",
		},
		{
			pattern: regexp.MustCompile(`(//|/\*).*\b(TO` + `DO|FIX` + `ME|XX` + `X)\b`),
			hints:   []string{"DO", "FIX", "XX"}, goOnly: true,
			text: "unfinished: finish it, or describe what is missing and its effect",
		},
	}
}

// CheckWords checks every committed text file below root.
func CheckWords(ctx context.Context, root string) ([]Finding, error) {
	names, err := committed(ctx, root)
	if err != nil {
		return nil, err
	}
	rules := wordRules()
	var out []Finding
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(root, name))
		if os.IsNotExist(err) {
			continue // The deletion is not committed yet.
		}
		if err != nil {
			return nil, err
		}
		out = append(out, checkText(rules, name, text)...)
	}
	return out, nil
}

// checkText checks one file. It skips binary files, which contain no prose.
func checkText(rules []wordRule, name string, text []byte) []Finding {
	if bytes.IndexByte(text, 0) >= 0 {
		return nil
	}
	var out []Finding
	number := 0
	for line := range bytes.Lines(text) {
		number++
		for _, rule := range rules {
			if rule.goOnly && path.Ext(name) != ".go" {
				continue
			}
			inLine := func(hint string) bool { return bytes.Contains(line, []byte(hint)) }
			if slices.ContainsFunc(rule.hints, inLine) && rule.pattern.Match(line) {
				out = append(out, Finding{fmt.Sprintf("%s:%d", name, number), rule.text})
			}
		}
	}
	return out
}

// committed lists the files that git tracks or would track after `git add .`. Without git, as in an
// unpacked archive, it lists every file.
func committed(ctx context.Context, root string) ([]string, error) {
	cmd := exec.CommandContext(ctx, "git", "-C", root,
		"ls-files", "-z", "--cached", "--others", "--exclude-standard")
	list, err := cmd.Output()
	if err == nil {
		// Opening the index makes the `go test` cache depend on it, so the test reruns when it
		// changes.
		if f, err := os.Open(filepath.Join(root, ".git", "index")); err == nil {
			_ = f.Close()
		}
		names := strings.Split(strings.TrimRight(string(list), "\x00"), "\x00")
		return slices.DeleteFunc(names, func(n string) bool { return n == "" }), nil
	}
	var names []string
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && d.Name() == ".git":
			return fs.SkipDir
		case d.Type().IsRegular():
			names = append(names, name)
		}
		return nil
	})
	return names, err
}
