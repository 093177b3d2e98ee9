//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"go/format"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/e2e/harness"
)

// example is a fenced block of a document.
type example struct {
	at   string // file:line of its first line
	lang string
	text string
	// mark is what a comment above it says, which readers do not see:
	//
	//	<!-- example: shown -->          its commands and flags have to exist, and it is not run
	//	<!-- example: terminal -->       it runs in a terminal of its own, until all others have run
	//	<!-- example: hello/main.go -->  it is the text of a file
	//	<!-- example: output -->         it is what the example before it prints
	mark string
}

const checkout = "../.."

var (
	markLine = regexp.MustCompile(`^<!-- example: (.*) -->$`)
	codeSpan = regexp.MustCompile("`(fairlead [^`]+)`")
	headings = regexp.MustCompile(`(?m)^#+ (.*)$`)
	links    = regexp.MustCompile(`\]\(([^) ]+)\)`)
	spans    = regexp.MustCompile("`([^`]+)`")
)

// documents returns the text of every document, by its path in the checkout.
func documents(t *testing.T) (paths []string, texts map[string]string) {
	t.Helper()
	more, err := filepath.Glob(filepath.Join(checkout, "docs", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	texts = map[string]string{}
	for _, file := range append([]string{filepath.Join(checkout, "README.md")}, more...) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimPrefix(filepath.ToSlash(file), checkout+"/")
		paths, texts[name] = append(paths, name), string(text)
	}
	return paths, texts
}

// examples returns a document's fenced blocks, and its text without them.
func examples(file, text string) (all []example, rest string) {
	var other strings.Builder
	var block *example
	mark := ""
	number := 0
	for line := range strings.Lines(text) {
		number++
		lang, fence := strings.CutPrefix(strings.TrimSpace(line), "```") // inside of lists they are indented
		switch found := markLine.FindStringSubmatch(strings.TrimSpace(line)); {
		case fence && block == nil:
			block = &example{at: fmt.Sprintf("%s:%d", file, number+1), lang: lang, mark: mark}
		case fence:
			all, block = append(all, *block), nil
		case block != nil:
			block.text += line
		case found != nil:
			mark = found[1]
			continue
		default:
			other.WriteString(line)
		}
		mark = ""
	}
	return all, other.String()
}

// commands returns the fairlead commands of a shell text, each as its arguments.
func commands(text string) [][]string {
	var all [][]string
	var args []string
	var word strings.Builder
	quote, within, comment := rune(0), false, false
	endWord := func() {
		if within {
			args = append(args, word.String())
		}
		word.Reset()
		within = false
	}
	endCommand := func() {
		endWord()
		for i, arg := range args {
			if arg == "fairlead" || arg == "./cmd/fairlead" || arg == "cli" && i > 1 && args[i-1] == "--rm" {
				all = append(all, args[i+1:])
				break
			}
		}
		args = nil
	}
	for _, r := range strings.ReplaceAll(text, "\\\n", " ") + "\n" {
		switch {
		case comment && r != '\n':
		case quote == 0 && r == '#' && !within:
			comment = true
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '\'' || r == '"'):
			quote, within = r, true
		case quote != 0:
			word.WriteRune(r)
		case strings.ContainsRune("\n|;&<>()", r):
			comment = false
			endCommand()
		case r == ' ':
			endWord()
		default:
			word.WriteRune(r)
			within = true
		}
	}
	return all
}

// checkCommand reports what is wrong with a command. Arguments may be missing where a text only names it.
func checkCommand(args []string, whole bool) error {
	cmd, rest, err := newApp().rootCommand().Find(args)
	if err != nil {
		return err
	}
	if cmd.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		return fmt.Errorf("%s has no command %s", cmd.CommandPath(), rest[0])
	}
	err = cmd.ParseFlags(rest)
	if _, missing := errors.AsType[*pflag.ValueRequiredError](err); err != nil && !errors.Is(err, pflag.ErrHelp) && (whole || !missing) {
		return err
	}
	if whole {
		return cmd.ValidateArgs(cmd.Flags().Args())
	}
	return nil
}

