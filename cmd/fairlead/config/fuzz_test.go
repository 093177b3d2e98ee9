package config

import (
	"testing"
)

func FuzzFile(f *testing.F) {
	f.Add("agent:\n  join: [a, b]\n  limits: {memory: 1GiB}\n  console: &c {session-lifetime: " +
		"1h}\n")
	f.Add("https://[::1]:7700/")
	f.Fuzz(func(t *testing.T, text string) {
		if walk, err := parseFile("fuzz.yaml", []byte(text)); (walk == nil) == (err == nil) {
			t.Errorf("got %v and %v", walk, err)
		}
		if u, problem := ParseURL(text); u == nil && problem == "" {
			t.Error("an address is refused without a reason")
		}
	})
}
