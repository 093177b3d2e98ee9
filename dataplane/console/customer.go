package console

import (
	"regexp"
	"strings"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
)

// Tenants and organizations are the platform's customers. They do not run its CLI and did not write
// its handlers, so their pages leave out commands and stack traces. This is presentation only: the
// API decides what a key may read.

// commandSyntax matches the start of a CLI command or a flag in a message of the server. The API
// has no field for the command of a rejection or an explanation, so only its syntax identifies it.
var commandSyntax = regexp.MustCompile(`(^|[\s(])(fairlead [a-z]|--[a-z])`)

// message returns a message of the server as the caller should read it.
func (c Caller) message(text string) string {
	if !c.customer() {
		return text
	}
	return withoutCommands(text)
}

// withoutCommands removes the clause that suggests a command, and everything after it.
func withoutCommands(text string) string {
	at := commandSyntax.FindStringIndex(text)
	if at == nil {
		return text
	}

	// In "to resume it, run: fairlead …", the colon does not start the clause.
	before := strings.TrimSuffix(text[:at[0]], ":")
	end := -1
	for _, separator := range []string{"; ", ": ", ". ", " ("} {
		end = max(end, strings.LastIndex(before, separator))
	}

	if end < 0 {
		return "an operator of the platform can help with this"
	}
	return before[:end]
}

// hideCommands removes the CLI's syntax from a customer's page.
func (p *page) hideCommands(c Caller) {
	if !c.customer() {
		return
	}

	p.Command, p.Commands = "", nil
	texts := []*string{&p.Lead}
	for _, list := range [][]string{p.Notes, p.Gaps} {
		for i := range list {
			texts = append(texts, &list[i])
		}
	}

	for _, text := range texts {
		if cut := withoutCommands(*text); cut != *text {
			*text = sentence(cut)
		}
	}
}

var (
	// stackHeader matches the lines that introduce a stack trace in Python and Go.
	stackHeader = regexp.MustCompile(
		`Traceback \(most recent call last\):|^goroutine \d+ .*\[.*\]:$`)
	// pythonFrame is followed by indented lines that quote the source.
	pythonFrame = regexp.MustCompile(`^[\s|]*File ".*", line \d+`)
	// goFrame follows a line that names the function.
	goFrame = regexp.MustCompile(`^\s+\S.*\.(go|s):\d+( |$)`)
	// otherFrame matches the frames of JavaScript, Java, .NET, Ruby and PHP.
	otherFrame = regexp.MustCompile(
		`^\s+(at \S.*(\)|:\d+|line \d+)( \{)?$|\.\.\. \d+ more|from \S+:\d+:in )|^#\d+ \S+\(\d+\): `)
)

const stackOmitted = "[stack trace omitted]"

// handlerText returns a handler's error or log as the caller should read it.
func (c Caller) handlerText(text string) string {
	if !c.customer() {
		return text
	}
	return withoutStacks(text)
}

// withoutStacks replaces each stack trace by one line.
func withoutStacks(text string) string {
	var out []string
	lines, inPython := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n"), false
	for i, line := range lines {
		inPython = pythonFrame.MatchString(line) || (inPython && strings.HasPrefix(line, "  "))
		goCall := i+1 < len(lines) && goFrame.MatchString(lines[i+1])
		header := stackHeader.FindStringIndex(line)
		if header == nil && !inPython && !goCall && !goFrame.MatchString(line) &&
			!otherFrame.MatchString(line) {
			out = append(out, line)
		} else if header != nil && strings.Trim(line[:header[0]], " |+") != "" {
			out = append(out, line[:header[0]]+stackOmitted)
		} else if len(out) == 0 || !strings.HasSuffix(out[len(out)-1], stackOmitted) {
			out = append(out, stackOmitted)
		}
	}
	return strings.Join(out, "\n")
}

// errorLineWidth is how much of an error fits a headline or a table's row.
const errorLineWidth = 200

// errorLine returns the line by which an error is grouped, after a program's exit status.
func errorLine(text string) string {
	text = strings.TrimSpace(plainLog(text))
	line, visible := cell.FailureLine(text), withoutStacks(text)
	if !strings.Contains(visible, line) { // it is part of a stack trace that was cut short
		line, _, _ = strings.Cut(visible, "\n")
	}
	status := exitStatus.FindString(text)
	if !strings.HasPrefix(line, strings.TrimSpace(status)) {
		line = status + line
	}
	return display.Cut(line, errorLineWidth)
}

var exitStatus = regexp.MustCompile(`^exit status \d+: `)
