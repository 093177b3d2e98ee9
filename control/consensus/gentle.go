package consensus

import (
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// The log shares its disk with snapshots, and an entry's sync waits for whatever the file system is
// writing or freeing. This file keeps that work in small pieces, and out of the log's lock.
const (
	// gentleStep is how much of a snapshot is synced at a time: a millisecond or two of a disk.
	gentleStep = 256 << 10
	// gentlePause is how many times as long as a step took the disk is left to the log afterwards.
	gentlePause    = 3
	gentlePauseMax = 20 * time.Millisecond

	snapshotStateFile = "state.bin" // raft's name
)

// gentleWriter writes a snapshot in steps. Raft would sync all of it at its end, and the log would
// stand still for that long.
type gentleWriter struct {
	to   io.Writer
	sync func() error
	// logged returns the bytes of the entries that were applied since the snapshot was marked.
	logged func() int64

	written, synced int64
	seen            int64     // logged, at the last step
	began           time.Time // this step
}

func (w *gentleWriter) Write(data []byte) (int, error) {
	n, err := w.to.Write(data)
	w.written += int64(n)
	if err != nil || w.written-w.synced < gentleStep {
		return n, err
	}
	logged := w.logged()
	if 2*logged > w.written+gentleStep {
		return n, nil // a snapshot that the log outgrows would never shorten it
	}
	if err := w.sync(); err != nil {
		return n, err
	}
	if logged > w.seen { // an idle log needs no pause
		<-time.After(min(gentlePause*time.Since(w.began), gentlePauseMax))
	}
	w.synced, w.seen, w.began = w.written, logged, time.Now()
	return n, nil
}

// writeGently writes a generation to the sink in steps, unless the disk waits for the room that the
// snapshot will free.
func (s *snapshotSink) writeGently(generation Snapshot, logged func() int64) (int64, error) {
	// Raft does not hand out its file, but a sync through another descriptor does the same.
	path := filepath.Join(s.store.dir, s.ID()+tmpSuffix, snapshotStateFile)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	defer file.Close() //nolint:errcheck // nothing is written through it
	if s.store.reserve.short.Load() {
		return generation.WriteTo(s)
	}
	return generation.WriteTo(&gentleWriter{to: s, sync: file.Sync, logged: logged, began: time.Now()})
}

// holdFiles keeps the files in dir open until release is called. Deleting one then only removes its
// name: its pages and blocks, which take some 20 ms for a segment, are freed by release.
func holdFiles(dir string) (release func()) {
	var held []*os.File
	if runtime.GOOS != "windows" { // where an open file cannot be deleted
		entries, _ := os.ReadDir(dir) // a file that is not held is only deleted more slowly
		for _, entry := range entries {
			if file, err := os.Open(filepath.Join(dir, entry.Name())); err == nil {
				held = append(held, file)
			}
		}
	}
	return func() {
		for _, file := range held {
			_ = file.Close() // it was not written
		}
	}
}
