package main

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// documents returns the files that every archive has beside its binary.
func (r *release) documents(ctx context.Context) (tree, error) {
	files := tree{}
	for _, pattern := range []string{
		"LICENSE", "README.md", "CONTRIBUTING.md", "docs/*.*", "docs/start/*", "docs/develop/*",
		"docs/tenants/*", "docs/operate/*", "docs/reference/*", "docs/internals/*",
		"docs/monitoring/*", "docs/pictures/*",
	} {
		if err := files.read(path.Dir(pattern), filepath.Join(r.root, pattern), plain); err != nil {
			return nil, err
		}
	}
	binary, err := r.compile(ctx, hostTarget)
	if err != nil {
		return nil, err
	}
	ask := func(args ...string) (string, error) {
		// Some defaults follow the number of processors. The parser below needs unwrapped lines.
		env := []string{"GOMAXPROCS=1", "COLUMNS=10000"}
		return output(ctx, r.scratch, env, append([]string{binary}, args...)...)
	}
	suffixes := map[string]string{"bash": "bash", "zsh": "zsh", "fish": "fish", "powershell": "ps1"}
	for shell, suffix := range suffixes {
		script, err := ask("completion", shell)
		if err != nil {
			return nil, err
		}
		files["completions/fairlead."+suffix] = file{data: []byte(script)}
	}
	// Pages are made from the help, so that the two cannot differ.
	queue := []command{{[]string{"fairlead"}, "Run background jobs fairly across tenants"}}
	for ; len(queue) > 0; queue = queue[1:] {
		c := queue[0]
		help, err := ask(slices.Concat([]string{"help", "--all"}, c.words[1:])...)
		if err != nil {
			return nil, err
		}
		page, children := r.manPage(c, help)
		files["man/"+c.name()+".1"], queue = file{data: page}, append(queue, children...)
	}
	return files, nil
}

type command struct {
	words   []string
	summary string
}

func (c command) name() string { return strings.Join(c.words, "-") }

// helpSection matches a title, and the indented lines below it.
var helpSection = regexp.MustCompile(`(?m)^(\S.*):\n((?:\n?  .*\n)+)`)

// manPage turns a command's help into roff, and returns the commands below it.
func (r *release) manPage(c command, help string) (page []byte, children []command) {
	add := func(format string, args ...any) { page = fmt.Appendf(page, format+"\n", args...) }
	description, rest, _ := strings.Cut(help, "\nUsage:\n")
	usage, rest, _ := strings.Cut(rest, "\n\n")
	add(`.TH %s 1 %s "Fairlead %s"`,
		strings.ToUpper(c.name()), r.time.Format(time.DateOnly), r.version)
	add(".nh\n.ad l\n.SH NAME\n%s \\- %s", c.name(), roff(c.summary))
	add(".SH SYNOPSIS\n.nf\n%s\n.fi\n.SH DESCRIPTION\n%s", roff(usage), roff(description))
	for _, section := range helpSection.FindAllStringSubmatch(rest, -1) {
		title, body := section[1], section[2]
		add(".SH %s", strings.ToUpper(title))
		if title == "Examples" {
			add(".nf\n%s\n.fi", roff(body))
			continue
		}
		for line := range strings.Lines(body) {
			term, text, _ := strings.Cut(strings.TrimSpace(line), "   ")
			text = strings.TrimSpace(text)
			if !strings.HasSuffix(strings.ToLower(title), "flags") {
				child := command{append(slices.Clone(c.words), term), text}
				term, children = child.name()+"(1)", append(children, child)
			}
			add(".TP\n\\fB%s\\fR\n%s", roff(term), roff(text))
		}
	}
	if len(c.words) > 1 {
		add(".SH SEE ALSO\n\\fBfairlead\\fR(1), for the flags of every command and the exit codes")
	}
	return page, children
}

// roff escapes text, so that an example can be pasted from the page.
func roff(text string) string {
	escape := strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`,
		"\n.", "\n\\&.")
	return strings.Trim(escape.Replace("\n"+text), "\n")
}
