package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// A history holds the calls on one job and their responses. The model is one machine that never
// fails, so a history that it rejects has a lost, duplicated or stale result.

// verb is a kind of operation.
type verb int

const (
	verbSubmit verb = iota
	verbGrant
	verbSucceed
	verbCancel
	verbGet
)

func (v verb) String() string {
	return [...]string{"submit", "grant", "succeed", "cancel", "get"}[v]
}

// callInput is an operation's input.
type callInput struct {
	verb  verb
	key   string // the job's idempotency key: histories are checked per key
	token string // of a grant or a success
}

// callOutput is an operation's output.
type callOutput struct {
	unknown  bool   // the call may have taken effect, then or later
	rejected bool   // rejected because of a stale token or a terminal state
	absent   bool   // there was no such job
	job      string // the job's id
	state    string // live, succeeded or cancelled; of get
}

// job is the model's state.
type job struct {
	id    string // empty: not submitted
	token string // the latest grant's; empty: none yet
	end   string // succeeded or cancelled; empty: live
}

// step returns the possible states after an operation, or none if its response is impossible.
func step(was job, in callInput, out callOutput) []job {
	after, ok := was, false
	switch in.verb {
	case verbSubmit:
		ok = was.id == "" || out.job == was.id || out.unknown
		if was.id == "" {
			after.id = out.job
			if out.unknown {
				after.id = "?" // the next response reveals the ID
			}
		}
	case verbGrant:
		// A lease may have expired silently, so another grant is always possible.
		ok = was.id != "" && was.end == ""
		after.token = in.token
	case verbSucceed:
		ok = was.end == "" && was.token == in.token
		after.end = "succeeded"
	case verbCancel:
		ok = was.id != "" && was.end == ""
		after.end = "cancelled"
	case verbGet:
		return stepGet(was, out)
	}
	return outcomes(was, after, ok, in, out)
}

func stepGet(was job, out callOutput) []job {
	live := out.state == "live" && was.end == "" || out.state != "live" && out.state == was.end
	switch {
	case out.unknown:
		return []job{was}
	case out.absent:
		if was.id == "" {
			return []job{was}
		}
	case was.id != "" && live:
		return []job{was}
	}
	return nil
}

func outcomes(was, after job, ok bool, in callInput, out callOutput) []job {
	switch {
	case out.unknown && ok && after != was:
		return []job{was, after}
	case out.unknown:
		return []job{was}
	case out.rejected:
		// A rejection is valid if the operation could not apply, or if it is a retry of one that
		// did. Rejecting a success is always valid: the lease may have expired, and the response
		// with the next grant may be lost.
		if !ok || in.verb == verbSubmit || in.verb == verbSucceed {
			return []job{was}
		}
		return nil
	case ok:
		return []job{after}
	case in.verb == verbSucceed && was.end == "succeeded" && was.token == in.token:
		return []job{was} // a retry gets the same response
	default:
		return nil
	}
}

// model is the job's model for the checker.
func model() porcupine.Model {
	m := porcupine.NondeterministicModel{
		Partition: func(ops []porcupine.Operation) [][]porcupine.Operation {
			byKey := map[string][]porcupine.Operation{}
			var keys []string
			for _, op := range ops {
				k := inputOf(op.Input).key
				if byKey[k] == nil {
					keys = append(keys, k)
				}
				byKey[k] = append(byKey[k], op)
			}
			out := make([][]porcupine.Operation, 0, len(keys))
			for _, k := range keys {
				out = append(out, byKey[k])
			}
			return out
		},
		Init: func() []any { return []any{job{}} },
		Step: func(state, input, output any) []any {
			was, out := stateOfModel(state), outputOf(output)
			if was.id == "?" && out.job != "" {
				was.id = out.job
			}
			var after []any
			for _, s := range step(was, inputOf(input), out) {
				after = append(after, s)
			}
			return after
		},
		Equal: func(a, b any) bool { return a == b },
		DescribeOperation: func(input, output any) string {
			return fmt.Sprintf("%+v -> %+v", input, output)
		},
	}
	return m.ToModel()
}

// These adapters convert the checker's untyped values.
func inputOf(v any) callInput {
	in, ok := v.(callInput)
	if !ok {
		panic(fmt.Sprintf("an operation's input is a %T", v))
	}
	return in
}

func outputOf(v any) callOutput {
	out, ok := v.(callOutput)
	if !ok {
		panic(fmt.Sprintf("an operation's output is a %T", v))
	}
	return out
}

func stateOfModel(v any) job {
	s, ok := v.(job)
	if !ok {
		panic(fmt.Sprintf("the model's state is a %T", v))
	}
	return s
}

