package engine

import "strings"

// history is the encoded form of a job's recorded attempts, in memory as in snapshots and exports:
// the size of its details, and then a record for each attempt. It is one allocation without
// pointers, and copies of a job can share it. It is empty for no attempts.
type history string

// The flags of an attempt's record. A worker or an error that equals the previous attempt's is not
// repeated, so that a further failure of the same kind takes about 15 bytes.
const (
	attemptSameWorker uint8 = 1 << iota
	attemptSameError
	attemptHasLog
	attemptLogTruncated
	attemptLogDropped
	attemptFlagsEnd
)

func (p *Progress) history() history {
	if p.metering == nil {
		return ""
	}
	return p.metering.history
}

func (p *Progress) setHistory(h history) {
	m := p.Metering()
	m.history = h
	p.setMetering(m)
	// The latest error is usually in the history, and then needs no memory of its own.
	if at := strings.Index(string(h), p.Error); at >= 0 && p.Error != "" {
		p.Error = string(h[at:][:len(p.Error)])
	} else {
		p.Error = strings.Clone(p.Error) // it may be part of the previous history
	}
}

// HistoryBytes returns the size of the job's recorded attempts.
func (p *Progress) HistoryBytes() int { return len(p.history()) }

func packHistory(all []Attempt) history {
	if len(all) == 0 {
		return ""
	}
	var w wire
	details := detailBytesOf(all)
	unsigned(&w, &details)
	previous := &Attempt{}
	for i := range all {
		all[i].fields(&w, previous)
		previous = &all[i]
	}
	return history(w.b)
}

func detailBytesOf(all []Attempt) (n uint64) {
	for i, a := range all {
		if a.Log.Text.Kind != PayloadNone {
			n += uint64(max(1, a.Log.Text.Bytes()))
		}
		if i == 0 || a.Error != all[i-1].Error {
			n += uint64(max(0, len(a.Error)-briefErrorBytes))
		}
	}
	return n
}

// detailBytes returns the size of the logs, and of the errors beyond briefErrorBytes.
func (h history) detailBytes() int64 {
	w := wire{b: []byte(h[:min(len(h), 5)]), reading: true}
	return int64(w.uvarint()) //nolint:gosec // five bytes hold 35 bits
}

// attempts decodes a history, which was validated when it entered the state.
func (h history) attempts() []Attempt {
	all, _ := h.decode()
	return all
}

func (h history) decode() (all []Attempt, valid bool) {
	w := wire{b: []byte(h), reading: true}
	details := w.uvarint()
	for previous := (Attempt{}); len(w.b) > 0 && len(all) < AttemptsKept; {
		var a Attempt
		a.fields(&w, &previous)
		all, previous = append(all, a), a
	}
	return all, w.err == nil && len(w.b) == 0 && details == detailBytesOf(all)
}

// fields encodes an attempt relative to the previous one. A new field needs a new flag.
func (a *Attempt) fields(w *wire, previous *Attempt) {
	var flags uint8
	for i, set := range [...]bool{
		a.Worker == previous.Worker, a.Error == previous.Error, a.Log.Text.Kind != PayloadNone,
		a.Log.Truncated, a.Log.Dropped,
	} {
		if set {
			flags |= 1 << i
		}
	}

	number, started := a.Number-previous.Number, a.Started-previous.Started
	unsigned(w, &flags)
	unsigned(w, &a.Outcome)
	signed(w, &number)
	signed(w, &started)
	signed(w, &a.Ran)
	w.valid(flags < attemptFlagsEnd && a.Outcome > AttemptRunning && a.Outcome <= AttemptCancelled,
		"an attempt that this version does not know")

	if w.reading {
		a.Number, a.Started = previous.Number+number, previous.Started+started
		a.Worker, a.Error = previous.Worker, previous.Error
		a.Log.Truncated, a.Log.Dropped = flags&attemptLogTruncated != 0, flags&attemptLogDropped != 0
	}

	if flags&attemptSameWorker == 0 {
		text(w, &a.Worker)
	}
	if flags&attemptSameError == 0 {
		text(w, &a.Error)
	}
	if flags&attemptHasLog != 0 {
		w.payloadView(&a.Log.Text)
	}
	if a.Outcome.interrupted() {
		w.fixed64(&a.nonce)
	}
}

// historyEnd encodes the history in a job's record.
func (p *Progress) historyEnd(w *wire) {
	h := p.history()
	text(w, &h)
	if w.reading && h != "" {
		_, valid := h.decode()
		w.valid(valid, "a job's attempts are malformed")
		p.setHistory(h)
	}
}
