package failure_test

import (
	"errors"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// The demo calls its servers without a session, so its errors carry no address.
func TestErrorWithoutAnAddressHasNoGap(t *testing.T) {
	for _, code := range []connect.Code{
		connect.CodeDeadlineExceeded, connect.CodeCanceled, connect.CodeUnavailable,
	} {
		p := failure.Explain(connect.NewError(code, errors.New("cause")))
		if text := p.What + p.Why; !strings.Contains(text, "the server") {
			t.Errorf("%v: %q does not name the server", code, text)
		}
	}
}
