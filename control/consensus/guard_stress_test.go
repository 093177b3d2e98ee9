package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestStoreUnderStress uses a guard from all the goroutines that Raft and a [Borrower] have, across
// restarts. A seed fixes the appends and truncations, but not how the other goroutines interleave.
func TestStoreUnderStress(t *testing.T) {
	const restarts = 4
	for seed := range uint64(max(2, *seeds/20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			dir := memoryDir(t)
			if err := errors.Join(createVotes(dir), createMark(dir)); err != nil {
				t.Fatal(err)
			}

			s := &stress{t: t, random: rand.New(rand.NewPCG(seed, 0)), term: 1}
			s.low.Store(1)
			for range restarts {
				s.open(dir)
				s.checkStored()
				s.runAndClose()
			}
		})
	}
}

// stress is a store with a model of its contents.
type stress struct {
	t     *testing.T
	files *files

	// Only the main loop uses these.
	random      *rand.Rand
	term        uint64
	uncommitted []uint64 // the terms of the entries after commit

	terms                  sync.Map      // of the committed entries, by index
	low                    atomic.Uint64 // the first entry that no deletion has touched
	commit, last, snapshot atomic.Uint64
	borrowing              sync.RWMutex // like that of the replica's payload store
}

func stressData(index, term uint64) []byte {
	sizes := [...]int{16, 40, 300, 2000, 9000, 30000, 70000, 16}
	word := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, index), term)
	return bytes.Repeat(word, sizes[(index*7+term*3+index/8)%8]/len(word))
}

// yieldingLog lets other goroutines run between a reader's calls, as a busy machine would.
type yieldingLog struct{ *segmentLog }

func (l yieldingLog) GetLog(index uint64, e *raft.Log) error {
	defer runtime.Gosched()
	return l.segmentLog.GetLog(index, e)
}

func (l yieldingLog) FirstIndex() (uint64, error) {
	defer runtime.Gosched()
	return l.segmentLog.FirstIndex()
}

func (s *stress) check(err error) {
	if err != nil {
		s.t.Helper()
		s.t.Error(err)
	}
}

func (s *stress) committedTerm(index uint64) uint64 {
	stored, _ := s.terms.Load(index)
	term, _ := stored.(uint64)
	return term
}

func (s *stress) open(dir string) {
	votes, votesErr := openVotes(dir)
	m, markErr := openMark(dir)
	f := &files{votes: votes, mark: m, reserve: smallReserve(dir)}
	err := errors.Join(votesErr, markErr, f.presence.watch(dir))
	if err == nil {
		logger := newRaftLogger(quietConfig(dir).Logger, "log")
		f.log, err = openSegments(dir, 64<<10, votes, m.at, &f.presence, f.reserve, logger)
	}
	if err != nil {
		s.t.Fatal(err)
	}

	f.guard = newGuard(yieldingLog{f.log}, votes, m, &f.presence, f.reserve, time.Minute, s.check)
	f.guard.recent, f.guard.voters = &recentEntries{}, func() int { return 3 }
	f.guard.snapshot = func() position { return position{index: s.snapshot.Load()} }
	s.files = f
}

func (s *stress) checkStored() {
	if last, _ := s.files.log.LastIndex(); last != s.last.Load() {
		s.t.Errorf("after a restart, the log ends at %d, want %d", last, s.last.Load())
	}

	for index := s.low.Load(); index <= s.last.Load(); index++ {
		term := s.committedTerm(index)
		if commit := s.commit.Load(); index > commit {
			term = s.uncommitted[index-commit-1]
		}
		s.wantEntry(index, term)
	}
}

func (s *stress) wantEntry(index, term uint64) {
	var e raft.Log
	err := s.files.guard.GetLog(index, &e)
	if err != nil || !bytes.Equal(e.Data, stressData(index, term)) {
		s.t.Errorf("entry %d of term %d is read with term %d: %v", index, term, e.Term, err)
	}
}

