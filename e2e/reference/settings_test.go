package reference

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

// configurationSections assigns each key to the last section whose prefix it has.
var configurationSections = []struct{ prefix, title string }{
	{"", "Client"},
	{"worker.", "Worker"},
	{"outbox.", "Outbox relay"},
	{"tracing.", "Tracing"},
	{"agent.", "Agent"},
	{"agent.limits.", "Server limits"},
	{"agent.console.", "Console"},
	{"server.", "Single server"},
	{"dev.", "Development server"},
}

func writeConfiguration(p *page) {
	p.intro("configuration")
	comments, defaults := fieldComments(p), reflect.ValueOf(config.Default())
	rows := map[string][][]string{}
	ofAgent := map[string]bool{}
	// Reversed, so that the agent's keys are known before those that dev and server share.
	keys := config.Keys()
	slices.Reverse(keys)
	for _, key := range keys {
		owner := defaults.Type().FieldByIndex(key.Index[:len(key.Index)-1]).Type.Name()
		name := defaults.Type().FieldByIndex(key.Index).Name
		comment := comments[owner+"."+name]
		if !strings.HasPrefix(comment, name+" ") {
			p.Errorf("%s: %s.%s needs a doc comment that starts with its name",
				key.Path, owner, name)
		}
		value := code(setting.Text(defaults.FieldByIndex(key.Index)))
		if key.Path == "worker.slots" {
			value = "" // it depends on the machine
		}
		same := owner + "." + name + "=" + value
		shares := strings.HasPrefix(key.Path, "dev.") || strings.HasPrefix(key.Path, "server.")
		if shares && ofAgent[same] {
			continue
		}
		ofAgent[same] = !shares
		text := description(name, comment)
		if roles := strings.Join(key.Roles, ", "); roles != "" {
			text += " Roles: " + roles + "."
		}
		title := ""
		for _, section := range configurationSections {
			if strings.HasPrefix(key.Path, section.prefix) {
				title = section.title
			}
		}
		names := code(key.Path) + "<br>" + code(key.Env())
		rows[title] = append(rows[title], []string{names, value, text})
	}
	for _, section := range configurationSections {
		p.block("## " + section.title)
		p.table("Key and variable", "Default", "Description")
		for _, row := range slices.Backward(rows[section.title]) {
			p.row(row...)
		}
	}
}

// fieldComments returns the doc comments of the configuration structs' fields, by Type.Field.
func fieldComments(p *page) map[string]string {
	comments := map[string]string{}
	for _, dir := range []string{"cmd/fairlead/config", "cmd/fairlead/agent/agentconfig"} {
		files, err := filepath.Glob(checkout + dir + "/*.go")
		p.must(err)
		for _, file := range files {
			syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
			p.must(err)
			owner := ""
			for node := range ast.Preorder(syntax) {
				if spec, ok := node.(*ast.TypeSpec); ok {
					owner = spec.Name.Name
				}
				if field, ok := node.(*ast.Field); ok && field.Tag != nil && len(field.Names) > 0 {
					comments[owner+"."+field.Names[0].Name] = field.Doc.Text()
				}
			}
		}
	}
	return comments
}

func writeTenantSettings(p *page) {
	p.intro("tenant-settings")
	_, help, _ := strings.Cut(p.read("docs/reference/cli.md"), "# fairlead plan create\n")
	help, _, _ = strings.Cut(help, "\n#")
	renamed := strings.NewReplacer("_", "-", "quotas", "quota", "limit", "compute-limit",
		"objective", "slo")
	p.table("Setting", "Flag", "Description")
	for s := range tenancy.AllSettings.Each() {
		key, _, _ := strings.Cut(s.String(), ".")
		flag := "--" + renamed.Replace(key)
		if !strings.Contains(help, " "+flag+" ") {
			p.Errorf("fairlead plan create has no flag %s for the setting %s", flag, s)
		}
		text := prose(sentence(s.Help()))
		if tenancy.OrganizationSettings.Has(s) {
			text += " Organizations have this setting too."
		}
		p.row(code(s.String()), code(flag), text)
	}
}
