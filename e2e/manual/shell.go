package manual

import (
	"regexp"
	"slices"
	"strings"
)

// IsShell reports whether the example holds commands for a shell.
func (e Example) IsShell() bool {
	return slices.Contains([]string{"sh", "bash", "zsh", "shell", "console"}, e.Lang)
}

// These patterns match the parts of a shell text.
const (
	shellComment = `(#[^\n]*)`
	hereDocument = `<<<|<<-?\s*['"]?(\w+)['"]?`
	shellWord    = `(?s:'[^']*'|"(?:\\.|[^"\\])*"|\\[^\n]|[^\s;&|()<>\\])+`
)

var shellToken = regexp.MustCompile(shellComment + `|` + hereDocument + `|` + shellWord + `|\n`)

// Comments returns the comments of a shell text. The prompt of zsh has no comments by default, so
// it passes their words to the command.
func Comments(text string) (all []string) {
	delimiter := "" // of the here-document that begins on the next line
	for {
		found := shellToken.FindStringSubmatch(text)
		if found == nil {
			return all
		}
		_, text, _ = strings.Cut(text, found[0])

		switch {
		case found[1] != "":
			all = append(all, found[1])
		case found[2] != "":
			delimiter = found[2]
		case found[0] == "\n" && delimiter != "":
			text, delimiter = afterLine(text, delimiter), ""
		}
	}
}

// afterLine returns the text after the first line that holds only the given word.
func afterLine(text, word string) string {
	for line := range strings.Lines(text) {
		text = text[len(line):]
		if strings.TrimSpace(line) == word {
			break
		}
	}
	return text
}
