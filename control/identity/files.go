package identity

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/atomicfile"
	"github.com/fairlead/fairlead/cell/lib/text/textfile"
)

// The files of an agent's directory. All but the certificates are secrets: their mode is 0600.
const (
	CAFile     = "ca.crt"      // the CA certificate, or a bundle during rotation
	CAKeyFile  = "ca.key"      // its key; only where an agent may sign
	CertFile   = "agent.crt"   // the agent's certificate
	KeyFile    = "agent.key"   // its key
	GossipFile = "gossip.keys" // base64 gossip keys, one per line, primary first
)

const (
	dirMode    = 0o700
	secretMode = 0o600
	publicMode = 0o644
	// remountedMode is secretMode after Kubernetes has given the fsGroup access to a volume.
	remountedMode = 0o660
	// fileBytesMax limits a file that is read: a bundle of certificates has a few KiB.
	fileBytesMax = 1 << 20
)

// FileError is returned when a file of an agent's directory cannot be used.
type FileError struct {
	Path    string
	Problem string
	Remedy  string // optional
	Err     error  // the underlying error; may be nil
}

func (e *FileError) Error() string {
	s := e.Path + " " + e.Problem
	if e.Remedy != "" {
		s += ": " + e.Remedy
	}
	return s
}

// Unwrap returns the underlying error.
func (e *FileError) Unwrap() error { return e.Err }

// Exists reports whether dir holds an agent's certificate.
func Exists(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, CertFile))
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	default:
		return false, &FileError{Path: filepath.Join(dir, CertFile), Problem: "cannot be read", Err: err}
	}
}

func readFile(path string) ([]byte, error) { return read(path, publicMode) }

// ReadSecret reads a file that only its owner may read. It returns a *[FileError] if others can
// read it.
func ReadSecret(path string) ([]byte, error) { return read(path, secretMode) }

func read(path string, mode fs.FileMode) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, cannotBe("read", path, err)
	}
	defer f.Close() //nolint:errcheck // only read

	if mode == secretMode {
		if err := checkMode(path, f); err != nil {
			return nil, err
		}
	}

	text, err := io.ReadAll(io.LimitReader(f, fileBytesMax+1))
	if err != nil {
		return nil, cannotBe("read", path, err)
	}
	if len(text) > fileBytesMax {
		return nil, badFile(path, "", "has more than %d bytes", fileBytesMax)
	}

	text = textfile.Decode(text)
	if err := textfile.Check(text); err != nil {
		return nil, badFile(path, textfile.Remedy, "%w", err)
	}
	return text, nil
}

// cannotBe returns the error for a file that cannot be read, written or used because of err.
func cannotBe(verb, path string, err error) error {
	reason := err
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		reason = pe.Err // the path is reported only once
	}
	return &FileError{Path: path, Problem: "cannot be " + verb + ": " + reason.Error(), Err: err}
}

// badFile returns a *[FileError] whose problem and cause are formatted as by [fmt.Errorf].
func badFile(path, remedy, format string, args ...any) error {
	problem := fmt.Errorf(format, args...)
	cause := errors.Unwrap(problem)
	return &FileError{Path: path, Problem: problem.Error(), Remedy: remedy, Err: cause}
}

// checkMode inspects the open file, so the file that is checked is the one that is read.
func checkMode(path string, f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return cannotBe("inspected", path, err)
	}
	if RestoreSecretMode(path, info) {
		return nil
	}

	forbidden := fs.FileMode(0o077)
	if mountedByRoot(info) {
		// Kubernetes mounts secrets as root's, and lets a pod's user read them by its group only.
		forbidden = 0o037
	}
	if mode := info.Mode().Perm(); mode&forbidden != 0 && runtime.GOOS != "windows" {
		return badFile(path,
			"run chmod 600 on it, and replace its contents if anyone may have seen them",
			"is a secret that other users can read (mode %04o)", mode)
	}
	return nil
}

// RestoreSecretMode makes a secret that this user wrote private again after Kubernetes has mounted
// its volume, and reports whether it did so. A file with any other mode is left alone.
func RestoreSecretMode(path string, info fs.FileInfo) bool {
	return info.Mode().Perm() == remountedMode && ownedByUser(info) &&
		os.Chmod(path, secretMode) == nil
}

// WriteSecret atomically writes a file that only its owner can read.
func WriteSecret(path string, content []byte) error { return write(path, content, secretMode) }

// WritePublic is like [WriteSecret] for a world-readable file.
func WritePublic(path string, content []byte) error { return write(path, content, publicMode) }

func write(path string, content []byte, mode fs.FileMode) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return cannotBe("written", path, err)
	}

	err := atomicfile.Replace(path, func(f *os.File) error {
		_, err := f.Write(content)
		return errors.Join(err, setMode(f, mode))
	})
	if err != nil {
		return cannotBe("written", path, err)
	}

	err = atomicfile.SyncDir(dir)
	if err != nil && runtime.GOOS != "windows" && !errors.Is(err, errors.ErrUnsupported) {
		return cannotBe("synced to disk", dir, err)
	}
	return nil
}

// setMode sets a new file's mode. A file system without chmod will do if the file is no more
// accessible than that.
func setMode(f *os.File, mode fs.FileMode) error {
	err := f.Chmod(mode)
	if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}

	info, err := f.Stat()
	if err != nil {
		return err
	}
	forbidden := 0o077 &^ mode
	if actual := info.Mode().Perm(); actual&forbidden != 0 {
		return fmt.Errorf("its file system cannot change mode %04o to %04o; use one that "+
			"supports chmod", actual, mode)
	}
	return nil
}

// Limits on gossip keys.
const (
	gossipKeyBytes = 32
	gossipKeysMax  = 8 // the primary key and keys being rotated in or out
)

// NewGossipKey returns a fresh key for AES-256.
func NewGossipKey() []byte {
	b := make([]byte, gossipKeyBytes)
	_, _ = rand.Read(b) // crashes instead of returning an error
	return b
}

// FormatGossipKeys returns the keys in the format of [GossipFile].
func FormatGossipKeys(keys [][]byte) []byte {
	var b bytes.Buffer
	for _, k := range keys {
		b.WriteString(base64.StdEncoding.EncodeToString(k) + "\n")
	}
	return b.Bytes()
}

// ParseGossipKeys is the inverse of [FormatGossipKeys]. Empty lines and those that begin with # are
// skipped.
func ParseGossipKeys(text []byte) ([][]byte, error) {
	var keys [][]byte
	for n, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || !slices.Contains([]int{16, 24, gossipKeyBytes}, len(key)) {
			return nil, fmt.Errorf("has no key of 16, 24 or 32 bytes in base64 in line %d", n+1)
		}
		keys = append(keys, key)
	}

	if len(keys) == 0 || len(keys) > gossipKeysMax {
		return nil, fmt.Errorf("has %d keys, outside 1 to %d", len(keys), gossipKeysMax)
	}
	return keys, nil
}
