package route

import "encoding/binary"

// wire reads or writes the values of a file in their order. Writing changes no value. After the
// first value that cannot be read the wire is bad, and all others read as zero.
type wire struct {
	reading bool
	b       []byte // written so far, or left to read
	bad     bool
}

// require marks what is being read as bad unless ok, and returns ok.
func (w *wire) require(ok bool) bool {
	if !ok && w.reading {
		w.b, w.bad = nil, true
	}
	return ok
}

// more reports whether the file goes on, as it always does for a writer.
func (w *wire) more() bool { return !w.reading || len(w.b) > 0 }

func number[N ~int | ~int64 | ~uint8 | ~uint64](w *wire, v *N) {
	if !w.reading {
		w.b = binary.AppendUvarint(w.b, uint64(*v))
	} else if n, size := binary.Uvarint(w.b); w.require(size > 0) {
		*v, w.b = N(n), w.b[size:]
	}
}

// count writes n or reads a count. Each item takes a byte at least, so a count beyond what is left
// is damage and reserves no memory.
func (w *wire) count(n int) int {
	number(w, &n)
	if w.reading && !w.require(0 <= n && n <= len(w.b)) {
		return 0
	}
	return n
}

func (w *wire) fixed(v []byte) {
	if !w.reading {
		w.b = append(w.b, v...)
	} else if w.require(len(v) <= len(w.b)) {
		w.b = w.b[copy(v, w.b):]
	}
}

func text[S ~string](w *wire, v *S) {
	if n := w.count(len(*v)); w.reading {
		*v, w.b = S(w.b[:n]), w.b[n:]
	} else {
		w.b = append(w.b, *v...)
	}
}

func list[T any](w *wire, v *[]T, one func(*wire, *T)) {
	if n := w.count(len(*v)); w.reading && n > 0 {
		*v = make([]T, n)
	}
	for i := range *v {
		one(w, &(*v)[i])
	}
}

// section describes further fields of some of the rows, each after its name, in the rows' order.
// A writer writes the rows that have such fields.
func section[T any](w *wire, rows []T, has func(*T) bool, name func(*T) string, fields func(*T)) {
	var chosen []*T
	for i := range rows {
		if has(&rows[i]) {
			chosen = append(chosen, &rows[i])
		}
	}

	for i := range w.count(len(chosen)) {
		if !w.reading {
			text(w, new(name(chosen[i])))
			fields(chosen[i])
			continue
		}

		var id string
		text(w, &id)
		for len(rows) > 0 && name(&rows[0]) != id {
			rows = rows[1:]
		}

		if !w.require(len(rows) > 0) {
			return
		}
		fields(&rows[0])
	}
}