// TestDocsNameCommands parses every command of the documents.
func TestDocsNameCommands(t *testing.T) {
	paths, texts := documents(t)
	brackets := strings.NewReplacer("[", "", "]", "", "...", "")
	for _, file := range paths {
		blocks, rest := examples(file, texts[file])
		for _, e := range blocks {
			if e.lang != "sh" {
				continue
			}
			for _, args := range commands(e.text) {
				if err := checkCommand(args, true); err != nil {
					t.Errorf("%s: fairlead %s: %v", e.at, strings.Join(args, " "), err)
				}
			}
		}
		for _, span := range codeSpan.FindAllStringSubmatch(strings.ReplaceAll(rest, "\n", " "), -1) {
			for _, args := range commands(brackets.Replace(span[1])) {
				if err := checkCommand(args, false); err != nil {
					t.Errorf("%s: `%s`: %v", file, span[1], err)
				}
			}
		}
	}
}

// badDays are the headings that alerts of users link to: none goes, and none is renamed.
var badDays = strings.Fields(`disk-full storage-failed data-corrupt clock-wrong control-down cell-down cell-overloaded
	tenant-at-its-limit stop-a-tenant outcome-unknown jobs-fail worker-broken jobs-wait calls-slow tenant-unplaced tenant-too-large migration-held
	certificate-expired key-leaked agent-too-old replica-stuck a-bug`)

// TestDocsLink follows every link between the documents, to its heading.
func TestDocsLink(t *testing.T) {
	paths, texts := documents(t)
	anchors := map[string]bool{}
	for _, file := range paths {
		_, rest := examples(file, texts[file])
		for _, heading := range headings.FindAllStringSubmatch(rest, -1) {
			anchors[file+"#"+anchorOf(heading[1])] = true
		}
	}
	for _, name := range badDays {
		if !anchors["docs/OPERATIONS.md#"+name] {
			t.Errorf("alerts link to docs/OPERATIONS.md#%s, and it is gone", name)
		}
	}
	for _, file := range paths {
		_, rest := examples(file, texts[file])
		for _, link := range links.FindAllStringSubmatch(rest, -1) {
			to, anchor, deep := strings.Cut(link[1], "#")
			if strings.Contains(to, "://") {
				continue
			}
			target := file
			if to != "" {
				target = path.Join(path.Dir(file), to)
			}
			if _, err := os.Stat(filepath.Join(checkout, target)); err != nil {
				t.Errorf("%s: the link %s leads nowhere", file, link[1])
			}
			if deep && !anchors[target+"#"+anchor] {
				t.Errorf("%s: %s has no heading for the link %s", file, target, link[1])
			}
		}
	}
}

// anchorOf returns a heading's anchor, as GitHub makes it.
func anchorOf(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		default:
			return -1
		}
	}, heading)
}

// TestDocsQuoteWhatIsSaid looks in the source for every log line and reason that "Bad days" leads from.
func TestDocsQuoteWhatIsSaid(t *testing.T) {
	_, texts := documents(t)
	_, rest, found := strings.Cut(texts["docs/OPERATIONS.md"], "\n## Bad days\n")
	table, _, more := strings.Cut(rest, "\n### ")
	if !found || !more {
		t.Fatal("docs/OPERATIONS.md has no table of bad days")
	}
	source := sources(t)
	quoted := 0
	for row := range strings.Lines(table) {
		if !strings.HasPrefix(row, "|") {
			continue
		}
		seen, _, _ := strings.Cut(row[1:], "|")
		for _, quote := range spans.FindAllStringSubmatch(seen, -1) {
			quoted++
			// The reason of a limit is its name in capitals.
			limit := strings.ToUpper(quote[1]) == quote[1] && strings.Contains(source, `"`+strings.ToLower(quote[1])+`"`)
			if !limit && !strings.Contains(source, quote[1]) {
				t.Errorf("nothing says `%s`, which bad days are known by", quote[1])
			}
		}
	}
	if quoted == 0 {
		t.Error("the table of bad days quotes nothing")
	}
}

