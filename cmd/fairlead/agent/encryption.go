package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/crypt"
	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
)

const (
	// keyFileBytesMax is enough for a thousand master keys.
	keyFileBytesMax = 64 << 10
	// keyCommandTimeout limits the key command, which may call a key service. The start fails if it
	// is exceeded.
	keyCommandTimeout = time.Minute
)

// readMasterKeys returns the master keys, or nil if encryption is off.
func readMasterKeys(
	ctx context.Context, e agentconfig.Encryption, logger *slog.Logger,
) (ring *crypt.Ring, err error) {
	var text []byte
	source := "encryption.key-file"
	switch {
	case !e.On():
		return ring, nil
	case e.KeyFile != "":
		text, err = smallfile.Read(e.KeyFile, keyFileBytesMax)
	default:
		source = "encryption.key-command"
		text, err = runKeyCommand(ctx, e.KeyCommand)
	}

	if err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	if ring, err = crypt.ParseRing(text); err != nil {
		return nil, fmt.Errorf("%s: %w: create a key with openssl rand -base64 32", source, err)
	}

	logger.Info("encryption is on", "master_key", ring.ID())
	return ring, nil
}

func runKeyCommand(ctx context.Context, argv []string) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, keyCommandTimeout,
		fmt.Errorf("no response within %v", keyCommandTimeout))
	defer cancel()

	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...) //nolint:gosec // the operator's own setting
	cmd.WaitDelay = time.Second
	text, err := cmd.Output()
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return nil, cause
	}
	if errors.Is(err, exec.ErrWaitDelay) {
		return text, nil // the command succeeded, and left a daemon or a tunnel with its output
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("%w: %.300q", err, strings.TrimSpace(string(exit.Stderr)))
	}
	return text, err
}
