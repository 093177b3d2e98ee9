package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// diskRig is a replica whose files are in memory and are deleted as early as a log may.
type diskRig struct {
	*Replica

	t        rapid.TB
	index    uint64
	entries  map[uint64][]byte
	files    []*memoryFile
	failures []error
	// seen has every stub that a reader could have taken from the state, with its content.
	seen map[string]engine.Content
	want map[cell.JobID]engine.Content
}

type memoryFile struct {
	rig    *diskRig
	data   []byte
	closed bool
}

func (f *memoryFile) ReadAt(into []byte, offset int64) (int, error) {
	if !f.rig.mu.held.TryLock() {
		f.rig.t.Fatalf("the disk was read under the cell's lock")
	}
	f.rig.mu.held.Unlock()
	if f.closed {
		return 0, os.ErrClosed
	}
	return bytes.NewReader(f.data).ReadAt(into, offset)
}

func (f *memoryFile) Close() error {
	f.closed = true
	return nil
}

func newDiskRig(t rapid.TB) *diskRig {
	r, err := New(DefaultConfig())
	if err != nil {
		t.Fatalf("%v", err)
	}
	d := &diskRig{
		Replica: r, t: t, entries: map[uint64][]byte{},
		seen: map[string]engine.Content{}, want: map[cell.JobID]engine.Content{},
	}
	r.UseLog(func(index uint64) (io.ReaderAt, error) {
		return &memoryFile{rig: d, data: d.entries[index]}, nil
	}, func(err error) { d.failures = append(d.failures, err) })
	d.commit(&engine.PolicyFact{Policy: tenancy.TenantPolicy{Tenant: "acme", Weight: 1, Epoch: 1}})
	return d
}

func (d *diskRig) commit(facts ...engine.Fact) {
	d.index++
	at := cell.Instant(d.index) * cell.Instant(time.Second)
	d.entries[d.index] = engine.AppendEntry(nil, &engine.Entry{Time: at, Facts: facts})
	data := bytes.Clone(d.entries[d.index])
	d.Apply(d.index, data)
	clear(data) // the state must not alias it
}

func (d *diskRig) submission(size int, packed bool) *engine.SubmitFact {
	f := &engine.SubmitFact{Tenant: "acme", Class: cell.ClassBatch, Packed: packed}
	binary.BigEndian.PutUint64(f.ID[:], uint64(len(d.want)+1))
	// Payloads repeat, so that equal ones meet in an entry.
	data := bytes.Repeat([]byte{byte(len(d.want) / 3)}, size)
	f.Spec.Content = engine.Parts{
		Payload: engine.Payload{Kind: engine.PayloadData, Data: data},
	}.Pack()
	f.Spec.Operation, f.Spec.Retention = "op", 2*time.Second
	d.want[f.ID] = f.Spec.Content
	return f
}

func (d *diskRig) newFile(data []byte) *memoryFile {
	f := &memoryFile{rig: d, data: data}
	d.files = append(d.files, f)
	return f
}

// steppedWriter runs a function after each write.
type steppedWriter struct {
	bytes.Buffer

	between func()
}

func (w *steppedWriter) Write(b []byte) (int, error) {
	defer w.between()
	return w.Buffer.Write(b)
}

// snapshot writes a snapshot and, if commit is set, compacts the log.
func (d *diskRig) snapshot(between func(), commit bool) error {
	n, err := d.Snapshot()
	if err != nil {
		return err
	}
	defer n.Release()
	mark, w := d.index, &steppedWriter{between: between}
	if _, err := n.WriteTo(w); err != nil || !commit {
		return err
	}
	n.Committed(d.newFile(w.Bytes()))
	maps.DeleteFunc(d.entries, func(index uint64, _ []byte) bool { return index <= mark })
	return nil
}

