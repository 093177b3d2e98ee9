package state

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"
)

func FuzzRestore(f *testing.F) {
	files, _ := filepath.Glob("testdata/snapshot-*.hex")
	for _, name := range files {
		text, unread := os.ReadFile(name)
		data, err := hex.DecodeString(string(bytes.TrimSpace(text)))
		if unread != nil || err != nil {
			f.Fatal(unread, err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := Restore(bytes.NewReader(data))
		if err != nil {
			return
		}
		again, err := Restore(bytes.NewReader(snapshotOf(t, s.View())))
		if err != nil || again.View().Hash() != s.View().Hash() {
			t.Errorf("the restored state does not survive its next snapshot: %v", err)
		}
	})
}
