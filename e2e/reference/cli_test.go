package reference

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/e2e/harness"
)

var (
	// helpSection matches a title and the indented lines below it.
	helpSection = regexp.MustCompile(`(?m)^(\S.*):\n((?:\n?  .*\n)+)`)
	commandLine = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*)   `)
)

// help returns a command's help as users see it. Asking the binary keeps the page independent of
// how package main is organized.
func (p *page) help(words ...string) string {
	cmd := exec.CommandContext(p.Context(), harness.Binary(p), append([]string{"help"}, words...)...)
	cmd.Dir = p.TempDir()
	cmd.Env = []string{"COLUMNS=100", "GOMAXPROCS=1"} // some defaults follow the number of cores
	text, err := cmd.Output()
	p.must(err)
	return string(text)
}

func writeCLI(p *page) {
	p.intro("cli")
	writeCommand(p, nil)
}

func writeCommand(p *page, words []string) {
	help, name := p.help(words...), strings.Join(append([]string{"fairlead"}, words...), " ")
	children := subcommands(help)
	if len(words) == 0 && len(children) == 0 {
		p.Fatalf("found no commands in this help:\n%s", help)
	}
	p.block(strings.Repeat("#", max(len(words), 1)+1) + " " + name)
	var links []string
	for _, child := range children {
		links = append(links, strings.Replace(linkTo(name+" "+child), name+" ", "", 1))
	}
	p.block(strings.Join(links, " · "))
	p.block("```text\n" + strings.TrimSpace(help) + "\n```")
	for _, child := range children {
		writeCommand(p, append(slices.Clone(words), child))
	}
}

func subcommands(help string) []string {
	var names []string
	_, rest, _ := strings.Cut(help, "\nUsage:\n")
	for _, section := range helpSection.FindAllStringSubmatch(rest, -1) {
		for _, found := range commandLine.FindAllStringSubmatch(section[2], -1) {
			names = append(names, found[1])
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
