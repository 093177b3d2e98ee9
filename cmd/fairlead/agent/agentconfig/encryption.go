package agentconfig

import "github.com/fairlead/fairlead/cmd/fairlead/config/setting"

// Encryption says where the master keys come from that wrap the tenants' data keys: one a line,
// each 32 bytes in base64, the first for wrapping. Without any, payloads are stored in the clear.
type Encryption struct {
	// KeyFile holds the master keys.
	KeyFile string `mapstructure:"key-file"`
	// KeyCommand is a program and its arguments, without a shell, that prints the master keys. It is
	// run once, at the start.
	KeyCommand []string `mapstructure:"key-command"`
}

// On reports whether there are master keys.
func (e Encryption) On() bool { return e.KeyFile != "" || len(e.KeyCommand) > 0 }

func (e Encryption) validate(section string, gateway bool) []setting.Fault {
	key := section + "encryption.key-file"
	if e.KeyFile == "" {
		key = section + "encryption.key-command"
	}
	switch {
	case e.On() && gateway:
		return []setting.Fault{
			setting.Faultf(key, "leave it out: only control and cells need it", "is set for a gateway"),
		}
	case e.KeyFile != "" && len(e.KeyCommand) > 0:
		return []setting.Fault{setting.Faultf(key, "give one of them", "stands beside key-command")}
	default:
		return nil
	}
}
