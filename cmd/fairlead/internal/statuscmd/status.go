package statuscmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const statusHelp = `Show the health summary: late or failing jobs, missing workers, stalled
schedules, dead agents and other problems, worst first, each with the command to run next. Then
show a cell's current activity: rates in the last minute, errors and rejections in the last 10
minutes, disk and memory usage, classes, workers, and the lanes with the oldest waiting jobs. For
the summary as JSON, use fairlead top -o json. For every affected object, use
fairlead problem list.

FAILED counts attempts whose handler failed, LOST counts attempts whose worker disappeared, and
RETRIED counts how many of both will run again. Rejections are those of the cell and of the
responding gateway only. A class borrows the other class's slots while they are idle.

If there are several cells, the command prints one line per cell; use --cell for details. The exit
code is 3 if a cell does not respond. Any whales, spare cells and proposed migrations come last.

--watch repeats until interrupted, and updates in place on a terminal. With -o json, it prints one
object per line.

Requires an API key with the operate scope.`

func statusCommand(a *cli.App) *cobra.Command {
	var watch bool
	var cellName string
	lanes, interval := cli.LanesDefault, cli.NewDuration(cli.WatchInterval)
	cmd := &cobra.Command{
		Use: "status", Short: "Show the status of cells, jobs and workers",
		Long: statusHelp,
		Example: "  fairlead status\n" +
			"  fairlead status --cell cell-a\n" +
			"  fairlead status --watch --interval 1s\n" +
			"  fairlead status -o json",
		Args: cli.Arguments(false),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if lanes < 1 || lanes > cli.LanesMax {
				return failure.Usagef("use a number in that range", "--lanes is %d, outside 1 to %d", lanes,
					cli.LanesMax)
			}
			if interval.Value < cli.WatchMin {
				return failure.Usagef("use a duration such as 2s", "--interval is %v, below %v", interval.Value,
					cli.WatchMin)
			}
			s, err := a.ConnectCell(cmd, cli.RoleAdmin, cellName)
			if err != nil {
				return err
			}
			p := s.Out
			get := func(ctx context.Context) (*fairleadv1.GetStatusResponse, error) {
				st, err := cli.Call(ctx, s, "get the status",
					s.Status.GetStatus, &fairleadv1.GetStatusRequest{LanesMax: int32(lanes)})
				if err != nil {
					return nil, err
				}
				return st, cli.CheckResponseCell(s, st.GetCell())
			}
			var st *fairleadv1.GetStatusResponse
			every := time.Duration(0)
			if watch {
				every = interval.Value
				err = watchStatus(cmd.Context(), a, s, p, every, get)
			} else {
				st, err = get(cmd.Context())
			}
			if cellName == "" && cli.NeedsCell(err) {
				return statusOfCells(cmd.Context(), a, s, p, every)
			}
			if watch || err != nil {
				return err
			}
			if !p.Human() {
				return p.Object(st.GetCell(), st)
			}
			printSummary(cmd.Context(), a, s, p)
			a.CheckCertificates(cmd.Context(), s)
			return cmp.Or(printStatus(a, p, st), printAutopilot(cmd.Context(), s, p))
		},
	}
	cmd.Flags().BoolVar(&watch, "watch", false, "repeat until interrupted")
	cmd.Flags().Var(interval, "interval", "refresh interval of --watch")
	cmd.Flags().IntVar(&lanes, "lanes", cli.LanesDefault, "`number` of lanes to list, at most 500")
	cli.CellFlag(cmd, &cellName, "`cell` to show in detail, if there are several")
	return cmd
}

