package statuscmd

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/incidentview"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
	"github.com/fairlead/fairlead/proto/rejection"
)

const explainHelp = `Show what jobs are waiting for: the conditions of fairlead status that concern
them, what their longest wait went to, and the next command. Without an argument, the command
covers the worst delays of the whole system. It changes nothing, and works while the control plane
is down.

A table follows with the tenants, operations and workers that have changed most. Each figure covers
about the last 15 seconds, and its usual value is in parentheses. For a tenant or an operation, the
table has only its row.

NAME is a job id, a tenant, a budget or an operation, which are tried in that order. Put the KIND
before a name that is ambiguous: job, tenant, budget or operation.

With a tenant's API key, the command covers that tenant and names no other.

With -o name, it prints the first reason, or "none".`

// The kinds of subjects.
const (
	kindJob, kindTenant       = "job", "tenant"
	kindBudget, kindOperation = "budget", "operation"
)

// ExplainCommand returns fairlead explain.
func ExplainCommand(a *cli.App) *cobra.Command {
	return a.AddTenantFlag(a.AdminCommand(cli.Spec{
		Use: "explain [[KIND] NAME]", Short: "Explain why jobs are waiting, and what to do",
		Long: explainHelp,
		Example: `  fairlead explain
  fairlead explain acme
  fairlead explain $(fairlead job list --limit 1 -o name)
  fairlead explain operation invoice.export -o json`,
		Args: checkSubject, Complete: a.CompleteOne(cli.TenantNames),
		Run: func(ctx context.Context, s *cli.Session) error {
			x, err := explain(ctx, s)
			if err != nil {
				return err
			}
			return x.print(s)
		},
	}))
}

func checkSubject(_ *cobra.Command, args []string) error {
	kinds := []string{kindJob, kindTenant, kindBudget, kindOperation}
	switch {
	case len(args) > 2:
		return failure.Usagef("explain one at a time", "there is more than one name")
	case len(args) == 2 && !slices.Contains(kinds, args[0]):
		return failure.Usagef("use one of: "+strings.Join(kinds, ", "), "%.40q is not a KIND", args[0])
	case slices.Contains(args, ""):
		return failure.Usagef("leave it out to explain the whole system", "NAME is empty")
	}
	return nil
}

func explain(ctx context.Context, s *cli.Session) (_ *explanation, err error) {
	if tenant := s.Tenant.ID; tenant != "" {
		s.Target.Tenant = tenant
		if s, err = s.DialTarget(s.Config, s.Target); err != nil {
			return nil, err
		}
	}

	x := &explainer{s: s}
	switch args := s.Args; {
	case len(args) == 2:
		err = x.subject(ctx, args[0], args[1])
	case len(args) == 1:
		err = x.anySubject(ctx, args[0])
	case s.Target.Tenant != "":
		err = x.tenant(ctx, s.Target.Tenant)
	default:
		err = x.everything(ctx)
	}

	x.noteWorkersKey(ctx)
	return &x.explanation, err
}

// everything explains the system, or else the tenant of an API key that may not see the system.
func (e *explainer) everything(ctx context.Context) error {
	err := e.system(ctx)
	if !cli.Denied(err) {
		return err
	}

	own := e.tenant(ctx, "")
	switch {
	case own == nil:
		return nil
	case cli.RejectionOf(own).GetReason() == rejection.ReasonTenantMissing:
		return failure.Usagef("name a tenant, as in: fairlead explain TENANT",
			"this API key cannot see the whole system, and belongs to no tenant")
	}
	return err
}

func (e *explainer) subject(ctx context.Context, kind, name string) error {
	e.explanation = explanation{}
	switch kind {
	case kindJob:
		return e.job(ctx, name)
	case kindTenant:
		if err := cli.CheckTenant("NAME", name); err != nil {
			return err
		}
		if flag := e.s.Tenant.ID; flag != "" && flag != name {
			return failure.Usagef("leave out --tenant", "NAME is %s, but --tenant is %s", name, flag)
		}
		return e.tenant(ctx, name)
	case kindBudget:
		return e.budget(ctx, name)
	default:
		return e.operation(ctx, name)
	}
}

// anySubject explains the first kind of subject that has the name.
func (e *explainer) anySubject(ctx context.Context, name string) error {
	if strings.HasPrefix(name, cell.JobIDPrefix) {
		return e.subject(ctx, kindJob, name)
	}

	// An error only matters if no kind has the name. The first that is not about the name is kept.
	var failed error
	for _, kind := range []string{kindTenant, kindBudget, kindOperation, kindJob} {
		err := e.subject(ctx, kind, name)
		switch {
		case err == nil && !e.unknown:
			return nil
		case err != nil && kind == kindTenant && serverDown(err):
			return err
		case err != nil && !aboutTheName(err):
			failed = cmp.Or(failed, err)
		}
	}

	if tenant := e.s.Tenant.ID; tenant != "" {
		return cmp.Or[error](failed, failure.Newf(failure.NotFound,
			"%.60q is no job, budget or operation of tenant %s", name, tenant).
			Fix("check the spelling, or leave out --tenant to explain another tenant"))
	}
	return cmp.Or[error](failed, failure.Newf(failure.NotFound,
		"%.60q is no job, tenant, budget or operation that this API key can see", name).
		Fix("check the spelling, or leave out the name; for a worker, run: "+
			e.s.Suggest("worker list")))
}

// serverDown reports whether no server responded. One that is up rejects the name of an unknown
// tenant or budget as unavailable while the control plane is down.
func serverDown(err error) bool {
	return failure.Explain(err).Code == failure.Unreachable && cli.RejectionOf(err) == nil
}

