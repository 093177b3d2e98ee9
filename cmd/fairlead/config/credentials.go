package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"unicode/utf8"

	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/control/identity"
)

// CredentialsFile names the file with the API keys in the state directory of fairlead dev.
const CredentialsFile = "credentials.json"

// Credentials are the API keys that fairlead dev created for local users.
type Credentials struct {
	Addr string          `json:"addr"` // the API's base URL, on loopback
	Keys []CredentialKey `json:"keys"`
}

// Key returns the API key with the given name, and whether there is one.
func (c Credentials) Key(name string) (CredentialKey, bool) {
	for _, k := range c.Keys {
		if k.Name == name {
			return k, true
		}
	}
	return CredentialKey{}, false
}

// CredentialKey is one API key with its secret.
type CredentialKey struct {
	Name   string   `json:"name"`
	Tenant string   `json:"tenant"` // empty for a platform key
	Scopes []string `json:"scopes"`
	Secret string   `json:"secret"`
}

// May reports whether the key has scope.
func (k CredentialKey) May(scope string) bool { return slices.Contains(k.Scopes, scope) }

// ErrNoCredentials is returned if the state directory has no credentials file, because fairlead dev
// never ran there.
var ErrNoCredentials = errors.New("no dev credentials")

// ReadCredentials returns the API keys in the state directory dir, or [ErrNoCredentials] if there
// are none. It rejects a file that other users can read. It also rejects a non-loopback address, so
// that a directory from someone else cannot redirect requests.
func ReadCredentials(dir string) (*Credentials, error) {
	path := filepath.Join(dir, CredentialsFile)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoCredentials
	}
	if err != nil {
		return nil, fmt.Errorf("reading the dev credentials: %w", err)
	}

	mode := info.Mode().Perm()
	if mode&0o077 != 0 && runtime.GOOS != "windows" && !identity.RestoreSecretMode(path, info) {
		return nil, fmt.Errorf("%s is readable by other users (mode %04o): run chmod 600 on it, "+
			"or create new keys", path, mode)
	}

	content, err := smallfile.Read(path, fileBytesMax)
	if err != nil {
		return nil, fmt.Errorf("reading the dev credentials: %w", err)
	}

	var c Credentials
	if !utf8.Valid(content) {
		return nil, fmt.Errorf("%s is not UTF-8", path)
	}
	if err := json.Unmarshal(content, &c); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	u, problem := ParseURL(c.Addr)
	if problem != "" {
		return nil, fmt.Errorf("%s: addr %.100q %s", path, c.Addr, problem)
	}
	if !setting.Loopback(u.Hostname()) {
		return nil, fmt.Errorf("%s: addr %.100q is not a loopback address: use --addr and "+
			"--token for a remote server", path, c.Addr)
	}
	return &c, nil
}
