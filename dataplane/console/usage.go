package console

import (
	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

type limitRow struct {
	Name, Note, Used string
	Bar              bar
}

func limitRows(u *pb.GetUsageResponse) (rows []limitRow) {
	for _, l := range u.GetLimits() {
		format := display.Number
		if form := tenancy.UnitForm(l.GetUnit()); form == tenancy.FormBytes {
			format = size
		} else if form == tenancy.FormCost {
			format = func(micros int64) string { return amount(float64(micros) / 1e6) }
		}

		r := limitRow{
			Name: words(l.GetLimit()) + " " + l.GetQuota(), Bar: useBar(l.GetUsed(), l.GetBound()),
			Note: "Jobs over the limit are " + treated(l.GetAction()) + ".",
			Used: format(l.GetUsed()) + " of " + format(l.GetBound()),
		}
		if l.GetClass() != pb.Class_CLASS_UNSPECIFIED {
			r.Name += " in " + className(l.GetClass())
		}

		if l.GetRate() > 0 {
			r.Note += " It refills by " + format(l.GetRate()) + " " +
				tenancy.PerSeconds(l.GetRateSeconds()) + "."
		} else if l.GetResetTime() != nil {
			r.Note += " It resets on " + date(l.GetResetTime()) + "."
		}
		rows = append(rows, r)
	}
	return rows
}

func treated(action string) string {
	switch action {
	case "observe":
		return "only counted"
	case "refuse":
		return "rejected"
	case "sideline":
		return "sent to the overflow queue"
	}
	return action + "d"
}

func limitHits(u *pb.GetUsageResponse) (f facts) {
	for _, h := range u.GetHits() {
		f.add("Over "+words(h.GetLimit()), display.Number(h.GetCount())+" "+
			treated(h.GetAction())+" since "+date(u.GetHitsSince()))
	}
	return f
}

// rejectionNotes returns notes about rejected jobs for the summary. Rejected jobs never wait, so
// the page would otherwise look healthy.
func rejectionNotes(u *pb.GetUsageResponse) (notes []string) {
	if u.GetLimitedBy() == "" { // which leaves out the quotas of single operations
		for _, l := range u.GetLimits() {
			if l.GetQuota() != "" && l.GetLeft() == 0 && l.GetAction() == "refuse" {
				notes = append(notes, "The quota "+l.GetQuota()+" is used up, so matching jobs "+
					"are rejected.")
			}
		}
		return notes
	}

	note := "New jobs are rejected by the " + words(u.GetLimitedBy())
	if next := u.GetNextAcceptTime(); next != nil {
		note += " until " + date(next)
	}
	return []string{note + "."}
}