// history records operations. Its methods may be called concurrently.
type history struct {
	begin time.Time

	mu  sync.Mutex
	ops []porcupine.Operation
}

func newHistory() *history { return &history{begin: time.Now()} }

// now is the time of the history's clock, which never jumps.
func (h *history) now() int64 { return int64(time.Since(h.begin)) }

// record records an operation that began at call and ends now. One with an unknown outcome may take
// effect at any later time.
func (h *history) record(client int, call int64, in callInput, out callOutput) {
	end := h.now()
	if out.unknown {
		end = 1 << 62
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, porcupine.Operation{
		ClientId: client, Input: in, Call: call, Output: out, Return: end,
	})
}

// checkTimeout limits the linearizability check. An undecided history fails the test.
const checkTimeout = 2 * time.Minute

// check fails the test unless the model explains the history.
func (h *history) check(tb testing.TB) {
	tb.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	result := porcupine.CheckOperationsTimeout(model(), h.ops, checkTimeout)
	if result == porcupine.Ok {
		tb.Logf("%d operations are linearizable", len(h.ops))
		return
	}
	for _, partition := range model().Partition(h.ops) {
		if porcupine.CheckOperationsTimeout(model(), partition, checkTimeout) == porcupine.Ok {
			continue
		}
		for _, op := range partition {
			tb.Logf("%12d to %19d  client %d: %v -> %+v",
				op.Call, op.Return, op.ClientId, op.Input, op.Output)
		}
	}
	tb.Fatalf("the history is %s", result)
}

// The model accepts valid histories and rejects invalid ones.
func TestHistoryModel(t *testing.T) {
	const key = "k"
	type op struct {
		call, end int64
		in        callInput
		out       callOutput
	}
	submit := op{0, 10, callInput{verb: verbSubmit, key: key}, callOutput{job: "j"}}
	grant := func(at int64, token string) op {
		return op{
			at, at + 5, callInput{verb: verbGrant, key: key, token: token}, callOutput{job: "j"},
		}
	}
	succeed := func(at int64, token string, out callOutput) op {
		return op{at, at + 5, callInput{verb: verbSucceed, key: key, token: token}, out}
	}
	get := func(at int64, state string) op {
		return op{
			at, at + 5, callInput{verb: verbGet, key: key}, callOutput{job: "j", state: state},
		}
	}
	for name, c := range map[string]struct {
		ops  []op
		want bool
	}{
		"normal lifecycle": {
			[]op{submit, grant(20, "1"), succeed(30, "1", callOutput{}), get(40, "succeeded")},
			true,
		},
		"a second job for the key": {
			[]op{submit, {20, 30, callInput{verb: verbSubmit, key: key}, callOutput{job: "k"}}},
			false,
		},
		"lost": {
			[]op{submit, {20, 30, callInput{verb: verbGet, key: key}, callOutput{absent: true}}},
			false,
		},
		"a stale read": {
			[]op{submit, grant(20, "1"), succeed(30, "1", callOutput{}), get(40, "live")}, false,
		},
		"a stale token accepted": {
			[]op{submit, grant(20, "1"), grant(30, "2"), succeed(40, "1", callOutput{})}, false,
		},
		"a stale token rejected": {
			[]op{
				submit, grant(20, "1"), grant(30, "2"),
				succeed(40, "1", callOutput{rejected: true}),
			},
			true,
		},
		"finished twice": {
			[]op{
				submit, grant(20, "1"), succeed(30, "1", callOutput{}),
				{40, 45, callInput{verb: verbCancel, key: key}, callOutput{}},
			},
			false,
		},
		"run after the end": {
			[]op{submit, grant(20, "1"), succeed(30, "1", callOutput{}), grant(40, "2")}, false,
		},
		"unknown outcome, applied": {
			[]op{
				submit, grant(20, "1"), succeed(30, "1", callOutput{unknown: true}),
				get(40, "succeeded"),
			},
			true,
		},
		"unknown outcome, not applied": {
			[]op{
				submit, grant(20, "1"), succeed(30, "1", callOutput{unknown: true}),
				get(40, "live"),
			},
			true,
		},
		"unknown submission found": {
			[]op{
				{0, 10, callInput{verb: verbSubmit, key: key}, callOutput{unknown: true}},
				get(20, "live"),
			},
			true,
		},
	} {
		h := newHistory()
		for i, o := range c.ops {
			end := o.end
			if o.out.unknown {
				end = 1 << 62
			}
			h.ops = append(h.ops, porcupine.Operation{
				ClientId: i, Input: o.in, Call: o.call, Output: o.out, Return: end,
			})
		}
		if got := porcupine.CheckOperations(model(), h.ops); got != c.want {
			t.Errorf("%s: linearizable = %v, want %v", name, got, c.want)
		}
	}
}
