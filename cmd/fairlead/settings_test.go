package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// spellings lists, for each flag, pairs of a result and the ways to write it. A result is a value,
// or name=value pairs with spaces between them if the flag has a setting for each class. The
// spellings have | between them, and & repeats the flag.
func spellings() map[string][][2]string {
	const none = "none|0"
	all := map[string][][2]string{
		"weight":        {{"2.5", "2.5|25e-1|2.5001|7&2.5"}, {"0", "0"}, {"1000", "1_000"}},
		"compute-limit": {{"0.333333", "0.333333|0.33333333"}, {"none", none}},
		"reservation": {
			{"interactive=0.1 batch=0.2", "interactive=.1,batch=.2|0.1&batch=0.20000001"},
			{"interactive=none batch=none", "none|0|interactive=none,batch=0"},
			{"interactive=0.1", "0.1"},
			{"batch=none", "batch=none|batch=0"},
		},
		"credit": {
			{"max=6,refill=0.1,extra=2", "max=6, refill=.1, extra=2|0&max=6&extra=2,refill=0.10000001"},
			{"none", "none|0|max=0|max=6,extra=2&0"},
		},
		"running-max":       {{"1000", "1000|1e3|1_000|0x3e8|none&1000"}, {"none", none}},
		"starts":            {{"1000/2m", "1000/120s|1e3/2m"}, {"none", none}},
		"backlog-jobs-max":  {{"1000", "1e3"}, {"none", none}},
		"backlog-bytes-max": {{"1MiB", "1MiB|1048576"}, {"none", none}},
		"slo": {
			{
				"interactive=99%,1s batch=90%,1h",
				"interactive=99%,1s&batch=90%,1h|batch=90%,60m,interactive=99%,1s",
			},
			{"interactive=none batch=none", none},
			{"batch=none", "batch=default|batch=none|batch=0"},
		},
		"quota": {
			{"jobs=9,per=day", "9/day|jobs=9, per=day|jobs = 9,per = day"},
			{"jobs=9,per=day jobs=2,per=hour", "9/d&2/h|jobs=9,per=day jobs=2,per=hour"},
			{"none", none},
		},
		"budgets":         {{"none", "none"}, {"all", "all|0"}},
		"time-zone":       {{"Asia/Tokyo", "Asia/Tokyo|UTC&Asia/Tokyo"}, {"none", none}},
		"submit-rate":     {{"100/m", "100/m"}, {"10", "10|10/s|600/m"}, {"none", none}},
		"overflow":        {{"sideline", "sideline"}, {"none", none}},
		"deadline-policy": {{"warn", "warn"}, {"none", none}},
		"observe":         {{"quota", "quota"}, {"none", none}},
		"retention":       {{"7d", "7d|168h"}, {"none", none}},
	}
	for _, term := range tenancy.AllTerms() {
		if flag := strings.ReplaceAll(term.Name, "_", "-"); !term.Term.Partial() && all[flag] == nil {
			all[flag] = [][2]string{{"20", "2e1"}, {"none", none}}
		}
	}
	return all
}

// settingsOf returns the values, by setting name, that a result of [spellings] stands for.
func settingsOf(flag, result string) map[string]string {
	renamed := map[string]string{"compute-limit": "limit", "quota": "quotas", "slo": "objective"}
	name, ok := renamed[flag]
	if !ok {
		name = strings.ReplaceAll(flag, "-", "_")
	}
	if flag != "reservation" && flag != "slo" {
		return map[string]string{name: result}
	}

	values := map[string]string{}
	for pair := range strings.FieldsSeq(result) {
		class, value, _ := strings.Cut(pair, "=")
		values[name+"."+class] = value
	}
	return values
}

// settingsServer has a plan, which tenants and organizations join so that they list their overrides.
type settingsServer struct {
	*devServer

	ids int
}

func newSettingsServer(t *testing.T) *settingsServer {
	s := &settingsServer{devServer: newDevServer(t)}
	s.run("admin", "plan", "create", "base")
	return s
}

// set creates an object with the first spelling, and updates it with the others. It returns the
// settings of a plan, or the overrides of a tenant or an organization.
func (s *settingsServer) set(t *testing.T, noun, flag string, spelled ...string) map[string]string {
	t.Helper()
	s.ids++
	var object struct{ Settings, Overrides map[string]string }
	for i, spelling := range spelled {
		args := []string{noun, "update", fmt.Sprint("id", s.ids), "-o", "json"}
		if i == 0 {
			args[1] = "create"
			if noun != "plan" {
				args = append(args, "--plan", "base")
			}
		}
		for value := range strings.SplitSeq(spelling, "&") {
			args = append(args, "--"+flag+"="+value)
		}

		args = append(args, "--addr", s.agent.Addr(), "--token", s.key("admin"))
		object.Settings, object.Overrides = nil, nil
		if err := json.Unmarshal([]byte(runCommand(t, args...).want(failure.OK).stdout),
			&object); err != nil {
			t.Fatal(err)
		}
	}

	if noun == "plan" {
		return object.Settings
	}
	return object.Overrides
}

