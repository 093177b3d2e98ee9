package consensus

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"
)

// After any writes, truncations and compactions, reads are the same with and without the cache.
func TestRecentEntriesChangeNoRead(t *testing.T) {
	plain := newTestGuard(t, newFakeStore(), time.Minute, func(err error) { t.Error(err) })
	cached := newTestGuard(t, newFakeStore(), time.Minute, func(err error) { t.Error(err) })
	cached.recent = &recentEntries{}
	first, next, term := uint64(1), uint64(1), uint64(1)
	large := make([]byte, recentEntryBytesMax+1)
	rapid.Check(t, func(t *rapid.T) {
		at := rapid.Uint64Range(first, next).Draw(t, "index")
		var change func(*guard) error
		switch action := rapid.IntRange(0, 9).Draw(t, "action"); {
		case action == 0 && first < at && at < next:
			last := next - 1
			change, next, term = func(g *guard) error { return g.DeleteRange(at, last) }, at, term+1
		case action == 1 && at+1 < next:
			low := first
			change, first = func(g *guard) error { return g.DeleteRange(low, at) }, at+1
		default:
			e := testEntry(next)
			e.Term = term
			if action == 2 {
				e.Data = large
			}
			change, next = func(g *guard) error { return g.StoreLog(e) }, next+1
		}
		if err := errors.Join(change(plain), change(cached)); err != nil {
			t.Fatal(err)
		}
		for index := range next + 2 {
			var got, want raft.Log
			gotErr, wantErr := cached.GetLog(index, &got), plain.GetLog(index, &want)
			if !errors.Is(gotErr, wantErr) || !reflect.DeepEqual(got, want) {
				t.Fatalf("entry %d has term %d, %v; want term %d, %v",
					index, got.Term, gotErr, want.Term, wantErr)
			}
		}
	})
}