// aboutTheName reports whether an error says that a name is not one of some kind, at least for this
// API key.
func aboutTheName(err error) bool {
	code := failure.Explain(err).Code
	return code == failure.NotFound || code == failure.Usage || cli.Denied(err) ||
		connect.CodeOf(err) == connect.CodeInvalidArgument
}

// explanation is the command's result.
type explanation struct {
	Subject string `json:"subject"`
	// Summary says that nothing is delayed, or gives the state of the subject.
	Summary  string    `json:"summary,omitempty"`
	Findings []finding `json:"findings"`
	// Problems lists the conditions that concern the subject. Programs get none for late jobs.
	Problems []problemLine `json:"problems,omitempty"`
	// Workers names the workers that have lately joined, left or fallen silent, if any have.
	Workers string `json:"workers,omitempty"`
	// Omitted is the number of findings and problems that did not fit.
	Omitted int `json:"omitted,omitempty"`
	// Changes is the API's message, in its JSON form.
	Changes json.RawMessage `json:"changes,omitempty"`

	changes      *pb.Changes
	severalCells bool
	unknown      bool // nothing shows that the subject exists
}

// finding describes some waiting jobs.
type finding struct {
	Reason      string `json:"reason"`
	Cause       string `json:"cause"`
	Jobs        string `json:"jobs"`
	Responsible string `json:"responsible"`
	// Wait divides the longest wait, if that is known.
	Wait     string   `json:"wait,omitempty"`
	Evidence []string `json:"evidence"`
	Next     string   `json:"next"`
	Command  string   `json:"command,omitempty"`

	present   string // the reason for which the jobs wait now, unless that is a shortage of slots
	budget    string // that its example waits for
	operation string // that it names, or of its example
}

type problemLine struct {
	Summary string `json:"summary"`
	Advice  string `json:"advice,omitempty"`
	Command string `json:"command,omitempty"`

	kind pb.ProblemKind
	name string
	note bool
}

// The limits that keep the output on one screen. The rest is counted.
const findingsMax, problemsMax = 3, 4

func (e *explanation) add(f finding) {
	if len(e.Findings) < findingsMax {
		e.Findings = append(e.Findings, f)
	} else {
		e.Omitted++
	}
}

func (e *explanation) addProblem(p *pb.Problem) {
	summary := p.GetSummary()
	if p.GetKind() == problem.FaultyWorker {
		summary += " Stop that worker." // no command does
	}
	if p.GetKind() == problem.NoData && p.GetDetail() != "" {
		summary += " The reason is that " + p.GetDetail() + "."
	}
	if p.GetKind() == problem.LateJobs || p.GetKind() == problem.OperationHangs {
		summary = strings.TrimSpace(summary + " " + p.GetDetail())
	}
	summary = strings.Join(append([]string{summary}, p.GetChanges()...), " ")

	if len(e.Problems) < problemsMax {
		e.Problems = append(e.Problems, problemLine{
			Summary: summary, Advice: p.GetAdvice(), Command: p.GetCommand(),
			kind: p.GetKind(), name: p.GetName(), note: p.GetSeverity() == problem.Note,
		})
	} else {
		e.Omitted++
	}
}

func (e *explanation) print(s *cli.Session) error {
	// As on the other screens, the facts come first, because they may explain the delays.
	var facts output.Fields
	for _, p := range e.Problems {
		label := "Problem"
		if p.note {
			label = "Note"
		}
		facts.Line(label, wrapped(s, p.Summary, p.Advice)+commandLine(s, p.Command))
	}

	blocks, name := []output.Block{output.Text(display.Line(e.Summary)), facts}, "none"
	for i, f := range e.Findings {
		var desc output.Fields
		desc.Line("Jobs", f.Jobs)
		if f.present != "" {
			desc.Line("Reason", f.present)
		}
		if f.Wait != "" {
			desc.Line("Wait", f.Wait)
		}
		if len(f.Evidence) > 0 && (i == 0 || s.Out.Wide()) {
			desc.Line("Details", wrapped(s, f.Evidence...))
		}
		desc.Line("Next", wrapped(s, f.Next)+commandLine(s, f.Command))

		blocks, name = append(blocks, desc), e.Findings[0].Reason
	}

	var rest output.Fields
	if e.Omitted > 0 {
		rest.Linef("Not shown", "%d more; see %s", e.Omitted, s.Suggest("status -o wide"))
	}

	if e.Findings == nil {
		e.Findings = []finding{}
	}
	if e.changes != nil {
		var err error
		if e.Changes, err = output.AppendMessage(nil, e.changes, "", true); err != nil {
			return err
		}
	}
	blocks = slices.Concat(blocks, []output.Block{rest, output.Text(display.Line(e.Workers))},
		changeBlocks(e.changes, e.severalCells))
	return s.Out.Result(name, e, blocks...)
}

// wrapped returns paragraphs as the value of a field. On a terminal, it breaks long lines.
func wrapped(s *cli.Session, paragraphs ...string) output.Text {
	const keyWidth = len("Not shown:  ")

	var lines []string
	for _, text := range paragraphs {
		lines = append(lines, display.Wrap(display.Line(text), s.Width()-keyWidth)...)
	}
	return output.Text(strings.Join(lines, "\n"))
}

// commandLine returns a further line with a command that can be copied, or nothing.
func commandLine(s *cli.Session, command string) output.Text {
	if command == "" {
		return ""
	}

	// The command names its own tenant.
	flags := strings.Replace(s.TargetText(), " --tenant "+display.ShellWord(s.Tenant.ID), "", 1)
	return output.Text("\n" + display.Line(incidentview.WithFlags(command, flags)))
}
