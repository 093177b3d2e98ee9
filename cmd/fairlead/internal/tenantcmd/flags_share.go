package tenantcmd

import (
	"errors"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// creditValue is a flag that takes a burst credit, or 0 for none.
type creditValue struct{ cli.AmountsValue }

const creditExample = "max=180000,refill=100,extra=600"

func (v *creditValue) Type() string { return "credit" }

func (v *creditValue) Set(s string) error {
	if s == "0" {
		v.Amounts = nil
		return nil
	}
	return v.AmountsValue.Set(s)
}

// credit returns the flag's value. All zeros remove the credit.
func (v *creditValue) credit() *pb.Credit {
	return &pb.Credit{Max: v.Amounts["max"], Refill: v.Amounts["refill"], Extra: v.Amounts["extra"]}
}

// startsValue is a flag that takes a number of jobs and a period, or 0 for no limit.
type startsValue struct {
	jobs int64
	per  time.Duration
}

func (v *startsValue) Type() string { return "jobs/period" }

func (v *startsValue) String() string {
	if v.jobs == 0 {
		return ""
	}
	return cli.Decimal(v.jobs) + "/" + cell.FormatDuration(v.per)
}

func (v *startsValue) Set(s string) error {
	if s == "0" {
		*v = startsValue{}
		return nil
	}
	jobs, per, ok := strings.Cut(s, "/")
	n, errJobs := strconv.ParseInt(jobs, 10, 64)
	d, errPer := cell.ParseDuration(per)
	if !ok || errJobs != nil || errPer != nil {
		return cli.BadValue("expected JOBS/PERIOD", "use the form 2/120s, or 0 for no limit")
	}
	*v = startsValue{jobs: n, per: d}
	return nil
}

// starts returns the flag's value. Zeros remove the limit.
func (v *startsValue) starts() *pb.StartRate {
	return &pb.StartRate{Jobs: v.jobs, Per: wire.Duration(v.per)}
}

// shareFlags are the fair share flags of both tenants and organizations. A flag that was not given
// is nil in the request.
type shareFlags struct {
	memberFlags

	displayName string
	weight      float64
	reservation cli.AmountsValue
	limit       float64
}

func (f *shareFlags) add(cmd *cobra.Command, limit string) {
	f.reservation = cli.NewAmounts("interactive=2,batch=0", config.ClassNames()...)
	flags := cmd.Flags()
	cli.AddFlags(cmd, generalSection, func() {
		flags.StringVar(&f.displayName, "display-name", "", "human-readable `name`")
		f.addPlan(cmd)
	})
	cli.AddFlags(cmd, shareSection, func() {
		flags.Float64Var(&f.weight, "weight", 1,
			"share of contended capacity, from 0.001 to 1000000; with 0, jobs run only when no "+
				"other tenant is waiting")
		flags.Var(&f.reservation, "reservation",
			"guaranteed slots (cost units per second), as `class=slots`, such as "+
				"interactive=2,batch=1; a plain number is for the interactive class")
		flags.Float64Var(&f.limit, "compute-limit", 0, limit)
	})
}

// check returns all errors that can be found without a server.
func (f *shareFlags) check() error {
	_, badWeight := cell.ParseWeight("--weight", f.weight)
	return errors.Join(badWeight, checkUTF8("--display-name", f.displayName),
		cli.CheckRate("--reservation interactive", f.reservation.Amounts["interactive"]),
		cli.CheckRate("--reservation batch", f.reservation.Amounts["batch"]),
		cli.CheckRate("--compute-limit", f.limit))
}

func checkUTF8(field, text string) error {
	return cli.InvalidIf(!utf8.ValidString(text), field, "use UTF-8", "is not UTF-8")
}
