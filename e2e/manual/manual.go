// Package manual reads the examples of a Markdown page, for the tests that run them.
package manual

import (
	"fmt"
	"regexp"
	"strings"
)

// Example is a fenced block of a page.
type Example struct {
	At   string // file:line of its first line
	Lang string
	Text string
	// Mark is the content of an HTML comment above the block. An sh block without one must succeed.
	//
	//	<!-- example: shown -->          its commands and flags must exist, but it is not run
	//	<!-- example: fails -->          it must exit with an error
	//	<!-- example: terminal -->       it runs in the background until the end of the page
	//	<!-- example: eventually -->     it is repeated until it prints the output that follows
	//	<!-- example: compose -->        it runs with Docker Compose, in e2e/external
	//	<!-- example: run -->            it is a Python or TypeScript program, or Go statements
	//	<!-- example: hello/main.go -->  it is saved under this name
	//	<!-- example: output -->         the previous example prints it; "..." matches any text
	//	<!-- example: sample -->         the same, but its numbers and durations vary
	Mark string
	// Output is the text of the output block that follows, if any. Consecutive programs share one.
	Output string
	sample bool
}

var markLine = regexp.MustCompile(`^<!-- example: (.*) -->$`)

// Examples returns a document's fenced blocks, and its text without them.
func Examples(file, text string) (all []Example, rest string) {
	var other strings.Builder
	var block *Example
	mark := ""
	number := 0
	for line := range strings.Lines(text) {
		number++
		lang, fence := strings.CutPrefix(strings.TrimSpace(line), "```") // indented in lists
		switch found := markLine.FindStringSubmatch(strings.TrimSpace(line)); {
		case fence && block == nil:
			block = &Example{At: fmt.Sprintf("%s:%d", file, number+1), Lang: lang, Mark: mark}
		case fence && (block.Mark == "output" || block.Mark == "sample"):
			setOutput(all, block.Text)
			all[len(all)-1].sample = block.Mark == "sample"
			block = nil
		case fence:
			all, block = append(all, *block), nil
		case block != nil:
			block.Text += line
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

func setOutput(before []Example, text string) {
	last := len(before) - 1
	before[last].Output = text
	for i := last - 1; i >= 0; i-- {
		if before[last].Mark != "run" || before[i].Mark != "run" || before[i].Output != "" {
			return
		}
		before[i].Output = text
	}
}

// figure matches a number with its unit in a quoted pattern.
var figure = regexp.MustCompile(`[0-9]((\\\.|,)[0-9]|[0-9a-zA-Z])*( (ms|s|min)\b)?`)

// OutputPattern returns a regular expression for the expected output, in the syntax that Go and
// grep -E share. It applies to text whose white space has been reduced to single spaces.
func (e Example) OutputPattern() string {
	parts := strings.Split(e.Output, "...")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(squeeze(part))
	}
	pattern := strings.Join(parts, ".*")
	if e.sample {
		return figure.ReplaceAllLiteralString(pattern, `[0-9][0-9.,a-zA-Z]*( (ms|s|min))?`)
	}
	return pattern
}

// Matches reports whether printed contains the expected output.
func (e Example) Matches(printed string) bool {
	return regexp.MustCompile(e.OutputPattern()).MatchString(squeeze(printed))
}

func squeeze(text string) string { return strings.Join(strings.Fields(text), " ") }
