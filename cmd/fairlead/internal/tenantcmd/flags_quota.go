package tenantcmd

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
)

// quotaFlag is --quota, which is repeated for each quota.
type quotaFlag []string

func (f *quotaFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar((*[]string)(f), "quota", nil,
		"`quota` of jobs, cost, bytes or a resource that handlers report, per hour, day or month, "+
			"such as 100/day, jobs=100,per=day or tokens=100000,per=month; "+
			"optional keys are operation=export, zone=Europe/Berlin, warn=80%, overflow=sideline and "+
			"mode=observe; repeatable, and replaces all quotas; none removes them")
}

func (f *quotaFlag) check() error {
	quotas, err := tenancy.ParseQuotas("--quota", f.given().GetQuotas())
	return cmp.Or(err, timezone.Check("--quota", quotas))
}

// given returns the quotas, or nil if the flag was not given.
func (f *quotaFlag) given() *pb.QuotaList {
	switch texts := *f; {
	case len(texts) == 0:
		return nil
	case len(texts) == 1 && (texts[0] == "none" || texts[0] == "0"):
		return &pb.QuotaList{}
	default:
		return &pb.QuotaList{Quotas: texts}
	}
}
