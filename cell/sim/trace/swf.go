package trace

import (
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Columns of the Standard Workload Format, from 0.
const (
	swfColumns   = 18
	swfSubmit    = 1
	swfRun       = 3
	swfAllocated = 4
	swfRequested = 7
	swfUser      = 11
	swfGroup     = 12
)

// Rules by which jobs of several processors become jobs of a cell.
const (
	noteProcessors = "tenants are users, organizations are groups; jobs of one processor are interactive, others batch"
	noteSlot       = "a job takes one slot for its run time; it costs its run time x processors in processor-hours, which it does not declare"
)

// processorHours returns the cost of a multiprocessor job, in micro-units.
func processorHours(service time.Duration, processors int64) cell.Cost {
	return cell.Cost(min(math.Round(service.Hours()*float64(processors)*cell.Unit),
		float64(cell.CostMax)))
}

func readSWF(in io.Reader, t *Trace) error {
	var catalogue Catalogue
	instant, unknown, more := 0, 0, 0
	err := lines(in, FormSWF, func(line int, text string) error {
		if comment := strings.IndexByte(text, ';'); comment >= 0 {
			text = text[:comment]
		}
		if strings.TrimSpace(text) == "" {
			return nil
		}
		j, fields, err := swfJob(line, text)
		if err != nil {
			return err
		}
		more = max(more, fields-swfColumns)
		if j.service < 0 {
			unknown++
			return nil
		}
		if j.service == 0 {
			instant++
			j.service = time.Second
		}
		traits := Traits{Tenant: "user-" + strconv.FormatInt(j.user, 10), Class: cell.ClassBatch, Operation: "work"}
		if j.processors == 1 {
			traits.Class = cell.ClassInteractive
		}
		if j.group >= 0 {
			traits.Organization = "group-" + strconv.FormatInt(j.group, 10)
		}
		traits.Cohort = traits.Tenant
		return t.add(Job{
			Traits: catalogue.Traits(traits), ID: len(t.Jobs), Arrival: j.submit, Service: j.service,
			Actual: processorHours(j.service, j.processors),
		})
	})
	if len(t.Jobs) > 0 && t.Jobs[0].Arrival >= offsetMax { // the submit times count from 1970
		t.fromFirst()
	}
	t.Unit = UnitProcessorHours
	t.note("%s", noteProcessors)
	t.note("%s", noteSlot)
	if instant > 0 {
		t.note(noteInstant, unitName(time.Second), instant)
	}
	if unknown > 0 {
		t.note(noteUnended, unknown)
	}
	if more > 0 {
		t.note("fields after the %dth are ignored", swfColumns)
	}
	return err
}

// swfRecord is a parsed line.
type swfRecord struct {
	submit, service         time.Duration // service is -1 when it is not known
	processors, user, group int64
}

// swfJob parses a line and returns its number of fields.
func swfJob(line int, text string) (j swfRecord, n int, err error) {
	var fields [swfColumns]string
	var columns [swfColumns]int
	rest, column := text, 1
	for ; ; n++ {
		trimmed := strings.TrimLeft(rest, " \t\r")
		column += len(rest) - len(trimmed)
		if trimmed == "" {
			break
		}
		end := strings.IndexAny(trimmed, " \t\r")
		if end < 0 {
			end = len(trimmed)
		}
		if n < swfColumns {
			fields[n], columns[n] = trimmed[:end], column
		}
		rest, column = trimmed[end:], column+end
	}
	if n < swfColumns {
		return j, n, at(FormSWF, line, column, "", wrong("give -1 for an unknown value",
			"has %d fields instead of %d", n, swfColumns))
	}
	for i, f := range fields {
		if _, notNumber := strconv.ParseFloat(f, 64); notNumber != nil {
			return j, n, at(FormSWF, line, columns[i], "field "+strconv.Itoa(i+1),
				wrong("give -1 for an unknown value", "%.40q is not a number", f))
		}
	}
	seconds := func(i int, least time.Duration) (d time.Duration) {
		known, ok := times(fields[i], time.Second)
		d = known
		if !ok && least < 0 && strings.HasPrefix(fields[i], "-1") {
			return -1
		}
		if err == nil && (!ok || d > TimeMax) {
			err = at(FormSWF, line, columns[i], "field "+strconv.Itoa(i+1),
				wrong("give seconds", "%.40q is not a time", fields[i]))
		}
		return d
	}
	whole := func(i int) int64 {
		v, _, _ := strings.Cut(fields[i], ".")
		number, e := number(v, fields[i], -1, processorsMax)
		if err == nil && e != nil {
			err = at(FormSWF, line, columns[i], "field "+strconv.Itoa(i+1), e)
		}
		return number
	}
	j.submit, j.service = seconds(swfSubmit, 0), seconds(swfRun, -1)
	j.processors = whole(swfAllocated)
	if j.processors < 1 {
		j.processors = max(1, whole(swfRequested))
	}
	j.user, j.group = whole(swfUser), whole(swfGroup)
	return j, n, err
}
