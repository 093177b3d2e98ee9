package outbox

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/fairlead/fairlead/cell"
)

const (
	connectTimeoutDefault = 10 * time.Second
	// failoverConnectTimeout applies to each of several hosts, of which the first may be gone.
	failoverConnectTimeout = 2 * time.Second
)

// parseDatabase parses a connection string. Its errors never quote the string, because any part of
// a malformed string could be the password.
func parseDatabase(database string) (*pgxpool.Config, error) {
	bad := &cell.FieldError{
		Field: "outbox.database", Problem: "is not a PostgreSQL connection string",
		Remedy: "write postgres://USER:PASSWORD@HOST:5432/DATABASE, and percent-encode " +
			"@ / ? # % in the password or pass it in PGPASSWORD",
	}
	database = strings.TrimSpace(database)
	if ambiguous(database) {
		return nil, bad
	}

	cfg, err := pgxpool.ParseConfig(defaultCertMode(database))
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		bad.Problem, bad.Remedy = "names a file that cannot be read", file.Error()
	}
	if err != nil {
		return nil, bad
	}

	conn := cfg.ConnConfig
	if severalHosts(&conn.Config) {
		conn.ConnectTimeout = cmp.Or(conn.ConnectTimeout, failoverConnectTimeout)
	}

	conn.ConnectTimeout = cmp.Or(conn.ConnectTimeout, connectTimeoutDefault)

	// A ping would wait for each silent connection in turn. A failed statement replaces them all.
	cfg.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }

	// A prepared statement would keep the plan that it got while the table was empty.
	conn.DefaultQueryExecMode = pgx.QueryExecModeExec
	params := conn.RuntimeParams
	params["client_encoding"] = "UTF8"
	params["application_name"] = cmp.Or(params["application_name"], "fairlead outbox")
	return cfg, nil
}

// parameterWithAt matches the parameters of a URL whose values may contain an @.
var parameterWithAt = regexp.MustCompile(`[?&](user|password|application_name)=[^&]*`)

// ambiguous reports whether part of a URL's password could be parsed as a host, database or
// parameter name, which errors would then quote.
func ambiguous(database string) bool {
	scheme, rest, isURL := strings.Cut(database, "://")
	if !isURL || strings.Contains(scheme, "=") {
		keyword, _, _ := strings.Cut(database, "=")
		return strings.ContainsAny(keyword, ":@")
	}
	rest = parameterWithAt.ReplaceAllString(rest, "")
	user, _, hasUser := strings.CutLast(rest, "@")
	return (scheme != "postgres" && scheme != "postgresql") ||
		(hasUser && strings.ContainsAny(user, "@/?#"))
}