// watchStatus refreshes the status until ctx is done. It also stops if a request fails, so that it
// never shows stale data silently.
func watchStatus(
	ctx context.Context, a *cli.App, s *cli.Session, p *output.Printer, every time.Duration,
	get func(context.Context) (*fairleadv1.GetStatusResponse, error),
) error {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		st, err := get(ctx)
		if err != nil {
			return err
		}
		if err := printRefresh(ctx, a, s, p, st); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

func printRefresh(
	ctx context.Context, a *cli.App, s *cli.Session, p *output.Printer, st *fairleadv1.GetStatusResponse,
) error {
	switch {
	case p.Format == output.FormatName:
		return p.Text(st.GetCell())
	case !p.Human():
		return p.Line(st)
	}
	if err := printRefreshHeader(a, p); err != nil {
		return err
	}
	printSummary(ctx, a, s, p)
	return cmp.Or(printStatus(a, p, st), printAutopilot(ctx, s, p))
}

// printRefreshHeader starts a new refresh. On a terminal it clears the previous one.
func printRefreshHeader(a *cli.App, p *output.Printer) error {
	switch {
	case !p.Human():
		return nil
	case a.OutIsTerminal:
		if _, err := a.Out.Write([]byte("\x1b[H\x1b[2J")); err != nil {
			return err
		}
		return p.Text(a.Now().Format(time.TimeOnly))
	default:
		return p.Text("--- " + cli.UTCText(a.Now()))
	}
}

func printStatus(a *cli.App, p *output.Printer, st *fairleadv1.GetStatusResponse) error {
	j := st.GetJobs()
	pairs := []output.Pair{
		{Key: "Cell", Value: output.Safe(st.GetCell())},
		{Key: "Version", Value: output.Safe(st.GetVersion())},
		{Key: "Policy", Value: output.Safe(st.GetPolicy()) + ", costs in " + cli.UnitOf(st.GetCostUnit()).Name},
		{Key: "Up", Value: output.Age(a.Now(), st.GetStartTime())},
		{
			Key: "Waiting", Value: cli.CountsText("ready", j.GetReady(), "delayed", j.GetDelayed()) +
				", " + output.Bytes(st.GetBacklogBytes()) + oldestText(st),
		},
		{Key: "Running", Value: runningText(st)},
		{Key: "Finished", Value: cli.CountsText("succeeded", j.GetSucceeded(), "failed", j.GetFailed(),
			"cancelled", j.GetCancelled(), "expired", j.GetExpired(),
			"quarantined", j.GetQuarantined())},
		{
			Key:   "In the last " + output.Age(a.Now(), st.GetCountersSince()),
			Value: cli.CountsText("accepted", st.GetAcceptedTotal(), "ended", st.GetFinishedTotal()),
		},
	}
	pairs = slices.Concat(pairs, headroomPairs(st), overloadPairs(a, st))
	if p.Wide() {
		pairs = append(pairs, output.Pair{Key: "Log", Value: "index " +
			strconv.FormatUint(st.GetLog().GetIndex(), 10) + ", snapshot at " +
			strconv.FormatUint(st.GetLog().GetSnapshotIndex(), 10) + ", " +
			output.Bytes(st.GetLog().GetBytesSinceSnapshot()) + " since"})
	}
	if err := p.Describe(append(pairs, machinePairs(p.Wide(), st)...)); err != nil {
		return err
	}
	for _, section := range []func(*cli.App, *output.Printer, *fairleadv1.GetStatusResponse) error{
		printActivity, printFailures, printRejections, printObserved,
		printClasses, printWorkers, printLanes,
	} {
		if err := section(a, p, st); err != nil {
			return err
		}
	}
	return nil
}

// oldestText names the lane that has waited longest, if any is waiting.
func oldestText(st *fairleadv1.GetStatusResponse) string {
	if len(st.GetLanes()) == 0 || st.GetLanes()[0].GetOldestWait() == nil {
		return ""
	}
	l := st.GetLanes()[0]
	paused := ""
	if len(l.GetPauses()) > 0 {
		paused = ", paused"
	}
	return fmt.Sprintf("; the oldest has waited %s (%s, %s%s)",
		output.ProtoDuration(l.GetOldestWait()), output.Safe(l.GetTenant()), cli.ClassText(l.GetClass()),
		paused)
}

// runningText describes the running jobs and the slots, or how to start a worker if there is none.
func runningText(st *fairleadv1.GetStatusResponse) string {
	var running, waiting, slots, workers int64
	for _, w := range st.GetWorkers() {
		if w.GetGone() {
			continue
		}
		workers++
		slots += w.GetSlots()
		running += cli.RunningJobs(st, w)
		waiting += w.GetHeld() - cli.RunningJobs(st, w)
	}
	if workers == 0 && st.GetJobs().GetLeased() == 0 {
		return "0: no worker is connected; start one with: fairlead worker --operation NAME --exec COMMAND"
	}
	text := fmt.Sprintf("%d in %s of %s", running, display.Plural(slots, "slot"),
		display.Plural(workers, "worker"))
	switch {
	case waiting == 1:
		text += "; 1 more is prefetched"
	case waiting > 1:
		text += fmt.Sprintf("; %d more are prefetched", waiting)
	}
	return text
}

// machinePairs describes the leader's disk and memory, and any problems with the replicas' clocks.
func machinePairs(wide bool, st *fairleadv1.GetStatusResponse) (pairs []output.Pair) {
	if d := st.GetDisk(); d.GetFull() {
		pairs = append(pairs,
			output.Pair{
				Key: "Disk",
				Value: "FULL: " + output.Bytes(d.GetFreeBytes()) + " free, below the minimum of " +
					output.Bytes(d.GetFreeBytesMin()) + "; new jobs are rejected, and results are still " +
					"accepted",
			})
	} else if d != nil {
		text := output.Bytes(d.GetFreeBytes()) + " free; new jobs are rejected below " +
			output.Bytes(d.GetFreeBytesMin())
		if wide {
			text += "; " + output.Bytes(d.GetReservedBytes()) + " more reserved for the log"
		}
		pairs = append(pairs, output.Pair{Key: "Disk", Value: text})
	}
	if m := st.GetMemory(); m != nil {
		pairs = append(pairs, output.Pair{Key: "Memory", Value: output.Bytes(m.GetUsedBytes()) +
			" of a budget of " + output.Bytes(m.GetBudgetBytes()) +
			", from " + output.Safe(m.GetBudgetSource())})
	}
	if ahead := st.GetLogAhead().AsDuration(); ahead >= time.Second {
		pairs = append(pairs,
			output.Pair{
				Key: "Time",
				Value: output.Duration(ahead) + " ahead of the system clock; running 10% slower until " +
					"they match",
			})
	}
	for _, c := range st.GetClocks() {
		ahead, which := c.GetAhead().AsDuration(), "ahead of"
		if ahead < 0 {
			ahead, which = -ahead, "behind"
		}
		if c.GetWrong() {
			pairs = append(pairs,
				output.Pair{
					Key: "Clock",
					Value: "WRONG: " + output.Safe(c.GetReplica()) + " is " + output.Duration(ahead) + " " +
						which + " the leader, and cannot lead until its clock is corrected",
				})
		}
	}
	return pairs
}

// printActivity prints the activity of the last minute. Earlier releases do not report it.
func printActivity(_ *cli.App, p *output.Printer, st *fairleadv1.GetStatusResponse) error {
	a := st.GetActivity()
	if a == nil {
		return nil
	}
	counts := []int64{
		a.GetSubmitted(), a.GetStarted(), a.GetSucceeded(), a.GetAttemptsFailed(), a.GetAttemptsLost(),
		a.GetRetried(),
	}
	all, rates := []string{"total"}, []string{"per second"}
	for _, n := range counts {
		all = append(all, cli.Decimal(n))
		rates = append(rates, fmt.Sprintf("%.3g", float64(n)/max(1, a.GetWindow().AsDuration().Seconds())))
	}
	return cli.Section(p, output.Columns(
		"LAST "+strings.ToUpper(output.ProtoDuration(a.GetWindow())),
		"SUBMITTED", "STARTED", "SUCCEEDED", "FAILED", "LOST", "RETRIED",
	), [][]string{all, rates})
}

func printFailures(a *cli.App, p *output.Printer, st *fairleadv1.GetStatusResponse) error {
	var rows [][]string
	for _, f := range st.GetFailures() {
		rows = append(rows, []string{
			cli.Decimal(f.GetCount()), nameOrSeveral(f.GetOperation()), nameOrSeveral(f.GetTenant()),
			output.Age(a.Now(), f.GetLastTime()),
			cli.FailureText(cli.FitText(p, cmp.Or(f.GetPattern(), f.GetError())),
				cli.FitText(p, f.GetError())),
		})
	}
	return cli.Section(p, output.Columns(
		"FAILED IN 10M", "OPERATION", "TENANT", "LAST", "ERROR",
	), rows)
}

func printRejections(a *cli.App, p *output.Printer, st *fairleadv1.GetStatusResponse) error {
	var rows [][]string
	for _, r := range st.GetRefusals() {
		tenant := output.None // no tenant, or several
		if r.GetTenant() != "" {
			tenant = output.Safe(r.GetTenant())
		}
		rows = append(rows, []string{
			cli.Decimal(r.GetCount()), output.Safe(r.GetReason()), tenant, output.Age(a.Now(), r.GetLastTime()),
			output.Safe(r.GetBy()), cli.FitText(p, r.GetMessage()),
		})
	}
	return cli.Section(p, output.Columns(
		"REJECTED IN 10M", "REASON", "TENANT", "LAST", "[BY]", "MESSAGE",
	), rows)
}

// nameOrSeveral formats a tenant or an operation. An empty name stands for several.
func nameOrSeveral(name string) string {
	if name == "" {
		return "(several)"
	}
	return output.Safe(name)
}

func printClasses(a *cli.App, p *output.Printer, st *fairleadv1.GetStatusResponse) error {
	var rows [][]string
	for _, c := range st.GetClasses() {
		held := cli.Decimal(c.GetHeldBack())
		if until := c.GetHeldBackUntil(); until != nil && c.GetHeldBack() > 0 {
			held += " for " + output.Duration(max(0, until.AsTime().Sub(a.Now())))
		}
		rows = append(rows, []string{
			cli.ClassText(c.GetClass()), cli.Decimal(c.GetReady()), cli.Decimal(c.GetUsed()),
			cli.Decimal(c.GetNominal()), cli.Decimal(max(0, c.GetUsed()-c.GetNominal())),
			cli.Decimal(c.GetLimit()), cli.Decimal(c.GetLendable()), cli.Decimal(c.GetLent()), held,
		})
	}
	return cli.Section(p, output.Columns(
		"CLASS", "READY", "HELD", "OWN SLOTS", "BORROWED", "[MAY HOLD]", "[LENDABLE]", "[LENT]",
		"[HELD BACK]",
	), rows)
}

func printWorkers(a *cli.App, p *output.Printer, st *fairleadv1.GetStatusResponse) error {
	var rows [][]string
	for _, w := range st.GetWorkers() {
		seen := output.Age(a.Now(), w.GetLastSeen())
		if w.GetGone() {
			seen += ", gone"
		}
		rows = append(rows, []string{
			output.Safe(w.GetWorker()), cli.Decimal(cli.RunningJobs(st, w)), cli.Decimal(w.GetSlots()),
			cli.Decimal(w.GetHeld() - cli.RunningJobs(st, w)), cli.Decimal(w.GetPrefetch()),
			output.Cut(output.Safe(strings.Join(w.GetOperations(), ",")), 60), seen, output.Safe(w.GetSession()),
		})
	}
	return cli.Section(p, output.Columns(
		"WORKER", "RUNNING", "SLOTS", "PREFETCHED", "[PREFETCH]", "OPERATIONS", "SEEN",
		"[SESSION]",
	), rows)
}

func printLanes(_ *cli.App, p *output.Printer, st *fairleadv1.GetStatusResponse) error {
	var rows [][]string
	columns := output.Columns(
		"TENANT", "CLASS", "OLDEST WAIT", "READY", "HELD", "DELAYED", "[BYTES]", "[CHARGED]",
	)
	if slices.ContainsFunc(st.GetLanes(), func(l *fairleadv1.LaneStatus) bool { return len(l.GetPauses()) > 0 }) {
		columns = append(columns, output.Column{Name: "PAUSED"})
	}
	for _, l := range st.GetLanes() {
		rows = append(rows, []string{
			output.Safe(l.GetTenant()), output.Enum(l.GetClass(), "CLASS_"),
			output.ProtoDuration(l.GetOldestWait()), readyText(l),
			cli.Decimal(l.GetLeased()), cli.Decimal(l.GetDelayed()), output.Bytes(l.GetBacklogBytes()),
			cli.UnitOf(st.GetCostUnit()).Text(l.GetChargedCost()), cli.PausedText(l.GetPauses()),
		}[:len(columns)])
	}
	return cli.Section(p, columns, rows)
}