// sources returns the text of the program, without its tests.
func sources(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, dir := range []string{"cell", "cmd", "control", "dataplane", "migrate", "placement", "proto"} {
		err := filepath.WalkDir(filepath.Join(checkout, dir), func(file string, _ os.DirEntry, err error) error {
			if err != nil || filepath.Ext(file) != ".go" || strings.HasSuffix(file, "_test.go") {
				return err
			}
			text, err := os.ReadFile(file)
			all.Write(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all.String()
}

// prelude is what comes before the examples in their shell. The server's port is any free one: the documents' own is
// replaced. Programs in Go are built with the checkout's module.
const prelude = `set -euo pipefail
trap 'trap "" TERM; kill -TERM 0; wait' EXIT
addr=127.0.0.1:7700
example() { source <(sed "s|127.0.0.1:7700|$addr|g" "$1") >"$1.log"; }
file() { mkdir -p "$(dirname "$2")"; sed "s|127.0.0.1:7700|$addr|g" "$1" >"$2"; }
curl() { command curl --fail-with-body "$@"; }
ready() {
  until grep -qs addr fairlead-dev/credentials.json && fairlead status >/dev/null 2>&1; do sleep 0.1; done
  addr=$(sed -n 's|.*"addr": "http://\(.*\)".*|\1|p' fairlead-dev/credentials.json)
}
go() {
  local files=("$PWD/$2"/*.go)
  (cd "$CHECKOUT" && command go "$1" "${files[@]}" "${@:3}")
}
`

// TestDocsRun runs the documents' examples in their order, in one shell, as somebody does who pastes them.
func TestDocsRun(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("what it runs has tests of its own")
	}
	if !harness.Named() {
		harness.NeedFull(t, "it builds and runs every example")
	}
	for _, program := range []string{"bash", "curl", "go", "python3"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("the examples need %s", program)
		}
	}
	root, err := filepath.Abs(checkout)
	if err != nil {
		t.Fatal(err)
	}
	dir, blocks := t.TempDir(), t.TempDir()
	if err := os.Symlink(filepath.Join(root, "docs"), filepath.Join(dir, "docs")); err != nil {
		t.Skip("examples name files below docs, which cannot be linked to:", err)
	}
	var script strings.Builder
	script.WriteString(prelude)
	printed, last := map[string]example{}, ""
	paths, texts := documents(t)
	for _, file := range paths {
		all, _ := examples(file, texts[file])
		for i, e := range all {
			if e.mark == "output" {
				printed[last] = e
			}
			if e.mark == "shown" || e.lang != "sh" && e.lang != "go" {
				continue
			}
			saved := filepath.Join(blocks, fmt.Sprintf("%s-%02d", filepath.Base(file), i))
			last = saved
			if err := os.WriteFile(saved, []byte(e.text), 0o600); err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&script, "echo '== %s'\n", e.at)
			if e.lang == "go" {
				if text, err := format.Source([]byte(e.text)); err != nil || string(text) != e.text {
					t.Errorf("%s: the example is not formatted as gofmt does: %v", e.at, err)
				}
			}
			switch {
			case e.lang == "go" && e.mark == "":
				t.Errorf("%s: the example is of no file: name one in a mark, and run it", e.at)
			case e.lang == "go":
				fmt.Fprintf(&script, "file '%s' '%s'\n", saved, e.mark)
			case e.mark == "terminal":
				fmt.Fprintf(&script, "example '%s' &\nready\n", saved)
			default:
				fmt.Fprintf(&script, "example '%s'\n", saved)
			}
		}
	}
	const most = 5 * time.Minute // on a machine that is busy with other tests; seconds on its own
	ctx, cancel := context.WithTimeout(t.Context(), most)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", script.String())
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CHECKOUT="+root, "XDG_CONFIG_HOME="+blocks, "FAIRLEAD_DEV_LISTEN=127.0.0.1:0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // its servers and workers end with it
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		logs, _ := filepath.Glob(filepath.Join(blocks, "*.log"))
		for _, file := range logs {
			text, _ := os.ReadFile(file)
			t.Logf("%s printed:\n%s", filepath.Base(file), text)
		}
		t.Fatalf("%v in the last of these examples:\n%s", err, out.String())
	}
	for file, want := range printed {
		if got, err := os.ReadFile(file + ".log"); err != nil || !strings.Contains(string(got), want.text) {
			t.Errorf("%s: the example before it prints %v\n%s", want.at, err, got)
		}
	}
}
