package world

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
)

// history records what happened in a run.
type history struct {
	began time.Time

	mu     sync.Mutex
	events []event
	// succeeded counts the successful calls by procedure.
	succeeded map[string]int
}

type event struct {
	at   time.Duration
	who  string
	text func() string // formatted only when a run is printed
}

func (h *history) add(at time.Time, who string, text func() string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{at.Sub(h.began), who, text})
}

func (h *history) addf(who, format string, args ...any) {
	h.add(time.Now(), who, func() string { return fmt.Sprintf(format, args...) })
}

func (h *history) addCall(c client, x completedCall) {
	if x.err == nil {
		h.mu.Lock()
		h.succeeded[x.Path]++
		h.mu.Unlock()
	}
	if c.quiet && !*verbose {
		return
	}
	took := time.Since(x.began)
	h.add(x.began, c.name, func() string {
		outcome := brief(x.response)
		if x.err != nil {
			outcome = x.err.Error()
		}
		return fmt.Sprintf("%s %s{%s} -> %s (%v)",
			methodOf(x.Path), x.tenant, brief(x.request), outcome, took.Round(time.Millisecond))
	})
}

func (h *history) String() string {
	slices.SortStableFunc(h.events, func(a, b event) int { return int(a.at - b.at) })
	var b strings.Builder
	for _, e := range h.events {
		fmt.Fprintf(&b, "%8.3fs  %-9s %s\n", e.at.Seconds(), e.who, e.text())
	}
	return b.String()
}

// brief formats the beginning of a message.
func brief(m proto.Message) string {
	text := strings.Join(strings.Fields(prototext.MarshalOptions{}.Format(m)), " ")
	text = strings.ReplaceAll(text, padding, "")
	if len(text) > 200 && !*verbose {
		return text[:200] + "..."
	}
	return text
}

// logger returns the logger of an agent.
func (w *world) logger(agent string) *slog.Logger {
	return slog.New(agentLog{world: w, agent: agent})
}

// agentLog is a slog.Handler that checks an agent's warnings and errors. With -world.verbose it
// also copies the log into the history.
type agentLog struct {
	world *world
	agent string
	attrs []slog.Attr
}

func (l agentLog) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || level >= slog.LevelInfo && *verbose
}

func (l agentLog) Handle(_ context.Context, r slog.Record) error {
	attrs := slices.Clone(l.attrs)
	r.Attrs(func(a slog.Attr) bool { attrs = append(attrs, a); return true })
	if *verbose {
		l.world.history.addf(l.agent, "%v %s %v", r.Level, r.Message, attrs)
	}
	l.world.checkLogLine(l.agent, r, attrs)
	return nil
}

func (l agentLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	l.attrs = slices.Concat(l.attrs, attrs)
	return l
}

func (l agentLog) WithGroup(string) slog.Handler { return l }
