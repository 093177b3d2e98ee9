package agentconfig

import "github.com/fairlead/fairlead/cmd/fairlead/config/setting"

// Encryption supplies the master keys that wrap the tenants' data keys. Without any, payloads are
// stored unencrypted.
type Encryption struct {
	// KeyFile names a file with the master keys: one per line, each 32 bytes in base64. The first
	// wraps data keys, and any can unwrap them.
	KeyFile string `mapstructure:"key-file"`
	// KeyCommand is a program and its arguments that prints the master keys. It runs once at
	// startup, without a shell.
	KeyCommand []string `mapstructure:"key-command"`
}

// On reports whether there are master keys.
func (e Encryption) On() bool { return e.KeyFile != "" || len(e.KeyCommand) > 0 }

func (e Encryption) check(c *setting.Checker, gateway bool) {
	key := "encryption.key-file"
	if e.KeyFile == "" {
		key = "encryption.key-command"
	}
	if e.On() && gateway {
		c.Reject(key, "leave it out: only control and cell agents need it", "is set for a gateway")
	} else if e.KeyFile != "" && len(e.KeyCommand) > 0 {
		c.Reject(key, "give one of them", "cannot be combined with key-command")
	}
}
