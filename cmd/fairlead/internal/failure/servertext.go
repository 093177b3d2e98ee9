package failure

import (
	"errors"
	"net/http"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/proto/wire"
)

// Errors are classified by their type, code, reason and field. This file holds the exceptions, for
// facts that servers and proxies give only in a message. They affect the advice and the wording,
// but never the exit code.

// inCommandTerms replaces the tenant header in a server's message, which the user never wrote.
func inCommandTerms(message string, call *Call) string {
	return strings.ReplaceAll(message, "the header "+wire.HeaderTenant, tenantSource(call))
}

// tenantSource says where the user named the tenant, which the server sees only as a header.
func tenantSource(call *Call) string {
	if strings.Contains(display.Command("", call.Flags), " --tenant") {
		return "--tenant"
	}
	return "the command"
}

// RightScheme returns "http" or "https" if err shows that the address has the other scheme.
// Otherwise it returns "".
func RightScheme(err error) string {
	if errors.Is(err, http.ErrSchemeMismatch) {
		return "http"
	}
	// Go's server and nginx both say so in the body of a 400.
	foreign, ok := errors.AsType[*client.ForeignError](err)
	if ok && foreign.Status == http.StatusBadRequest && strings.Contains(foreign.Text, "HTTPS") {
		return "https"
	}
	return ""
}
