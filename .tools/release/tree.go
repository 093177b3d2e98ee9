package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"
)

// The modes of files.
const (
	plain      = 0o644
	executable = 0o755
)

type file struct {
	data  []byte
	mode  int64 // plain when 0
	owner int
}

// tree is files by path. A path that ends in a slash is a directory.
type tree map[string]file

func (t tree) names() []string { return slices.Sorted(maps.Keys(t)) }

// read adds the files that match a pattern to the directory dir.
func (t tree) read(dir, pattern string, mode int64) error {
	matches, _ := filepath.Glob(pattern)
	if len(matches) == 0 {
		return fmt.Errorf("no file matches %s", pattern)
	}
	for _, match := range matches {
		data, err := os.ReadFile(match)
		if err != nil {
			return err
		}
		t[path.Join(dir, filepath.Base(match))] = file{data: data, mode: mode}
	}
	return nil
}

// below returns the tree inside a directory, with an entry for every directory.
func (t tree) below(dir string) tree {
	moved := tree{}
	for name, f := range t {
		name = dir + "/" + name
		moved[name] = f
		for i := range name {
			if name[i] == '/' {
				moved[name[:i+1]] = file{mode: executable}
			}
		}
	}
	return moved
}

func (t tree) tar(modified time.Time) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range t.names() {
		f := t[name]
		must(w.WriteHeader(&tar.Header{
			Name: name, Size: int64(len(f.data)), Mode: cmp.Or(f.mode, plain), ModTime: modified,
			Uid: f.owner, Gid: f.owner,
		}))
		_, err := w.Write(f.data)
		must(err)
	}
	must(w.Close())
	return b.Bytes()
}

func (t tree) zip(modified time.Time) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range t.names() {
		entry, err := w.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: modified})
		must(err)
		_, err = entry.Write(t[name].data)
		must(err)
	}
	must(w.Close())
	return b.Bytes()
}

func gzipped(data []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(data)
	must(cmp.Or(err, w.Close()))
	return b.Bytes()
}

// object is encoded with its keys sorted.
type object = map[string]any

func encode(v any) []byte {
	text, err := json.MarshalIndent(v, "", "  ")
	must(err)
	return append(text, '\n')
}

// must is for encoding into memory, which fails only by a mistake in this program.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
