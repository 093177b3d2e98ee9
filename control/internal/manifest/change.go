package manifest

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/fairlead/fairlead/cell"
)

// Action is the type of change to an object.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
)

// Change describes the change to one object.
type Change struct {
	Action   Action
	Kind, ID string
	Fields   []FieldChange
}

// FieldChange is a field's old and new value. An empty value means unset.
type FieldChange struct{ Name, Before, After string }

// fields are an object's values by their paths. An empty value is the same as none.
type fields = map[string]string

func difference(before, after fields) (changes []FieldChange) {
	names := slices.Concat(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if before[name] != after[name] {
			changes = append(changes, FieldChange{name, before[name], after[name]})
		}
	}
	return changes
}

// Digest identifies the changes, to ensure that the applied changes are the ones that the operator
// saw.
func (o Outcome) Digest() string {
	h := fnv.New128a()
	for _, c := range o.Changes {
		h.Write([]byte(cell.StableQuotes(fmt.Sprintf("%q", c))))
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}
