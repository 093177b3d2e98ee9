package state

// Archive keeps history outside of memory: the audit's records and the texts of decisions. Apply
// only adds to it and never reads it, so an archive that fails cannot make replicas differ.
//
// It need not outlive the process. Snapshots hold the history itself, and restoring one fills an
// archive again.
type Archive interface {
	// Keep stores text for as long as anybody refers to the result. It returns nil when it cannot,
	// and the text then stays in memory.
	Keep(text string) Text
}

// Text is a piece of history. Its methods may be called concurrently.
type Text interface {
	// Len returns its length in bytes.
	Len() int
	// Read returns exactly what was kept, or an error.
	Read() (string, error)
}

// archivedBytesMin is the length below which a text takes less memory than a reference to it.
const archivedBytesMin = 128

// heldText is a text in memory.
type heldText struct{ text *string }

func (t heldText) Len() int              { return len(*t.text) }
func (t heldText) Read() (string, error) { return *t.text, nil }

func (s *State) keepText(text string) Text {
	if len(text) < archivedBytesMin {
		return heldText{s.texts.of(text)}
	}
	if s.archive != nil {
		if kept := s.archive.Keep(text); kept != nil {
			return kept
		}
	}
	return heldText{new(text)}
}
