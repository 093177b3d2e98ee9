package worker

import (
	"errors"
	"os"
	"strconv"
	"strings"
	"unicode"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/dataplane/client"
)

// ConfigFromEnv returns the connection settings of [client.ConfigFromEnv], with the worker key of a
// local fairlead dev, and those of these FAIRLEAD_WORKER_ variables: NAME, CELL, LABEL, GROUP,
// CLASS, SLOTS, PREFETCH, PREFETCH_TIME, LEASE, DRAIN_TIMEOUT, STOP_AT_LEASE_END and HEALTH_LISTEN.
// They mean the same as for fairlead worker. The error names every invalid variable.
func ConfigFromEnv() (Config, error) {
	connection, err := client.ConfigFromEnvAs("worker")
	connection.Tenant = "" // a worker's API key determines its tenants
	cfg := Config{
		Client: connection, Name: variable("NAME"), Cell: variable("CELL"),
		Labels: splitList(variable("LABEL")), HealthListen: variable("HEALTH_LISTEN"),
	}

	// The worker key of fairlead dev cannot submit. Elsewhere, both keys are the same.
	if app, err := client.ConfigFromEnv(); err == nil && app.Token != connection.Token {
		cfg.ChildToken = app.Token
	}

	const number, duration = "a whole number", "a duration such as 30s"
	err = errors.Join(err,
		parseVariable("GROUP", &cfg.Group, strconv.Atoi, number),
		parseVariable("SLOTS", &cfg.Slots, strconv.Atoi, number),
		parseVariable("PREFETCH", &cfg.Prefetch, strconv.Atoi, number),
		parseVariable("PREFETCH_TIME", &cfg.PrefetchTime, cell.ParseDuration, duration),
		parseVariable("LEASE", &cfg.LeaseDuration, cell.ParseDuration, duration),
		parseVariable("DRAIN_TIMEOUT", &cfg.DrainTimeout, cell.ParseDuration, duration),
		parseVariable("STOP_AT_LEASE_END", &cfg.StopAtLeaseEnd, strconv.ParseBool, "true or false"),
		parseVariable("CLASS", &cfg.Classes, parseClasses, "interactive, batch or both"),
	)

	// A variable's zero means none, but a field's zero selects the default.
	if cfg.Prefetch == 0 && variable("PREFETCH") != "" {
		cfg.Prefetch = -1
	}
	if cfg.Prefetch == 0 && cfg.PrefetchTime == 0 && variable("PREFETCH_TIME") != "" {
		cfg.Prefetch = PrefetchDefault
	}
	if cfg.DrainTimeout == 0 && variable("DRAIN_TIMEOUT") != "" {
		cfg.DrainTimeout = -1
	}
	return cfg, err
}

const variablePrefix = "FAIRLEAD_WORKER_"

func variable(name string) string { return strings.TrimSpace(os.Getenv(variablePrefix + name)) }

func parseVariable[T any](name string, into *T, parse func(string) (T, error), want string) error {
	text := variable(name)
	if text == "" {
		return nil
	}
	value, err := parse(text)
	if err != nil {
		return cell.Invalidf(variablePrefix+name, "give "+want, "is %.40q", text)
	}
	*into = value
	return nil
}

func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

func parseClasses(text string) (classes []cell.Class, _ error) {
	for _, name := range splitList(text) {
		c, err := cell.ParseClass("class", name)
		if err != nil {
			return nil, err
		}
		classes = append(classes, c)
	}
	return classes, nil
}
