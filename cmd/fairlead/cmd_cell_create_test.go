package main

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/root"
)

func TestCellCreateAsksBeforeDefaultingToFewerReplicas(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	unattended := func(a *root.App) {
		keyboard, _ := io.Pipe()
		t.Cleanup(func() { _ = keyboard.Close() })
		a.In, a.AnswerWithin = keyboard, time.Millisecond
	}

	impatient := func(a *root.App) { a.AnswerWithin = time.Millisecond }

	const pool = "ready-pool --replicas 3"
	for name, c := range map[string]struct {
		existing, flags, answer string
		redirect                func(*root.App)
		asks                    bool
		code                    failure.Code
	}{
		"declined":          {existing: pool, answer: "n", asks: true, code: failure.Refused},
		"confirmed":         {existing: pool, answer: "y", asks: true},
		"unanswered":        {existing: pool, redirect: unattended, asks: true},
		"end of input":      {existing: pool, redirect: impatient, asks: true},
		"explicit":          {existing: pool, flags: "--replicas 1"},
		"from standbys":     {existing: pool, flags: "--from-standby"},
		"JSON output":       {existing: pool, flags: "-o json"},
		"pool of one":       {existing: "ready-pool"},
		"only dedicated":    {existing: pool + " --kind dedicated"},
		"no terminal":       {existing: pool, redirect: func(a *root.App) { a.Interactive = false }},
		"redirected output": {existing: pool, redirect: func(a *root.App) { a.OutIsTerminal = false }},
		"redirected input":  {existing: pool, redirect: func(a *root.App) { a.In = null }},
	} {
		t.Run(name, func(t *testing.T) {
			f := useFakeServer(t)
			f.mu.Lock()
			f.cluster.cells = nil
			f.mu.Unlock()
			runCommand(t, strings.Fields("cell create "+c.existing)...).want(failure.OK)

			a, _, stderr := fakeApp(c.answer)
			a.Interactive = true
			a.OutIsTerminal = true
			if c.redirect != nil {
				c.redirect(a)
			}
			code := a.Execute(t.Context(), strings.Fields("cell create second "+c.flags))

			if asked := strings.Contains(stderr.String(), "[y/N]"); asked != c.asks || code != c.code {
				t.Errorf("exit code %d, want %d; asked %t: %s", code, c.code, asked, stderr)
			}
			if created := f.count("CreateCell") == 2; created != (c.code == failure.OK) {
				t.Errorf("created %t with exit code %d", created, code)
			}
		})
	}
}
