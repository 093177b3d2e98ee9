package client

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/fairlead/fairlead/cell/lib/smallfile"
)

// ConfigFromEnv returns the settings in FAIRLEAD_ADDR, FAIRLEAD_TOKEN or FAIRLEAD_TOKEN_FILE,
// FAIRLEAD_TENANT, FAIRLEAD_CA_FILE and FAIRLEAD_ALLOW_PLAIN. Without an API key, it uses the
// application key and first sample tenant of a fairlead dev that was started in the working
// directory, or whose state is in FAIRLEAD_DEV_DIR. Errors are of type *[Error].
func ConfigFromEnv() (Config, error) { return ConfigFromEnvAs("application") }

// ConfigFromEnvAs is [ConfigFromEnv] with another key of fairlead dev, such as "worker".
func ConfigFromEnvAs(devKey string) (Config, error) {
	cfg := Config{
		Addr: os.Getenv("FAIRLEAD_ADDR"), Token: Token(os.Getenv("FAIRLEAD_TOKEN")),
		Tenant: os.Getenv("FAIRLEAD_TENANT"), CAFile: os.Getenv("FAIRLEAD_CA_FILE"),
	}
	plain := cmp.Or(os.Getenv("FAIRLEAD_ALLOW_PLAIN"), "false")
	var err error
	if cfg.AllowPlain, err = strconv.ParseBool(plain); err != nil {
		return Config{}, badField("FAIRLEAD_ALLOW_PLAIN", fmt.Sprintf("is %.40q", plain),
			"give true or false")
	}

	if path := os.Getenv("FAIRLEAD_TOKEN_FILE"); cfg.Token == "" && path != "" {
		text, err := smallfile.Read(path, credentialFileBytesMax)
		if err != nil {
			return Config{}, badField("FAIRLEAD_TOKEN_FILE",
				fmt.Sprintf("cannot be read (%v)", err),
				"name a file that contains the API key").because(err)
		}
		cfg.Token = Token(text)
	} else if cfg.Token == "" {
		return cfg.withDev(devKey)
	}

	cfg.Addr = cmp.Or(cfg.Addr, "http://127.0.0.1:7700")
	return cfg, nil
}

// credentialFileBytesMax limits a file with an API key or with CA certificates. A system's whole
// bundle of certificates has a few hundred KiB.
const credentialFileBytesMax = 16 << 20

// withDev completes cfg from the credentials of a local fairlead dev.
func (cfg Config) withDev(devKey string) (Config, error) {
	var dev struct {
		Addr string
		Keys []struct{ Name, Tenant, Secret string }
	}
	dir := cmp.Or(os.Getenv("FAIRLEAD_DEV_DIR"), "fairlead-dev")
	text, err := os.ReadFile(filepath.Join(dir, "credentials.json"))
	if err == nil {
		err = json.Unmarshal(text, &dev)
	}

	cfg.Addr = cmp.Or(cfg.Addr, dev.Addr)
	for _, key := range dev.Keys {
		cfg.Tenant = cmp.Or(cfg.Tenant, key.Tenant)
		if key.Name == devKey {
			cfg.Token = Token(key.Secret)
		}
	}

	// A directory that came from elsewhere must not direct jobs to another machine.
	if u, bad := parseAddr(cfg.Addr); bad != nil || !isLoopback(u.Hostname()) || cfg.Token == "" {
		return Config{}, badField("token", "is missing",
			"set FAIRLEAD_TOKEN, or run fairlead dev in this directory").because(err)
	}
	return cfg, nil
}
