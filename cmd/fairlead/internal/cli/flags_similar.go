package cli

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cell/lib/text/document"
)

// similarFlagsMax limits the suggestions. A word that more flags share says too little.
const similarFlagsMax = 4

// similarFlags returns the flags that an unknown one may mean: the same words in another order, a
// synonym, a typo, or else the flags that have all of its words.
func similarFlags(flags *pflag.FlagSet, unknown string) []string {
	words := flagWords(unknown)
	var names, longer []string
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})

	for _, name := range names {
		own := flagWords(name)
		if slices.Equal(own, words) || name == unknown+"s" {
			return []string{name}
		}
		if !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(own, word) }) {
			longer = append(longer, name)
		}
	}

	for _, name := range flagSynonyms(words) {
		if slices.Contains(names, name) {
			return []string{name}
		}
	}
	if near, ok := document.Nearest(unknown, names); ok && !slices.Contains(longer, near) {
		longer = slices.Insert(longer, 0, near)
		return longer[:min(len(longer), similarFlagsMax)]
	}

	if len(longer) > similarFlagsMax {
		return nil
	}
	return longer
}

// flagWords returns the words of a flag's name, sorted.
func flagWords(name string) []string {
	isSeparator := func(r rune) bool { return r == '-' || r == '_' }
	return slices.Sorted(strings.FieldsFuncSeq(strings.ToLower(name), isSeparator))
}

// flagSynonyms returns the flags for a name that other programs or commands use, with the best
// first. Which of them applies depends on the command.
func flagSynonyms(words []string) []string {
	for _, row := range []struct{ foreign, own string }{
		{
			"concurrency max-concurrency concurrency-limit max-concurrent max-running parallelism " +
				"parallel threads",
			"running-max slots concurrency-key shared-limit compute-limit",
		},
		{
			"rate rate-limit ratelimit max-rate throttle rps",
			"submit-rate shared-limit bytes-per-second budget",
		},
		{"retry retries max-retries tries", "max-attempts"},
		{"queue queues task task-queue type op", "operation"},
		{"customer account", "tenant"},
		{"args data body input", "payload"},
		{"eta at run-at", "not-before at"},
		{"in countdown", "delay"},
		{"expires expiry ttl", "deadline lifetime"},
		{"reserve reserved min-slots", "reservation"},
		{"share shares", "weight"},
		{"max-queued queue-size", "backlog-jobs-max"},
		{"bulk-file jobs-file", "batch-file"},
		{"tz", "timezone time-zone"},
		{"tag tags", "label"},
		{"status", "state"},
		{"command cmd", "exec worker-command"},
		{"follow", "watch wait"},
		{"target destination", "to-cell"},
		{"from", "since picture-start"},
		{"to", "until picture-end to-cell"},
		{"since", "checkpoint"},
		{"tenants", "per-tenant"},
		{"objective", "slo"},
		{"port bind host url server address", "listen addr"},
		{"data-dir directory", "dir"},
		{"api-key", "token"},
		{"json yaml format", "output"},
		{"verbose debug", "log-level"},
	} {
		for foreign := range strings.FieldsSeq(row.foreign) {
			if slices.Equal(flagWords(foreign), words) {
				return strings.Fields(row.own)
			}
		}
	}
	return nil
}
