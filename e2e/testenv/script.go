package testenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Block is one paragraph of a script.
type Block struct {
	// Title is the first line, which is usually a comment.
	Title    string
	Commands []string
}

// Run calls run for each command, and returns the non-empty results as lines.
func (b Block) Run(run func(command string) string) string {
	var output strings.Builder
	for _, command := range b.Commands {
		output.WriteString(endLine(run(strings.TrimSpace(command))))
	}
	return output.String()
}

// Interpreter runs the blocks of one script in order, and returns the output of each.
type Interpreter func(Block) string

// RunScripts runs each of testdata/*.txt as a subtest, with a new interpreter from start.
//
// Blank lines separate a script's blocks. Lines that start with # are comments, and other lines are
// commands. The expected output follows a line of four dashes, and -rewrite updates it.
func RunScripts(t *testing.T, start func(*testing.T) Interpreter) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) { runScript(t, file, start(t)) })
	}
}

func runScript(t *testing.T, file string, interpret Interpreter) {
	const separator = "----\n"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var rewritten []string
	for paragraph := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		input, want, hasOutput := strings.Cut(paragraph+"\n", separator)
		var got string
		if block := parseBlock(input); len(block.Commands) > 0 {
			got = endLine(interpret(block))
		}
		if got != want && !Rewrite() {
			t.Errorf("%s:\n%sgot:\n%swant:\n%s", file, input, got, want)
		}
		if hasOutput || got != "" {
			input += separator
		}
		rewritten = append(rewritten, input+got)
	}
	if Rewrite() {
		if err := os.WriteFile(file, []byte(strings.Join(rewritten, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func parseBlock(input string) Block {
	lines := strings.Split(input, "\n")
	block := Block{Title: lines[0]}
	for _, line := range lines {
		if line != "" && !strings.HasPrefix(line, "#") {
			block.Commands = append(block.Commands, line)
		}
	}
	return block
}

// endLine adds a missing final newline to non-empty text.
func endLine(text string) string {
	if text == "" {
		return ""
	}
	return strings.TrimSuffix(text, "\n") + "\n"
}