// checkSettings compares values. A plan may omit a setting that has its base value, but a tenant or
// an organization must list it, or it would inherit the plan's.
func checkSettings(t *testing.T, noun, doing string, got, want map[string]string) {
	t.Helper()
	have, overridden, err := tenancy.AllSettings.Parse(got)
	wanted, given, badWant := tenancy.AllSettings.Parse(want)
	if err != nil || badWant != nil {
		t.Fatal(err, badWant)
	}
	if have.Differences(wanted)&given != 0 || noun != "plan" && overridden&given != given {
		t.Errorf("%s %s: got %v, want %v", noun, doing, got, want)
	}
}

func TestSettingsHaveOneSyntax(t *testing.T) {
	t.Parallel()
	s := newSettingsServer(t)
	all := spellings()

	const sampleEvery = 7 // each spelling takes up to nine commands
	var cases int
	var covered tenancy.Settings
	for _, flag := range slices.Sorted(maps.Keys(all)) {
		for i, row := range all[flag] {
			want := settingsOf(flag, row[0])
			_, given, _ := tenancy.AllSettings.Parse(want) // checkSettings reports an error
			covered |= given
			nouns := []string{"plan", "tenant"}
			if given&tenancy.OrganizationSettings != 0 {
				nouns = append(nouns, "organization")
			}

			// An update starts from another row's value, so that it has something to change.
			other := all[flag][0]
			if i == 0 {
				other = all[flag][1]
			}
			before, _, _ := strings.Cut(other[1], "|")
			updated := settingsOf(flag, other[0])
			maps.Copy(updated, want)

			for spelling := range strings.SplitSeq(row[1], "|") {
				cases++
				if !testenv.Full() && !testenv.Named() && cases%sampleEvery != 0 {
					continue
				}
				for _, noun := range nouns {
					t.Run(noun+" "+flag+" "+spelling, func(t *testing.T) {
						created := s.set(t, noun, flag, spelling)
						checkSettings(t, noun, "create", created, want)
						if noun != "plan" && len(created) > len(want) {
							t.Errorf("create set %v, want only %v", created, want)
						}
						checkSettings(t, noun, "update", s.set(t, noun, flag, before, spelling), updated)
					})
				}
			}
		}
	}

	if missing := tenancy.AllSettings &^ covered; missing != 0 {
		t.Errorf("add spellings for %v", missing.Names())
	}
}

// These spellings worked in only one command of 0.18.0, or had another meaning in the other.
func TestSettingsKeepReleasedSpellings(t *testing.T) {
	t.Parallel()
	s := newSettingsServer(t)
	for _, c := range []struct{ noun, flag, before, spelling, want string }{
		{"tenant", "submit-rate", "5", "", "none"},
		{"tenant", "submit-cost-rate", "5", "", "none"},
		{"tenant", "overflow", "sideline", "", "none"},
		{"tenant", "retention", "1d", "", "none"},
		{"tenant", "retention", "1d", "soon&7d", "7d"},
		{"tenant", "time-zone", "UTC", "", "none"},
		{"tenant", "running-max", "5", "010", "8"},
		{"tenant", "submit-rate", "5", "010", "10"},
		{"plan", "running-max", "5", "010", "10"},
		{"plan", "quota", "5/day", "", "none"},
	} {
		got := s.set(t, c.noun, c.flag, c.before, c.spelling)
		checkSettings(t, c.noun, "--"+c.flag+"="+c.spelling, got, settingsOf(c.flag, c.want))
	}
}

func TestSettingsErrors(t *testing.T) {
	useStubServer(t)
	for flags, want := range map[string]string{
		"--weight none":                           "0 to 1000000",
		"--weight many --weight 2":                `--weight is "many"`,
		"--running-max 2000000":                   "--running-max is 2000000, outside 0 to 1000000",
		"--running-max=":                          `--running-max is ""`,
		"--reservation bacth=1":                   "did you mean batch?",
		"--reservation none --reservation 1":      "use the form interactive=2,batch=0",
		"--reservation 2 --compute-limit 1":       "--compute-limit is 1, below the reservations",
		"--credit max=1,refil=1":                  "did you mean refill?",
		"--credit max=1 --credit max=2":           "max is repeated",
		"--credit max=1":                          "--credit extra is 0",
		"--starts 1/48h":                          "--starts per is 48h",
		"--slo 95%,1m":                            "use the form --slo batch=95%,1m",
		"--slo batch=95%,1m --slo batch=default":  "batch is repeated",
		"--quota none --quota 1/day":              `--quota is "none"`,
		"--quota jobs=1,per=day,zone=Mars/Phobos": "not a time zone",
		"--time-zone Tokyo":                       `--time-zone is "Tokyo"`,
	} {
		for _, command := range []string{"tenant create", "tenant update", "plan create", "plan update"} {
			t.Run(command+" "+flags, func(t *testing.T) {
				runCommand(t, strings.Fields(command+" x "+flags)...).want(failure.Usage, want)
			})
		}
	}

	// An unset shell variable must not remove a limit where it never did.
	for _, line := range []string{"tenant update x --quota=", "plan update x --submit-rate="} {
		runCommand(t, strings.Fields(line)...).want(failure.Usage, `is ""`)
	}
}
