package sim

import (
	"regexp"
	"testing"
)

func FuzzLoadScenario(f *testing.F) {
	f.Add(`workers: [{slots: 2, operations: [work]}]
until: 9s
cohorts:
  - name: quiet
    tenants: {prefix: q-, count: 2}
    keys: [{key: db, max: 1}]
    arrivals: [{at: [0s], jobs: 4}, {poisson: 2, until: 3s}, {ramp: [1, 5], until: 2s}]
    service: {mix: [{of: 9, value: 41ms}, {of: 1, value: {uniform: [1s, 2s]}}]}
`)
	large := regexp.MustCompile(`\d{3}|\d[dhek]`)
	f.Fuzz(func(t *testing.T, text string) {
		if large.MatchString(text) {
			t.Skip("it may describe millions of jobs, which is valid and slow")
		}
		if s, err := LoadSeeded("fuzz", []byte(text), nil, nil); (s == nil) == (err == nil) {
			t.Errorf("got %v and %v", s, err)
		}
	})
}
