package state

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
)

type testRow struct{ id, group string }

// A table grows to three levels and shrinks to nothing, by single changes and in batches. Every
// copy that was taken on the way still equals the map of its time.
func TestTableIsAPersistentMap(t *testing.T) {
	const ids, rounds, changes = 4000, 40, 400
	random := rand.New(rand.NewPCG(1, 2))
	rows := newTable(new(false), func(r *testRow) string { return r.id },
		newIndex(byCell, func(r *testRow) rowKey { return only(r.group != "", join(r.group, r.id)) }))
	model := map[string]testRow{}
	var tables []table[testRow]
	var models []map[string]testRow
	for round := range rounds {
		inPlace := round%3 == 0
		rows.fork(&inPlace)
		for range changes {
			row := testRow{fmt.Sprint(random.IntN(ids)), []string{"", "a", "ab", "b"}[random.IntN(4)]}
			if round < rounds/2 {
				rows.put(row)
				model[row.id] = row
				continue
			}
			if next, ok := firstOf(rows.after(row.id[:1])); ok { // runs of neighbours empty nodes
				row = next
			} else if next, ok := firstOf(rows.all()); ok {
				row = next
			}
			rows.drop(row)
			delete(model, row.id)
		}
		inPlace = false
		tables, models = append(tables, rows), append(models, maps.Clone(model))
	}
	if len(model) > 0 || rows.root.size() > 0 {
		t.Errorf("%d rows are left, under a root of %d", len(model), rows.root.size())
	}
	for i, rows := range tables {
		want := slices.SortedFunc(maps.Values(models[i]),
			func(a, b testRow) int { return cmp.Compare(a.id, b.id) })
		if rows.len() != len(want) || !slices.Equal(slices.Collect(rows.all()), want) {
			t.Fatalf("copy %d has %d rows, which are not the %d wanted", i, rows.len(), len(want))
		}
		for n := range ids {
			id := fmt.Sprint(n)
			if got, _ := rows.get(id); got != models[i][id] {
				t.Fatalf("copy %d has %v for %s, want %v", i, got, id, models[i][id])
			}
		}
		after := fmt.Sprint(random.IntN(ids))
		want = slices.DeleteFunc(want, func(r testRow) bool { return r.group != "a" || r.id <= after })
		if got := slices.Collect(rows.by(byCell).under("a", after)); !slices.Equal(got, want) {
			t.Fatalf("copy %d has %v after %s, want %v", i, got, after, want)
		}
	}
}

// Ids in lower case are in no index of folded ids, and are found all the same.
func TestTenantsAlikeInAnyCase(t *testing.T) {
	ids := []cell.TenantID{"ASK", "Ask", "ask", "aſk", "b", "i", "É", "é", "İ"}
	s := New()
	for _, id := range ids {
		must(s.Apply(s.Index()+1, command.CreateTenant{Tenant: id, Time: 1}).Refused)
	}
	for _, id := range append(slices.Clone(ids), "B", "I", "aSK", "none") {
		var got []cell.TenantID
		for alike := range s.View().TenantsAlike(id) {
			got = append(got, alike.ID())
		}
		want := slices.DeleteFunc(slices.Clone(ids), func(other cell.TenantID) bool {
			return cell.FoldID(string(other)) != cell.FoldID(string(id))
		})
		if !slices.Equal(got, want) {
			t.Errorf("%s is like %v, want %v", id, got, want)
		}
	}
}
