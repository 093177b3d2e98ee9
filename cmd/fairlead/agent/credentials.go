package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/control/identity"
)

// readCredentials returns the keys that an earlier start made in dir, and none when there was none.
func readCredentials(dir string) (config.Credentials, error) {
	c, err := config.ReadCredentials(dir)
	switch {
	case errors.Is(err, config.ErrNoCredentials):
		return config.Credentials{}, nil
	case err != nil:
		return config.Credentials{}, err
	default:
		return *c, nil
	}
}

// writeCredentials replaces the file in one step, readable by its owner only.
func writeCredentials(dir string, c config.Credentials) error {
	b, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	err = identity.WriteSecret(filepath.Join(dir, config.CredentialsFile), append(b, '\n'))
	if err != nil {
		return fmt.Errorf("writing the dev credentials: %w", err)
	}
	return nil
}