// change submits or cancels jobs, or installs an earlier snapshot.
func (d *diskRig) change(t *rapid.T) {
	var facts []engine.Fact
	switch kind := rapid.IntRange(0, 9).Draw(t, "change"); {
	case kind == 9 && len(d.files) > 0:
		data := d.files[rapid.IntRange(0, len(d.files)-1).Draw(t, "snapshot")].data
		if err := d.RestoreFile(bytes.NewReader(data), d.newFile(data)); err != nil {
			t.Fatal(err)
		}
		clear(d.entries)
		return
	case kind%2 == 0 && d.state.JobCount() < 20:
		for range rapid.IntRange(1, 5).Draw(t, "jobs") {
			size := rapid.SampledFrom([]int{1024, 1023, 2000, 20_000}).Draw(t, "size")
			facts = append(facts, d.submission(size, rapid.Bool().Draw(t, "packed")))
		}
	default:
		for j := range d.state.Jobs {
			if (j.Seq+d.index)%4 == 0 {
				facts = append(facts, &engine.CancelFact{ID: j.ID, Tenant: "acme"})
			}
		}
	}
	d.commit(facts...)
}

func (d *diskRig) check(t *rapid.T) {
	current := map[string]bool{}
	for j := range d.state.Jobs {
		c := j.Spec.Content
		if _, stored := c.Stored(); stored != (c.DataBytes() >= engine.StoredPayloadBytesMin) {
			t.Fatalf("a payload of %d bytes is on disk: %v", c.DataBytes(), stored)
		}
		d.seen[string(c)], current[string(c)] = d.want[j.ID], true
	}
	for stub, want := range d.seen {
		got, err := d.Load(engine.Content(stub))
		if errors.Is(err, ErrPayloadUnavailable) && !current[stub] {
			delete(d.seen, stub)
		} else if !bytes.Equal(got, want) {
			t.Fatalf("loaded %d bytes that are not the job's %d: %v", len(got), len(want), err)
		}
	}
	open := 0
	for _, f := range d.files {
		if !f.closed {
			open++
		}
	}
	if open > 1 || len(d.failures) > 0 {
		t.Fatalf("%d snapshots are open; failures: %v", open, d.failures)
	}
}

// Every payload of the state stays readable, and an outdated stub neither yields another payload
// nor stops the replica.
func TestPayloadsSurviveSnapshots(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := newDiskRig(t)
		t.Repeat(map[string]func(*rapid.T){
			"":       d.check,
			"change": d.change,
			"snapshot": func(t *rapid.T) {
				state := d.state
				err := d.snapshot(func() { d.change(t) }, rapid.Bool().Draw(t, "commit"))
				if err != nil && d.state == state {
					t.Fatal(err)
				}
			},
		})
	})
}

func TestDamagedPayloadStopsTheReplica(t *testing.T) {
	for _, where := range []string{"log", "snapshot"} {
		t.Run(where, func(t *testing.T) {
			d := newDiskRig(t)
			f := d.submission(8000, true)
			d.commit(f)
			file := d.entries[d.index]
			if where == "snapshot" {
				if err := d.snapshot(func() {}, true); err != nil {
					t.Fatal(err)
				}
				file = d.files[0].data
			}
			file[len(file)/2] ^= 1
			got, err := d.Load(d.state.Job(f.ID).Spec.Content)
			if got != nil || !errors.Is(err, ErrPayloadUnavailable) || len(d.failures) != 1 {
				t.Errorf("Load returned %d bytes and %v; failures: %v", len(got), err, d.failures)
			}
			if err := d.snapshot(func() {}, true); err == nil || len(d.failures) != 2 {
				t.Errorf("the snapshot returned %v; failures: %v", err, d.failures)
			}
		})
	}
}

func TestWaitingJobsTakeLittleMemory(t *testing.T) {
	const bytesMax = 800
	for _, c := range []struct{ jobs, size int }{{500, 32 << 10}, {500, 2 << 10}, {5000, 2 << 10}} {
		d := newDiskRig(t)
		before := testenv.LiveHeap()
		for i := range c.jobs {
			f := d.submission(c.size, true)
			f.Spec.Key = fmt.Sprintf("%026d", i)
			d.commit(f)
		}
		if err := d.snapshot(func() {}, true); err != nil {
			t.Fatal(err)
		}
		d.entries, d.want, d.files[0].data = nil, nil, nil
		each := int(testenv.LiveHeap()-before) / c.jobs
		t.Logf("%d jobs of %d bytes take %d bytes each", c.jobs, c.size, each)
		if each > bytesMax || d.state.JobCount() != c.jobs {
			t.Errorf("the state has %d jobs, and each may take %d bytes",
				d.state.JobCount(), bytesMax)
		}
	}
}
