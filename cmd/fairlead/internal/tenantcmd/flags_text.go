package tenantcmd

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
	"github.com/fairlead/fairlead/proto/wire"
)

// textFlags has one flag for each [tenancy.TextSetting].
type textFlags []textFlag

type textFlag struct {
	*pflag.Flag
	setting tenancy.TextSetting
}

func addTextFlags(cmd *cobra.Command) (all textFlags) {
	flags := cmd.Flags()
	for _, t := range new(tenancy.TenantPolicy).TextSettings() {
		name := strings.ReplaceAll(t.Name, "_", "-")
		cli.AddFlags(cmd, settingSection(t.Setting), func() {
			if t.List {
				flags.Var(&repeatedValue{}, name, t.Help)
			} else {
				flags.String(name, "", t.Help)
			}
		})
		all = append(all, textFlag{flags.Lookup(name), t})
	}
	return all
}

func (all textFlags) check() error {
	var errs []error
	for _, f := range all {
		if f.Changed {
			var p tenancy.TenantPolicy
			err := f.setting.Setting.Parse("--"+f.Name, f.Value.String(), &p)
			errs = append(errs, cmp.Or(timezone.CheckName("--"+f.Name, string(p.TimeZone)), err))
		}
	}
	return errors.Join(errs...)
}

// fill copies the flags that were given into a request that creates or updates a tenant.
func (all textFlags) fill(req proto.Message) {
	for _, f := range all {
		if f.Changed {
			wire.SetText(req, f.setting, f.Value.String())
		}
	}
}

// addTexts describes the text settings that a tenant has, with the newest setting first.
func addTexts(desc *output.Fields, tenant *pb.Tenant) {
	all := new(tenancy.TenantPolicy).TextSettings()
	for _, t := range slices.Backward(all[:]) {
		desc.Line(cli.Capitalize(strings.ReplaceAll(t.Name, "_", " ")), wire.Text(tenant, t))
	}
}
