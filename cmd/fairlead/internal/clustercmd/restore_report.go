package clustercmd

import (
	"cmp"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// restoreRowsMax limits the tenants that a restore lists, unless the format asks for all.
const restoreRowsMax = 20

// report prints the tenants' outcomes, and returns an error if any was rejected or failed.
func (r *cellRestore) report() error {
	blocks := []output.Block{r.tenantTable(r.rows)}
	if len(r.rows) > restoreRowsMax && r.session.Out.Format == output.FormatTable {
		blocks = r.summary()
		defer r.session.Notef("To list all %s tenants, use -o wide or -o json.",
			display.Number(int64(len(r.rows))))
	}

	err := r.session.Out.Result(cmp.Or(r.target, "restore"), struct {
		Cell    string        `json:"cell"`
		Saved   time.Time     `json:"savedTime"`
		Tenants []*restoreRow `json:"tenants"`
	}{r.target, r.saved, append([]*restoreRow{}, r.rows...)}, blocks...)

	if failed := failedRows(r.rows); err == nil && len(failed) > 0 {
		return r.failedProblem(failed)
	}

	first := slices.IndexFunc(r.rows, func(row *restoreRow) bool { return row.Outcome == restoreRejected })
	if err != nil || first < 0 {
		return err
	}
	return failure.Newf(failure.Refused, "%d of %d tenants were rejected", r.count(restoreRejected),
		len(r.rows)).Because(output.Safe(r.rows[first].Tenant + ": " + r.rows[first].Why))
}

func (r *cellRestore) tenantTable(rows []*restoreRow) output.Block {
	table := output.NewTable("TENANT", "WAITING", "RUNNING", "FINISHED",
		output.WideIf(len(r.targets) == 0, "CELL"), "OUTCOME")
	for _, row := range rows {
		outcome := row.Outcome
		if row.Why != "" {
			outcome += ": " + row.Why
		}
		table.Add(row.Tenant, display.Number(row.Waiting), display.Number(row.Running),
			display.Number(row.Ended), cmp.Or(row.Cell, r.target), outcome)
	}
	return table
}

// summary adds up the tenants by outcome, and lists the first of those that get none of their jobs
// from the snapshot.
func (r *cellRestore) summary() []output.Block {
	totals := output.NewTable("TENANTS", "WAITING", "RUNNING", "FINISHED", "OUTCOME")
	var exceptions []*restoreRow
	for _, outcome := range []string{
		restoreDone, restoreBefore, restorePlanned, restoreAborted,
		restoreFailed, restoreRejected, restoreEmptied, restoreToEmpty, restoreKept,
	} {
		var sum restoreRow
		for _, row := range r.rows {
			if row.Outcome != outcome {
				continue
			}
			sum.Waiting += row.Waiting
			sum.Running += row.Running
			sum.Ended += row.Ended
			skipped := outcome == restoreFailed || outcome == restoreRejected || outcome == restoreKept
			if skipped || !row.saved.Whole() {
				exceptions = append(exceptions, row)
			}
		}

		if tenants := r.count(outcome); tenants > 0 {
			totals.Add(display.Number(int64(tenants)), display.Number(sum.Waiting),
				display.Number(sum.Running), display.Number(sum.Ended), outcome)
		}
	}

	if len(exceptions) == 0 {
		return []output.Block{totals}
	}
	return []output.Block{totals, r.tenantTable(exceptions[:min(len(exceptions), restoreRowsMax)])}
}