// repeat runs each step in a loop of its own, until stop is called.
func (s *stress) repeat(steps ...func(*rand.Rand)) (stop func()) {
	var running sync.WaitGroup
	var stopped atomic.Bool
	for _, step := range steps {
		random := rand.New(rand.NewPCG(s.random.Uint64(), 0))
		running.Go(func() {
			for !stopped.Load() && !s.t.Failed() {
				step(random)
				runtime.Gosched()
			}
		})
	}

	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

func (s *stress) runAndClose() {
	stopReaders := s.repeat(s.read, s.read, s.read)
	defer stopReaders() // Raft's readers may outlive the store
	stopOthers := s.repeat(s.compact, s.borrow)

	for n := s.random.IntN(150); n > 0 && !s.t.Failed(); n-- {
		switch percent := s.random.IntN(100); {
		case percent < 8 && len(s.uncommitted) > 0:
			s.overrule()
		case percent < 11:
			s.installSnapshot()
		}
		s.appendEntries()
		s.apply()
	}

	stopOthers()
	s.check(s.files.close())
}

func (s *stress) newTerm() {
	s.term++
	s.check(s.files.guard.SetUint64([]byte(keyCurrentTerm), s.term))
}

// overrule deletes uncommitted entries, as a new leader does.
func (s *stress) overrule() {
	s.newTerm()
	s.uncommitted = s.uncommitted[:s.random.IntN(len(s.uncommitted))]
	s.check(s.files.guard.DeleteRange(s.nextIndex(), s.last.Load()))
}

func (s *stress) nextIndex() uint64 { return s.commit.Load() + uint64(len(s.uncommitted)) + 1 }

func (s *stress) snapshotAt(end uint64) {
	s.borrowing.Lock()
	defer s.borrowing.Unlock()
	raise(&s.snapshot, end)
}

func (s *stress) installSnapshot() {
	s.newTerm()
	g, end := s.files.guard, s.commit.Load()+1+s.random.Uint64N(12)
	s.snapshotAt(end)
	raise(&s.low, end+1)

	last, lastErr := g.LastIndex()
	first, firstErr := g.FirstIndex()
	s.check(errors.Join(lastErr, firstErr))
	if last > 0 {
		s.check(g.DeleteRange(first, last))
	}

	s.uncommitted = nil
	s.commit.Store(end)
}

func (s *stress) appendEntries() {
	var batch []*raft.Log
	asLeader := s.random.IntN(2) == 0
	for range 1 + s.random.IntN(5) {
		index := s.nextIndex()
		e := &raft.Log{Index: index, Term: s.term, Data: stressData(index, s.term)}
		if asLeader {
			e.Extensions = encodeProposalID(index)
		}
		batch, s.uncommitted = append(batch, e), append(s.uncommitted, s.term)
	}

	s.check(s.files.guard.StoreLogs(batch))
	s.last.Store(s.nextIndex() - 1)
}

func (s *stress) apply() {
	for range s.random.IntN(len(s.uncommitted) + 1) {
		index, term := s.commit.Load()+1, s.uncommitted[0]
		s.wantEntry(index, term)
		s.terms.Store(index, term)
		s.uncommitted = s.uncommitted[1:]
		s.commit.Store(index)
	}
}

func (s *stress) compact(random *rand.Rand) {
	<-time.After(time.Duration(random.IntN(500)) * time.Microsecond) // leaves entries to borrow
	g, end := s.files.guard, s.commit.Load()
	s.check(g.awaitDurable(end, nil))
	s.snapshotAt(end)

	last, trailing := s.last.Load(), 1+random.Uint64N(6)
	first, err := g.FirstIndex()
	s.check(err)
	if high := min(end, last-trailing); last > trailing && first <= high {
		raise(&s.low, high+1)
		s.check(g.DeleteRange(first, high))
	}
}

// read reads near an edge of the log, like a sender that may have outlived its term.
func (s *stress) read(random *rand.Rand) {
	commit := s.commit.Load()
	edge := []uint64{s.low.Load(), commit, s.last.Load() + 2}[random.IntN(3)]
	index := max(4, edge) - 3 + random.Uint64N(6)

	var e raft.Log
	err := s.files.guard.GetLog(index, &e)
	mustExist := s.low.Load() <= index && index <= commit
	switch {
	case errors.Is(err, errStoreClosed):
	case errors.Is(err, raft.ErrLogNotFound) && !mustExist:
	case err != nil:
		s.t.Errorf("reading entry %d: %v", index, err)
	case e.Type == raft.LogNoop && !mustExist:
	case !bytes.Equal(e.Data, stressData(index, e.Term)):
		s.t.Errorf("entry %d has wrong data", index)
	case mustExist && e.Term != s.committedTerm(index):
		s.t.Errorf("entry %d has term %d, want %d", index, e.Term, s.committedTerm(index))
	}
}

func (s *stress) borrow(random *rand.Rand) {
	s.borrowing.RLock()
	defer s.borrowing.RUnlock()
	from, to := s.snapshot.Load()+1, s.commit.Load()
	if from > to {
		return
	}

	index := from + random.Uint64N(to-from+1)
	s.check(s.files.guard.awaitDurable(index, nil))
	entry, err := s.files.log.readers.openEntry(index, func(error) {})
	var got []byte
	if err == nil {
		got, err = io.ReadAll(entry)
	}
	if err != nil || !bytes.Equal(got, stressData(index, s.committedTerm(index))) {
		s.t.Errorf("borrowing entry %d: %d bytes, %v", index, len(got), err)
	}
}
