package console

import (
	"strings"
	"testing"

	"connectrpc.com/connect"
)

func TestErrorsDoNotMentionTheTenantHeader(t *testing.T) {
	for _, message := range []string{
		"the header Fairlead-Tenant names tenant acne, which does not exist",
		"acne cannot be created (the header Fairlead-Tenant names it)",
	} {
		got := reason(reject(connect.CodeNotFound, message))
		if strings.Contains(got, "header") || !strings.Contains(strings.ToLower(got), "acne") {
			t.Errorf("%q is shown as %q", message, got)
		}
	}
}
