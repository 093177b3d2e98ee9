package reference

import (
	"io/fs"
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	// reasonInSource matches the ways in which the source spells a reason. The reason of a limit is
	// the limit's name in capitals.
	reasonInSource = regexp.MustCompile(
		`(?:\b[rR]eason\w* += |\bReason: +|connect\.Code\w+, )"([A-Z_]+)"` +
			`|(?:\b[lL]imit\w* += |\bLimit: +|\bfull\()"([a-z_]+)"`)
	exitCode = regexp.MustCompile(`Code = (\d+) +// (.*)`)
)

func writeErrors(p *page) {
	p.intro("errors")
	p.block("## Exit codes")
	p.table("Code", "Meaning")
	source := p.read("cmd/fairlead/internal/failure/code.go")
	for _, found := range exitCode.FindAllStringSubmatch(source, -1) {
		p.row(found[1], sentence(found[2]))
	}
	p.block("An agent exits with 74 when its " +
		"[storage fails](../operate/troubleshooting.md#storage-failed).")

	source, described := serverSource(p), map[string]bool{}
	for line := range strings.Lines(p.read("e2e/reference/testdata/reasons.txt")) {
		reason, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch reason {
		case "":
		case "##":
			p.block("## " + text)
			p.table("Reason", "Meaning")
		case "ignore": // a name that reasonInSource finds, but that no response carries
			described[text] = true
		default:
			described[reason] = true
			if !strings.Contains(source, `"`+reason+`"`) &&
				!strings.Contains(source, `"`+strings.ToLower(reason)+`"`) {
				p.Errorf("testdata/reasons.txt describes %s, which is not in the source", reason)
			}
			p.row(code(reason), text)
		}
	}
	for _, found := range reasonInSource.FindAllStringSubmatch(source, -1) {
		if reason := strings.ToUpper(found[1] + found[2]); !described[reason] {
			described[reason] = true
			p.Errorf("describe the reason %s in e2e/reference/testdata/reasons.txt", reason)
		}
	}
}

// serverSource returns the hand-written code that can reject a request.
func serverSource(p *page) string {
	var all strings.Builder
	for _, dir := range []string{
		"cell", "cmd", "control", "dataplane", "migrate", "proto/ordering", "proto/rejection",
	} {
		p.must(fs.WalkDir(os.DirFS(checkout), dir,
			func(file string, _ fs.DirEntry, err error) error {
				if file == "cell/sim" {
					return fs.SkipDir
				}
				if strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go") {
					all.WriteString(p.read(file))
				}
				return err
			}))
	}
	return all.String()
}

func writeAlerts(p *page) {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string            `yaml:"alert"`
				For         string            `yaml:"for"`
				Labels      map[string]string `yaml:"labels"`
				Annotations map[string]string `yaml:"annotations"`
			} `yaml:"rules"`
		} `yaml:"groups"`
	}
	p.must(yaml.Unmarshal([]byte(p.read("docs/monitoring/alerts.yml")), &file))
	p.intro("alerts")
	label := regexp.MustCompile(`\{\{ (?:or )?\$(?:labels\.)?(\w+).*?\}\}`)
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			p.block("## " + rule.Alert)
			summary := label.ReplaceAllString(rule.Annotations["summary"], "`$1`")
			if strings.Contains(summary, "{{") {
				p.Errorf("%s: cannot render the template in %q", rule.Alert, summary)
			}
			p.block(sentence(summary))

			when := "immediately"
			if rule.For != "" {
				when = "after " + rule.For
			}
			runbook := "../" + strings.TrimPrefix(rule.Annotations["runbook"], "docs/")
			p.block("Severity: " + rule.Labels["severity"] + ". Fires " + when +
				". [Runbook](" + runbook + ").")
		}
	}
}
