package compat

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// recording holds a released binary's responses about a fixture.
type recording struct {
	Release string            `json:"release"`
	Taken   time.Time         `json:"taken"`
	Keys    map[string]string `json:"keys"` // secrets by name, valid only for the fixture
	Asked   []recordedCall    `json:"asked"`
}

// recordedCall is a read-only call and its response.
type recordedCall struct {
	Key    string          `json:"key"`
	Cell   string          `json:"cell,omitempty"` // the serving cell; empty for the control plane
	Call   string          `json:"call"`           // such as JobService/GetJob
	Body   json.RawMessage `json:"body"`
	Status int             `json:"status"`
	Answer json.RawMessage `json:"answer"`
}

func path(release, name, suffix string) string {
	return filepath.Join("testdata", release, name+suffix)
}

// eachRelease runs a test for every release that has fixtures.
func eachRelease(t *testing.T, test func(t *testing.T, release string)) {
	t.Helper()
	dirs, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	last := false
	for _, d := range dirs {
		last = last || d.Name() == harness.ReleasedCommit
		t.Run(d.Name(), func(t *testing.T) {
			if d.Name() != harness.ReleasedCommit {
				testenv.NeedFull(t, "it is an older release")
			}
			test(t, d.Name())
		})
	}
	if !last {
		t.Errorf("there are no fixtures of the last release, %s: README.md says how to make them",
			harness.ReleasedCommit)
	}
}

func readRecording(t *testing.T, release, name string) recording {
	t.Helper()
	text, err := os.ReadFile(path(release, name, ".json"))
	if err != nil {
		t.Fatal(err)
	}
	var r recording
	if err := json.Unmarshal(text, &r); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r recording) write(t *testing.T, name string) {
	t.Helper()
	text, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path(r.Release, name, "")), 0o700)
	}
	if err == nil {
		err = os.WriteFile(path(r.Release, name, ".json"), append(text, '\n'), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// unpack returns a folder with a copy of the recording's data.
func unpack(t *testing.T, release, name string) string {
	t.Helper()
	f, err := os.Open(path(release, name, ".tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	dir := t.TempDir()
	z, err := gzip.NewReader(f)
	if err == nil {
		err = harness.Unpack(dir, z)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// pack writes the files below dir/of to the archive beside the last release's recording.
func pack(t *testing.T, name, dir string, of ...string) {
	t.Helper()
	file := path(harness.ReleasedCommit, name, ".tar.gz")
	var packed bytes.Buffer
	z, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err != nil {
		t.Fatal(err)
	}
	w := tar.NewWriter(z)
	for _, part := range of {
		err = errors.Join(err,
			filepath.WalkDir(filepath.Join(dir, part),
				func(file string, d os.DirEntry, err error) error {
					if err != nil || !d.Type().IsRegular() {
						return err
					}
					rel, err := filepath.Rel(dir, file)
					if err != nil {
						return err
					}
					return add(w, file, filepath.ToSlash(rel))
				}))
	}
	if err := errors.Join(err, w.Close(), z.Close(),
		os.WriteFile(file, packed.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Logf("%s has %d bytes", file, packed.Len())
}

func add(w *tar.Writer, file, name string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: info.Size()}); err != nil {
		return err
	}
	_, err = io.Copy(w, f)
	return err
}

// live reports whether a field of a message is observed by a running agent instead of stored.
func live(message map[string]any, name string) bool {
	if name == "duration" {
		return message["outcome"] == "ATTEMPT_OUTCOME_RUNNING"
	}

	// A leader measures the current hour's traffic in memory, and adds it to the stored demand.
	if _, measured := message["traffic"]; measured &&
		slices.Contains([]string{"traffic", "demand", "load", "used", "usedBy"}, name) {
		return true
	}
	return slices.Contains(
		[]string{"leader", "lastSeen", "gates", "generation", "progress", "workers"}, name)
}

// reworded maps sentences that a server composes for people to their present wording.
var reworded = map[any]string{
	"wait for an operator to complete or reverse it, or until 24h0m0s has passed": "" +
		"complete by itself when the rollback window of 24h0m0s has passed",
}

// differences lists the values of want that got lacks. New fields in got are allowed.
func differences(at string, want, got any) []string {
	switch want := want.(type) {
	case map[string]any:
		fields, ok := got.(map[string]any)
		if !ok {
			return []string{at + " is no object"}
		}
		var all []string
		for name, value := range want { // order-free: the caller sorts
			if !live(want, name) {
				all = append(all, differences(at+"."+name, value, fields[name])...)
			}
		}
		return all
	case []any:
		items, ok := got.([]any)
		if !ok || len(items) != len(want) {
			return []string{
				at + " has another number of items: " + short(got) + ", was " + short(want),
			}
		}
		var all []string
		for i, value := range want {
			all = append(all, differences(at+"[]", value, items[i])...)
		}
		return all
	default:
		if text, ok := reworded[want]; ok {
			want = text
		}
		storedHourly := strings.HasSuffix(at, ".lastUseTime")
		if storedHourly && withinHourBefore(want, got) {
			return nil
		}
		if want != got {
			return []string{at + " is " + short(got) + ", was " + short(want)}
		}
		return nil
	}
}

// withinHourBefore reports whether the timestamp got is at most an hour earlier than want.
func withinHourBefore(want, got any) bool {
	latest, errWant := time.Parse(time.RFC3339, fmt.Sprint(want))
	stored, errGot := time.Parse(time.RFC3339, fmt.Sprint(got))
	lag := latest.Sub(stored)
	return errWant == nil && errGot == nil && lag >= 0 && lag <= time.Hour
}

func short(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	const most = 200
	return strings.ToValidUTF8(string(text[:min(len(text), most)]), "")
}
