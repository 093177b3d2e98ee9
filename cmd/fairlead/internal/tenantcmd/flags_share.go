package tenantcmd

import (
	"errors"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// shareFlags are the flags of both tenants and organizations.
type shareFlags struct {
	settingFlags

	displayName string
	plan        string
	inherit     []string
}

func (f *shareFlags) add(cmd *cobra.Command, of tenancy.Settings) {
	cli.AddFlags(cmd, generalSection, func() {
		cmd.Flags().StringVar(&f.displayName, "display-name", "", "human-readable `name`")
		f.addPlan(cmd)
	})
	f.settingFlags.add(cmd, of)
}

func (f *shareFlags) addPlan(cmd *cobra.Command) {
	usage := "`id` of the plan that supplies the settings that are not overridden"
	if cmd.Name() == "update" {
		usage += "; empty for none"
		cmd.Flags().StringSliceVar(&f.inherit, "inherit", nil,
			"remove the overrides of these `settings`, such as weight,limit, or all")
		cli.CompleteFlag(cmd, "inherit", cli.CompleteWords(append(tenancy.AllSettings.Names(), "all")...))
	}
	cmd.Flags().StringVar(&f.plan, "plan", "", usage)
}

// check parses the settings, and returns all errors that can be found without a server.
func (f *shareFlags) check() error {
	return errors.Join(f.parse(), checkUTF8("--display-name", f.displayName))
}

// reservation returns the reservation of a class for a request, or nil if it was not given.
func (f *shareFlags) reservation(s tenancy.Setting) *float64 {
	return f.ifGiven(s, f.policy.Reservation[s-tenancy.SettingReservationInteractive].Float())
}

func checkUTF8(field, text string) error {
	return cli.InvalidIf(!utf8.ValidString(text), field, "use UTF-8", "is not UTF-8")
}
