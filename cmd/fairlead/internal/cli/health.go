package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/dataplane/client"
)

// HealthPath responds with 200 while an agent is serving.
const HealthPath = "/-/health"

// healthBytesMax limits how much of a response is shown. A normal response is one word.
const healthBytesMax = 200

// UnhealthyError is an agent's response that it is not serving.
type UnhealthyError struct {
	status int
	text   string
}

func (e *UnhealthyError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("the agent responded with %d %s", e.status, e.text))
}

// Unavailable reports whether the status is that of an agent which may serve later.
func (e *UnhealthyError) Unavailable() bool { return e.status == http.StatusServiceUnavailable }

// Probe returns nil if the agent at url is serving, and an [*UnhealthyError] if the agent reports
// that it is not.
func Probe(ctx context.Context, hc connect.HTTPClient, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+HealthPath, http.NoBody)
	if err != nil {
		return err
	}

	resp, err := hc.Do(req)

	// The body is plain text, not an RPC error.
	if other, ok := errors.AsType[*client.ForeignError](err); ok {
		return &UnhealthyError{status: other.Status, text: other.Text}
	}
	if err != nil {
		return connect.NewError(connect.CodeUnavailable, err)
	}
	defer resp.Body.Close() //nolint:errcheck // only read

	text, err := io.ReadAll(io.LimitReader(resp.Body, healthBytesMax))
	if err != nil {
		return connect.NewError(connect.CodeUnavailable, err)
	}
	if resp.StatusCode != http.StatusOK {
		return &UnhealthyError{status: resp.StatusCode, text: strings.TrimSpace(string(text))}
	}
	return nil
}
