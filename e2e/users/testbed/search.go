package testbed

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

// Files are searched in blocks, which overlap by more than the length of any text.
const blockBytes, overlapBytes = 64 << 10, 256

// Search implements [users.Cluster].
func (c *Cluster) Search(texts []string) map[string]bool {
	c.tb.Helper()
	found := map[string]bool{}
	for _, a := range c.cluster.Agents(launch.RoleCell) {
		disk := os.DirFS(c.cluster.Dir(a.Name))
		err := fs.WalkDir(disk, ".", func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				err = searchFile(disk, path, texts, found)
			}
			if errors.Is(err, fs.ErrNotExist) {
				return nil // the agent is still running
			}
			return err
		})
		if err != nil {
			c.tb.Errorf("searching the disk of %s: %v", a.Name, err)
		}
	}
	return found
}

// searchFile skips the blocks of zeros, of which preallocated files mostly consist.
func searchFile(disk fs.FS, path string, texts []string, found map[string]bool) (err error) {
	file, err := disk.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	buffer, zeros := make([]byte, overlapBytes+blockBytes), make([]byte, overlapBytes+blockBytes)
	for {
		n, err := file.Read(buffer[overlapBytes:])
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		block := buffer[:overlapBytes+n]
		if !bytes.HasPrefix(zeros, block) {
			for _, text := range texts {
				found[text] = found[text] || bytes.Contains(block, []byte(text))
			}
		}
		copy(buffer, block[n:])
	}
}
