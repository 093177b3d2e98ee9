package table

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

type testRow struct{ id, group string }

// A table grows to three levels and shrinks to nothing, by single changes and in batches. Every
// copy keeps the rows that it had when it was taken.
func TestTableIsAPersistentMap(t *testing.T) {
	const ids, rounds, changes = 4000, 40, 400
	random := rand.New(rand.NewPCG(1, 2))
	rows := New(new(false), func(r *testRow) string { return r.id },
		NewOrder("group", groupKey))
	model := map[string]testRow{}
	var tables []Table[testRow]
	var models []map[string]testRow
	for round := range rounds {
		inPlace := round%3 == 0
		rows.Fork(&inPlace)
		for range changes {
			row := testRow{
				fmt.Sprint(random.IntN(ids)), []string{"", "a", "ab", "b"}[random.IntN(4)],
			}
			if round < rounds/2 {
				rows.Put(row)
				model[row.id] = row
				continue
			}
			// Deleting adjacent rows empties nodes.
			if next, ok := firstOf(rows.After(row.id[:1])); ok {
				row = next
			} else if next, ok := firstOf(rows.All()); ok {
				row = next
			}
			rows.Drop(row)
			delete(model, row.id)
		}
		inPlace = false
		tables, models = append(tables, rows), append(models, maps.Clone(model))
	}
	if len(model) > 0 {
		t.Errorf("%d rows are left", len(model))
	}
	for i, rows := range tables {
		want := slices.SortedFunc(maps.Values(models[i]),
			func(a, b testRow) int { return cmp.Compare(a.id, b.id) })
		if rows.Len() != len(want) {
			t.Fatalf("copy %d: Len() = %v, want %v", i, rows.Len(), len(want))
		}
		if got := slices.Collect(rows.All()); !slices.Equal(got, want) {
			t.Fatalf("copy %d: All() = %v, want %v", i, got, want)
		}
		for n := range ids {
			id := fmt.Sprint(n)
			if got, _ := rows.Get(id); got != models[i][id] {
				t.Fatalf("copy %d has %v for %s, want %v", i, got, id, models[i][id])
			}
		}
		for _, group := range []string{"a", "aa", "b"} {
			first, _ := firstOf(rows.Under("group", group, ""))
			if got, _ := rows.First("group", group); got != first {
				t.Fatalf("copy %d begins group %s with %v, want %v", i, group, got, first)
			}
		}
		after := fmt.Sprint(random.IntN(ids))
		want = slices.DeleteFunc(want, func(r testRow) bool {
			return r.group != "a" || r.id <= after
		})
		if got := slices.Collect(rows.Under("group", "a", after)); !slices.Equal(got, want) {
			t.Fatalf("copy %d has %v after %s, want %v", i, got, after, want)
		}
	}
}

func TestEmptiedIndexKeepsNoNodes(t *testing.T) {
	x := newIndex(NewOrder("group", groupKey))
	rows := make([]testRow, 4000)
	for i := range rows {
		rows[i] = testRow{fmt.Sprint(i), "a"}
		x.update(nil, &rows[i], new(false))
	}
	for i := range rows {
		x.update(&rows[i], nil, new(false))
	}
	if size := x.root.size(); size > 0 {
		t.Errorf("the root still has %d children or rows", size)
	}
}

func TestSecondaryLookupsDoNotAllocate(t *testing.T) {
	id := func(r *testRow) string { return r.id }
	rows := New(new(false), id, NewOrder("group", groupKey))
	rows.Put(testRow{"1", "a"})
	allocations := testing.AllocsPerRun(10, func() {
		rows.LenBy("group")
		rows.GetBy("group", "1")
		rows.First("group", "a")
	})
	if allocations > 0 {
		t.Errorf("the lookups allocate %v times", allocations)
	}
}

func groupKey(r *testRow) Key {
	if r.group == "" {
		return Key{}
	}
	return Key{r.group, r.id}
}

func firstOf[T any](rows iter.Seq[T]) (none T, ok bool) {
	for row := range rows {
		return row, true
	}
	return none, false
}
