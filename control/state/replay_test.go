package state

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/migrate"
)

// storedLog is a file in testdata/replay. Release 0.18.0 encoded its commands and computed its hash,
// so it must never be rewritten. Each line has a command's name and bytes. The line "rule" precedes
// the commands that depend on the old rule, and the line "hash" has the hash of the final state.
type storedLog struct {
	commands []command.Command
	ruleFrom int
	hash     string
}

func readStoredLog(t *testing.T, path string) (log storedLog) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(text)) {
		switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
		case "#":
		case "rule":
			log.ruleFrom = len(log.commands)
		case "hash":
			log.hash = rest
		default:
			data, err := hex.DecodeString(rest)
			if err != nil {
				t.Fatal(err)
			}
			c, err := command.Decode(data)
			if err != nil {
				t.Fatal(err)
			}
			log.commands = append(log.commands, c)
		}
	}
	return log
}

// replay returns the hash of the final state. The commands from position todayFrom on are applied
// under today's rules. The recorded level is the same either way, so only a rule changes the hash.
func (log storedLog) replay(t *testing.T, todayFrom int) string {
	t.Helper()
	s := New()
	s.auditMax, s.endedMax = 2, 1 // so that a short log evicts records

	level := command.FeatureLevelFirst
	for i, c := range log.commands {
		if i >= todayFrom {
			s.head.cluster.FeatureLevel = cell.LevelMin
		}
		apply(t, s, s.Index()+1, c)

		if audited, ok := c.(command.Audited); ok {
			c = audited.Command
		}
		if raise, ok := c.(command.SetFeatureLevel); ok {
			level = raise.Level
		}
		if i >= todayFrom {
			s.head.cluster.FeatureLevel = level
		}
	}
	return fmt.Sprintf("%x", s.View().Hash())
}

func TestStoredLogsReplayAsWritten(t *testing.T) {
	paths, err := filepath.Glob(filepath.Join("testdata", "replay", "*.txt"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("found %d logs: %v", len(paths), err)
	}

	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			log := readStoredLog(t, path)
			if got := log.replay(t, len(log.commands)); got != log.hash {
				t.Errorf("the final state has the hash %s, want %s", got, log.hash)
			}
			if log.replay(t, log.ruleFrom) == log.hash {
				t.Error("today's rules give the same state, so this log does not protect its rule")
			}
		})
	}
}

func TestCommandsThatStartRetention(t *testing.T) {
	term := func(term tenancy.Term) (p tenancy.TenantPolicy) {
		p.Terms.Set(term, 2)
		return p
	}
	budget := func(l cell.BudgetLimit) command.Command {
		return command.Declare{Budgets: []cell.Budget{{Limit: l}}}
	}
	zone := tenancy.Settings(0).With(tenancy.SettingTimeZone)
	var seconds tenancy.TermChanges
	seconds[tenancy.TermSubmitRateSeconds-1] = new(int64)

	for want, commands := range map[bool][]command.Command{
		true: {
			command.ResetQuota{},
			command.PauseOperation{},
			command.CreateTenant{FirstUse: command.FirstUse{Key: "k"}},
			command.CreateTenant{Values: term(tenancy.TermBillingDay)},
			command.CreateTenant{Values: term(tenancy.TermSubmitRateSeconds)},
			command.CreateTenant{Plan: command.PlanChange{Override: zone}},
			command.UpdateTenant{Terms: seconds},
			command.UpdateTenant{Plan: command.PlanChange{Inherit: zone}},
			command.CreateOrganization{TenantPrefix: "a-"},
			command.UpdateOrganization{TenantPrefix: new("")},
			command.CreateKey{Permissions: []cell.Permission{cell.PermissionProvision}},
			command.UpdateCell{PinnedWorkers: new(false)},
			command.StartMigration{Options: migrate.Options{WipeDelayMax: 1}},
			command.Declare{Plans: []command.PlanSpec{{Policy: tenancy.TenantPolicy{Budgets: "sms"}}}},
			command.Declare{Tenants: []command.MemberSpec{{Overrides: zone}}},
			command.Declare{Organizations: []command.MemberSpec{{TenantPrefix: "a-"}}},
			budget(cell.BudgetLimit{Unpaced: true}),
			budget(cell.BudgetLimit{Noun: "input_tokens"}),
		},
		false: {
			command.DeleteTenant{},
			command.PauseTenant{},
			command.CreateTenant{Values: term(tenancy.TermOperationsMax)},
			command.UpdateTenant{},
			command.CreateOrganization{},
			command.CreateKey{Permissions: []cell.Permission{cell.PermissionAdmin}},
			command.UpdateCell{Hand: new(1)},
			budget(cell.BudgetLimit{Noun: "tokens"}),
		},
	} {
		for _, c := range commands {
			if got := provesLevel(c); got != want {
				t.Errorf("provesLevel(%#v) = %t, want %t", c, got, want)
			}
		}
	}
}
