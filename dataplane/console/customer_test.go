package console

import (
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/testenv"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const traceback = `Traceback (most recent call last):
  File "/srv/secret.py", line 3, in <module>
    secret(order)
    ~~~~~~^^^^^^^
ValueError: order 7 not found`

func TestStackTraces(t *testing.T) {
	for _, c := range []struct{ name, text, line, rest string }{
		{"plain", "boom\n  at most 3 items", "boom", "boom\n  at most 3 items"},
		{"Python", traceback, "ValueError: order 7 not found", "#\nValueError: order 7 not found"},
		{
			"program", "exit status 1: " + traceback,
			"exit status 1: ValueError: order 7 not found",
			"exit status 1: #\nValueError: order 7 not found",
		},
		{
			"program that logs first", "exit status 1: \x1b[32mstarting\x1b[0m\r\n" + traceback,
			"exit status 1: ValueError: order 7 not found",
			"exit status 1: starting\n#\nValueError: order 7 not found",
		},
		{
			"Python SDK", "KeyError: 'a'\n  File \"/srv/secret.py\", line 9, in run\n    secret()",
			"KeyError: 'a'", "KeyError: 'a'\n#",
		},
		{
			"Go",
			"panic: boom\n\ngoroutine 1 [running]:\nmain.secret(0x1)\n\t/srv/secret.go:12 +0x1d\nbye",
			"panic: boom", "panic: boom\n\n#\nbye",
		},
		{
			"Node.js",
			"Error: boom\n    at secret (/srv/a.js:1:2)\n    at async /srv/secret.js:3:4",
			"Error: boom", "Error: boom\n#",
		},
		{"Java", "Boom\n\tat a.Secret.run(Secret.java:3)\n\t... 4 more", "Boom", "Boom\n#"},
	} {
		rest := strings.ReplaceAll(withoutStacks(plainLog(c.text)), stackOmitted, "#")
		if line := errorLine(c.text); line != c.line || rest != c.rest {
			t.Errorf("%s: the line is %q, and a tenant reads %q", c.name, line, rest)
		}
	}
}

func TestWithoutCommands(t *testing.T) {
	for text, want := range map[string]string{
		"it is paused; to resume it, run: fairlead tenant resume a --class batch": "it is paused",
		"does not exist: see fairlead schedule list":                              "does not exist",
		"too many: cancel them, or have an operator raise --operations-max":       "too many",
		"a--b of fairlead.callback":                                               "a--b of fairlead.callback",
	} {
		if got := withoutCommands(text); got != want {
			t.Errorf("%q became %q", text, got)
		}
	}
}

// For any API response, a tenant sees no command, stack trace or link to an operator page.
func TestTenantPagesAreForCustomers(t *testing.T) {
	const advice = "it is paused; to resume it, run: fairlead tenant resume acme --class batch"
	leak := regexp.MustCompile(`fairlead [a-z]|[ >]--[a-z]|Traceback|secret|` +
		`href="/console/(tenants|cells|placement|workers|incident|audit|plan|budget)`)
	c := New(Config{})
	for seed := range testenv.Size[uint64](3, 20) {
		api := &fakeAPI{random: rand.New(rand.NewPCG(seed, 0)), texts: map[string]string{
			"message": advice, "refusal": advice, "command": advice, "detail": advice,
			"error": traceback, "log": traceback, "pattern": "exit status 1: " + traceback,
		}}
		api.answer("GetContract", &pb.GetContractResponse{}) // the server words it for customers
		for _, path := range paths() {
			target := path + "?logs=1&q=abcd&action=retry&scope=all"
			_, body := serve(c,
				request(t, api.caller("acme", "read", "submit"), http.MethodGet, target))
			if found := leak.FindString(body); found != "" {
				t.Fatalf("%s has %q:\n%s", path, found, body)
			}
		}
	}
}
