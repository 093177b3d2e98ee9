package recorder

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/sim/replay"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// midnight is the start time of the tests' logs.
const midnight = cell.Instant(20_000 * 24 * time.Hour)

// recordedCell is a state machine with its log and a recorder.
type recordedCell struct {
	*Recorder
	t      testing.TB
	config Config
	room   atomic.Int64
	state  *engine.State
	log    []*engine.Entry
	now    cell.Instant
	jobs   uint64
}

// run runs a test on virtual time, so that neither pacing nor patience depends on the machine.
func run(t *testing.T, test func(*testing.T, *recordedCell)) {
	synctest.Test(t, func(t *testing.T) { test(t, newRecordedCell(t)) })
}

func newRecordedCell(t testing.TB) *recordedCell {
	w := &recordedCell{t: t, now: midnight}
	w.room.Store(1 << 40)
	w.config = Config{
		Dir:    filepath.Join(t.TempDir(), "recorder"),
		Events: Bound{256 << 20, 24 * time.Hour}, Sums: Bound{1 << 30, 48 * time.Hour},
		Free: func() (int64, error) { return w.room.Load(), nil }, FreeMin: 128 << 20,
		Objectives: tenancy.DefaultObjectives(), Logger: slog.New(slog.DiscardHandler),
	}
	w.restart()
	t.Cleanup(func() { w.Close() })
	w.apply(0, policy("acme", 0), policy("globex", 0))
	return w
}

func (w *recordedCell) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// restart reopens the recorder and replays the whole log.
func (w *recordedCell) restart() {
	w.Close()
	w.Recorder = Open(w.config)
	var err error
	w.state, err = engine.New(engine.DefaultLimits().WithCurrentRules())
	w.must(err)
	for i, e := range w.log {
		w.Apply(w.state, uint64(2*i+2), e)
	}
}

// crash discards unsynced data and the given number of bytes at the ring's end.
func (w *recordedCell) crash(torn int64) {
	synctest.Wait()
	dir := w.t.TempDir()
	w.must(unless(os.CopyFS(dir, os.DirFS(w.config.Dir)), fs.ErrNotExist))
	w.config.Dir = dir
	if files := w.files(eventsSuffix); len(files) > 0 {
		last := files[len(files)-1]
		w.must(os.Truncate(pathOf(dir, last.begins, eventsSuffix), max(0, last.bytes-torn)))
	}
}

func (w *recordedCell) files(suffix string) []file {
	files, err := list(w.config.Dir, suffix)
	w.must(err)
	return files
}

// apply logs facts after a time, in which the cell has 10 slots. Indexes have holes, as raft's do.
func (w *recordedCell) apply(after time.Duration, facts ...engine.Fact) {
	w.t.Helper()
	for ; after > time.Minute; after -= time.Minute {
		w.apply(time.Minute)
	}
	w.now = w.now.Add(after)
	e, err := engine.DecodeEntry(engine.AppendEntry(nil,
		&engine.Entry{Time: w.now, Facts: facts, Slots: &engine.SlotCount{Count: 10}}))
	w.must(err)
	w.log = append(w.log, e)
	for _, r := range w.Apply(w.state, uint64(2*len(w.log)), e).Results {
		w.must(r.Err)
	}
}

func policy(tenant cell.TenantID, slots cell.Rate) engine.Fact {
	return &engine.PolicyFact{Policy: tenancy.TenantPolicy{
		Tenant: tenant, Weight: cell.WeightDefault, Epoch: 1,
		Reservation: [2]cell.Rate{0, slots * 1e6},
	}}
}

func (w *recordedCell) job(tenant cell.TenantID) *engine.SubmitFact {
	f := &engine.SubmitFact{Tenant: tenant, Class: cell.ClassBatch, Spec: engine.Spec{
		Operation: "invoice.export", Retry: engine.Retry{AttemptsMax: 5},
		Content: engine.Parts{
			Payload: engine.Payload{Kind: engine.PayloadJSON, Data: []byte(`"secret"`)},
		}.Pack(),
	}}
	w.jobs++
	binary.BigEndian.PutUint64(f.ID[:], w.jobs)
	return f
}

func grant(j *engine.SubmitFact) *engine.GrantFact {
	return &engine.GrantFact{ID: j.ID, Lease: engine.Lease{Channel: engine.ChannelLease}}
}

func outcome(
	j *engine.SubmitFact, attempt int32, k engine.OutcomeKind, d time.Duration,
) engine.Fact {
	return &engine.OutcomeFact{
		ID: j.ID, Token: engine.Token{Epoch: 1, Attempt: attempt}, Kind: k, Ran: d,
		Charged: cell.Cost(d.Microseconds()),
	}
}

// work runs n jobs side by side.
func (w *recordedCell) work(tenant cell.TenantID, n int, d time.Duration) {
	var starts, ends []engine.Fact
	for range n {
		j := w.job(tenant)
		starts = append(starts, j, grant(j))
		ends = append(ends, outcome(j, 1, engine.OutcomeSuccess, d))
	}
	w.apply(0, starts...)
	w.apply(d, ends...)
}

// capture returns a window's jobs as "tenant arrival+service", in the order of arrival.
func (w *recordedCell) capture(window replay.Window) (string, replay.Summary) {
	var jobs []trace.Job
	x := replay.New(window, func(j *trace.Job, _ int64) { jobs = append(jobs, *j) })
	var page Page
	for more := true; more; more = page.Next != "" && !x.Done() {
		var err error
		page, err = w.Read(w.t.Context(), 0, page.Next)
		w.must(err)
		for _, b := range page.Blocks {
			if bytes.Contains(b.Bytes, []byte("secret")) {
				w.t.Error("a payload was recorded")
			}
			w.must(x.Add(b))
		}
	}
	summary := x.Finish(page.End)
	trace.Sort(jobs)
	var all []string
	for _, j := range jobs {
		all = append(all, fmt.Sprintf("%s %v+%v", j.Tenant, j.Arrival, j.Service))
	}
	return strings.Join(all, ", "), summary
}

// cost returns the recorded time, and for each tenant direct/retried/reserved slot seconds and jobs
// on time.
func (w *recordedCell) cost(from, to time.Duration) string {
	p, _, err := w.Usage(w.t.Context(), midnight.Add(from), midnight.Add(to))
	w.must(err)
	all := []string{p.Recorded.String()}
	for _, l := range p.Report(3600).Lines {
		all = append(all, fmt.Sprintf("%s %d/%d/%d %d of %d",
			l.Tenant, l.Direct, l.Retried, l.Reserved, l.OnTime, l.Jobs))
	}
	return strings.Join(all, ", ")
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}
