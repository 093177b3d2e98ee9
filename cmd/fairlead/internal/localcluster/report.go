package localcluster

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/live"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/traffic"
)

// Failover describes one killed leader and the impact.
type Failover struct {
	// Log names the Raft group: "control" or a cell's name.
	Log string `json:"log"`
	// Killed and Leader are the agents that led before and after.
	Killed string `json:"killed"`
	Leader string `json:"leader"`
	// NewLeader is the time from the kill until the new leader was known.
	NewLeader traffic.Millis `json:"new_leader_ms"`
	Tenants   []Impact       `json:"tenants"`
}

// Impact describes how a failover affected a tenant's application.
type Impact struct {
	Tenant string `json:"tenant"`
	cell   string
	// First is the time from the kill until a submission that started after it was accepted.
	First traffic.Millis `json:"first_accepted_ms"`
	// Longest is the duration of the slowest submission that was open at the kill or started soon
	// after.
	Longest traffic.Millis `json:"longest_submission_ms"`
}

// Report is the result of the failover demo.
type Report struct {
	formed    time.Duration
	failovers []Failover
	tenants   []tally
	keep      bool
	cluster   *cluster
}

// Jobs counts jobs.
type Jobs struct {
	Accepted  int `json:"accepted"`
	Completed int `json:"completed"`
	// Lost counts jobs that were accepted but did not complete in time.
	Lost int `json:"lost"`
	// Errors counts submissions that returned an error.
	Errors int `json:"errors"`
}

// Jobs counts the jobs of all tenants.
func (r *Report) Jobs() Jobs {
	var n Jobs
	for _, t := range r.tenants {
		n.Accepted, n.Completed, n.Errors = n.Accepted+t.Accepted, n.Completed+t.Completed, n.Errors+t.Errors
	}
	n.Lost = n.Accepted - n.Completed
	return n
}

// ElsewhereErrors returns the number of errors, and the first one, seen by the tenant whose cell
// lost no leader.
func (r *Report) ElsewhereErrors() (int, error) {
	for _, t := range r.tenants {
		if t.tenant.Cell == cellB {
			return t.Errors, t.FirstError
		}
	}
	return 0, nil
}

// The JSON form of a report. Times are milliseconds.
type (
	jsonTenant struct {
		Tenant    string         `json:"tenant"`
		Cell      string         `json:"cell"`
		Accepted  int            `json:"accepted"`
		Completed int            `json:"completed"`
		Errors    int            `json:"errors"`
		Longest   traffic.Millis `json:"longest_submission_ms"`
	}
	jsonReport struct {
		Jobs      Jobs           `json:"jobs"`
		Formed    traffic.Millis `json:"formed_ms"`
		Failovers []Failover     `json:"failovers"`
		Tenants   []jsonTenant   `json:"tenants"`
	}
)

// JSON returns the report as one JSON object.
func (r *Report) JSON() ([]byte, error) {
	j := jsonReport{Jobs: r.Jobs(), Formed: traffic.Millis(r.formed), Failovers: r.failovers}
	for _, t := range r.tenants {
		j.Tenants = append(j.Tenants, jsonTenant{
			t.tenant.Name, t.tenant.Cell, t.Accepted, t.Completed, t.Errors, traffic.Millis(t.longest),
		})
	}
	return json.MarshalIndent(j, "", "  ")
}

// Text formats the report, wrapped at width columns where possible.
func (r *Report) Text(width int) string {
	var b strings.Builder
	n := r.Jobs()
	fmt.Fprintf(&b, "Accepted  %d\nCompleted %d\nLost      %d\n\n", n.Accepted, n.Completed, n.Lost)
	for _, f := range r.failovers {
		sentences := []string{fmt.Sprintf(
			"%s, the leader of %s, was killed; %s took over %s later.",
			f.Killed, f.Log, f.Leader, seconds(f.NewLeader))}
		for _, t := range f.Tenants {
			sentences = append(sentences, fmt.Sprintf(
				"The next submission from %s in %s was accepted %s after the kill, and its "+
					"slowest submission took %s.",
				t.Tenant, t.cell, seconds(t.First), seconds(t.Longest)))
		}
		b.WriteString(live.Wrap(strings.Join(sentences, " "), width) + "\n\n")
	}
	for _, t := range r.tenants {
		fmt.Fprintf(&b, "%s in %s saw %d errors.\n", t.tenant.Name, t.tenant.Cell, t.Errors)
	}
	b.WriteString(r.next())
	return b.String()
}

// next suggests what to try next.
func (r *Report) next() string {
	if !r.keep {
		return "\nRun fairlead demo --cluster --keep to leave the cluster running and experiment " +
			"with it.\n"
	}
	return "\n" + r.Usage()
}

// Usage says how to use the cluster while it is kept.
func (r *Report) Usage() string {
	submit := fmt.Sprintf(`job submit %s --payload '{"hello": "world"}' --wait --token-file %s`,
		Operation, display.ShellWord(r.cluster.keyFile(Tenants()[0].Name)))
	return r.cluster.usage("cluster get", "cell list", submit)
}
