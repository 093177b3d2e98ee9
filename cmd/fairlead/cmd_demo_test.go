package main

import (
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// The demo rejects invalid flags before it starts anything.
func TestDemoUsage(t *testing.T) {
	inEmptyDir(t)
	for name, tc := range map[string]struct {
		args []string
		want []string
	}{
		"argument": {[]string{"x"}, []string{"takes no arguments, but got \"x\""}},
		"several": {
			[]string{"--slots", "0", "--bulk-jobs", "-1"},
			[]string{
				"the request has 2 errors", "--slots is 0, outside 1 to 256",
				"--bulk-jobs is -1, outside 1 to",
			},
		},
		"tenants": {
			[]string{"--quiet-tenants", "501"},
			[]string{"--quiet-tenants is 501, outside 1 to 500"},
		},
		"service": {
			[]string{"--service", "soon"},
			[]string{"invalid value for --service: \"soon\"", "use the form 100ms or 2s"},
		},
		"long service": {
			[]string{"--service", "60001"}, []string{"--service is 1m0.001s, outside 1ms to 1m0s"},
		},
		"much work": {
			[]string{"--service", "1m"},
			[]string{"amounts to 59m30s of work for each policy, but the limit is 10m0s"},
		},
		"names": {[]string{"-o", "name"}, []string{"use table, json or yaml"}},
		"program alone": {
			[]string{"--exec", "cat"}, []string{"--exec has no files to process", "--dir"},
		},
		"no folder": {
			[]string{"--dir", "nowhere"},
			[]string{"--dir cannot be read: no such file or directory"},
		},
		"cluster": {
			[]string{"--cluster", "--slots", "3"},
			[]string{"--cluster and --slots cannot be combined"},
		},
		"cluster names": {[]string{"--cluster", "-o", "name"}, []string{"use table, json or yaml"}},
		"whale": {
			[]string{"--whale", "--bulk-jobs", "3"},
			[]string{"--whale and --bulk-jobs cannot be combined"},
		},
		"whale names": {[]string{"--whale", "-o", "name"}, []string{"use table, json or yaml"}},
		"two clusters": {
			[]string{"--whale", "--cluster"}, []string{"--cluster and --whale cannot be combined"},
		},
		"both kinds": {
			[]string{"--dir", ".", "--seed", "3"}, []string{"--dir and --seed cannot be combined"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, out, talk := fakeApp("")
			code := a.execute(t.Context(), append([]string{"demo"}, tc.args...))
			if code != failure.Usage {
				t.Errorf("exit code %d, want %d", code, failure.Usage)
			}
			if out.Len() > 0 {
				t.Errorf("standard output has %q", out)
			}
			for _, want := range tc.want {
				if !strings.Contains(talk.String(), want) {
					t.Errorf("standard error lacks %q:\n%s", want, talk)
				}
			}
		})
	}
}

// The hidden commands do nothing when a user runs them directly.
func TestDemoProcessesNeedTheirParent(t *testing.T) {
	inEmptyDir(t)
	for _, command := range []string{"demo-server", "demo-worker", "demo-member"} {
		a, out, talk := fakeApp("hello\n")
		code := a.execute(t.Context(), []string{command})
		if code != failure.Failed ||
			!strings.Contains(talk.String(), "is started by fairlead demo") {
			t.Errorf("%s ends with %d and %q", command, code, talk)
		}
		if out.Len() > 0 {
			t.Errorf("%s says %q", command, out)
		}
	}
}
