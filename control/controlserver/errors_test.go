package controlserver

import (
	"errors"
	"log/slog"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/control/consensus"
)

func TestOnlyFaultsAreLoggedAsErrors(t *testing.T) {
	cause := errors.New("cause")
	for name, c := range map[string]struct {
		err  error
		want slog.Level
	}{
		"broken download": {connect.NewError(connect.CodeUnknown, cause), slog.LevelWarn},
		"restarting cell": {connect.NewWireError(connect.CodeUnavailable, cause), slog.LevelWarn},
		"election":        {consensus.ErrUnknown, slog.LevelWarn},
		"faulty cell":     {connect.NewWireError(connect.CodeInternal, cause), slog.LevelError},
		"failed disk":     {consensus.ErrStore, slog.LevelError},
	} {
		if got := severity(c.err); got != c.want {
			t.Errorf("%s is logged as %v, want %v", name, got, c.want)
		}
	}
}
