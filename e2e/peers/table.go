package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
)

type key struct{ workload, figure, system string }

// results has the figures of each round.
type results []map[key]float64

type row struct {
	name    string
	of      key
	against []key // of several, the one with the lowest median counts
	unit    unit
	aim     aim
}

type unit struct {
	scale  float64
	format string
}

func (u unit) text(v float64) string { return fmt.Sprintf(u.format, v*u.scale) }

// aim bounds a figure, or its ratio to a peer's. The zero value is no aim.
type aim struct {
	relation string
	bound    float64
	ratio    bool
}

func atLeast(v float64) aim      { return aim{">=", v, false} }
func atMost(v float64) aim       { return aim{"<=", v, false} }
func ratioAtLeast(v float64) aim { return aim{">=", v, true} }
func ratioAtMost(v float64) aim  { return aim{"<=", v, true} }

func (a aim) result(values []float64) string {
	if len(values) == 0 {
		return "not measured"
	}
	if v := median(values); a.relation == ">=" && v >= a.bound || a.relation == "<=" && v <= a.bound {
		return "met"
	}
	return "MISSED"
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func (rs results) values(k key) (values []float64) {
	for _, round := range rs {
		if v, ok := round[k]; ok {
			values = append(values, v)
		}
	}
	return values
}

// ratios divides figures of the same round only.
func (rs results) ratios(of, to key) (ratios []float64) {
	for _, round := range rs {
		if v, ok := round[of]; ok && round[to] > 0 {
			ratios = append(ratios, v/round[to])
		}
	}
	return ratios
}

// cells returns the columns of a row whose own figure was measured.
func (rs results) cells(r row) []string {
	var best, ratios []float64
	peer, ratio, goal, result := "-", "-", "-", "-"
	for _, k := range r.against {
		if v := rs.values(k); v != nil && (best == nil || median(v) < median(best)) {
			best, ratios, peer = v, rs.ratios(r.of, k), k.system+" "+r.unit.text(median(v))
		}
	}
	if ratios != nil {
		ratio = fmt.Sprintf("%.2f (%.2f..%.2f)", median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
	ours := rs.values(r.of)
	switch a := r.aim; {
	case a.ratio:
		goal, result = fmt.Sprintf("%s %g x", a.relation, a.bound), a.result(ratios)
	case a != aim{}:
		goal, result = a.relation+" "+r.unit.text(a.bound), a.result(ours)
	}
	return []string{r.name, r.unit.text(median(ours)), peer, ratio, goal, result}
}

func (rs results) print(w io.Writer, rows []row) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "WHAT\tFAIRLEAD\tAGAINST\tRATIO (MIN..MAX)\tAIM\tRESULT")
	for _, r := range rows {
		if rs.values(r.of) != nil {
			fmt.Fprintln(table, strings.Join(rs.cells(r), "\t"))
		}
	}
	return table.Flush()
}

// describe returns one measurement's result for the progress log.
func describe(got figures, err error) string {
	if err != nil {
		return "not measured: " + err.Error()
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(got)) {
		parts = append(parts, fmt.Sprintf("%s %.6g", name, got[name]))
	}
	return strings.Join(parts, ", ")
}
