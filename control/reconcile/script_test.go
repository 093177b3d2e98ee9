package reconcile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
)

// TestScripts runs testdata/*.txt. Blank lines separate a script's blocks. Lines that start with #
// are comments, other lines are commands, and the expected output follows "----".
//
//	cell NAME [kind=dedicated] [replicas=N] [compute=SLOTS] [label=KEY:VALUE] [groups=G hand=H]
//	update CELL compute=SLOTS        change its record
//	delete CELL
//	phase CELL open|cordoned|draining
//	voters CELL NAME...              the voters that remain after an operator's command
//	agents NAME... of=CELL           register agents, which are up from then on; without of= they are gateways
//	moved NAME ADDRESS               an agent's log has another address
//	up NAME... [log=open] [leads=TERM]
//	hung NAME...                     they register, but ignore requests
//	down NAME...                     they stop registering
//	tenant NAME... [compute=SLOTS] [require=KEY:VALUE] [only=CELL]
//	evacuate CELL                    cordon the cell and move its tenants
//	whales auto                      whales are moved automatically
//	autopilot off|propose|on         set the mode, at feature level 6
//	survey                           the autopilot's view
//	migrate TENANT to=CELL           an operator starts a migration
//	demand CELL [hours=N] TENANT:SLOTS...  in each of the last hours
//	advance TENANT to=STATE          advance its migration by the shortest path
//	moves                            print the migrations that placement sees
//	time D                           advance the time; running agents register
//	leader                           another control agent leads, and has seen no agent
//	step                             print the next actions
//	do                               print the next actions and carry them out
//	standing CELL
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { runScript(t, file) })
	}
}

func runScript(t *testing.T, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c := newCluster(t)
	var out []string
	for block := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
		head, want, _ := strings.Cut(block+"\n", "----\n")
		var got []string
		commands := false
		for line := range strings.Lines(head) {
			line = strings.TrimSpace(line)
			if line == "" || strings.HasPrefix(line, "#") {
				continue
			}
			commands = true
			if s := c.command(t, line); s != "" {
				got = append(got, s)
			}
		}
		if !commands {
			out = append(out, strings.TrimSpace(head))
			continue
		}
		printed := strings.Join(got, "\n")
		want = strings.TrimSpace(want)
		if printed != want && !testenv.Rewrite() {
			t.Errorf("%s\ngot:\n%s\nwant:\n%s", head, printed, want)
		}
		out = append(out, strings.TrimSpace(head+"----\n"+printed))
	}
	if testenv.Rewrite() {
		if err := os.WriteFile(file, []byte(strings.Join(out, "\n\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
