package root

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/jobcmd"
)

// shortFormValue expands a short form, such as 100/day, before the flag parses its value.
type shortFormValue struct {
	pflag.Value

	expand func(string) (string, error)
}

func (v shortFormValue) Set(s string) error {
	s, err := v.expand(s)
	if err != nil {
		return err
	}
	return v.Value.Set(s)
}

// addShortForms makes the flags of tenant settings accept their short forms.
func addShortForms(cmd *cobra.Command) {
	switch noun, _, _ := strings.Cut(commandName(cmd), " "); noun {
	case "tenant", "organization", "plan":
	default:
		return
	}

	for name, expand := range map[string]func(string) (string, error){
		"request-rate": expandWholeRate, "critical-rate": expandWholeRate,
		"submit-cost-rate": expandRate, "quota": expandQuota, "reservation": expandReservation,
	} {
		if f := cmd.Flags().Lookup(name); f != nil {
			f.Value = shortFormValue{f.Value, expand}
		}
	}
}

// expandRate converts a rate such as 10/s or 600/m to an amount per second.
func expandRate(s string) (string, error) {
	amount, per, ok := strings.Cut(s, "/")
	if !ok {
		return s, nil
	}
	seconds, known := tenancy.ParseRatePeriod(per)
	micro, err := cell.ParseUnits(amount)
	if !known || err != nil {
		return "", cli.BadValue("the value is not a rate",
			"use a rate such as 10/s, 600/m or 3600/h; for a daily or monthly limit, use --quota")
	}
	// Round up, because 0 would remove the limit.
	return cell.FormatUnits(micro/seconds + min(micro%seconds, 1)), nil
}

// expandWholeRate is expandRate for a limit that is stored as a whole number per second.
func expandWholeRate(s string) (string, error) {
	rate, err := expandRate(s)
	if strings.Contains(s, "/") && strings.Contains(rate, ".") {
		return "", cli.BadValue(
			"the rate is "+rate+" per second, and must be a whole number per second",
			"round it to a multiple of 1/s, 60/m or 3600/h")
	}
	return rate, err
}

// expandQuota converts 100/day to jobs=100,per=day, and 1GiB/day to bytes=1GiB,per=day. More keys
// may follow after a comma.
func expandQuota(s string) (string, error) {
	first, _, _ := strings.Cut(s, ",")
	amount, per, ok := strings.Cut(first, "/")
	if !ok || strings.Contains(first, "=") {
		return s, nil
	}

	unit := "jobs"
	if strings.HasSuffix(amount, "B") {
		unit = "bytes"
	}

	switch per {
	case "h":
		per = "hour"
	case "d":
		per = "day"
	}
	return unit + "=" + amount + ",per=" + per + s[len(first):], nil
}

// expandReservation applies a bare number to the interactive class, which is the default class of a
// job. A bare 0 removes the reservations of both classes.
func expandReservation(s string) (string, error) {
	if s == "0" {
		return "interactive=0,batch=0", nil
	}
	if _, err := strconv.ParseFloat(s, 64); err == nil {
		s = "interactive=" + s
	}
	return s, nil
}

// expandPayloadFile replaces --payload @FILE with the contents of the file. No JSON document starts
// with @, so the form is unambiguous.
func (a *App) expandPayloadFile(cmd *cobra.Command) error {
	f := cmd.Flags().Lookup("payload")
	if f == nil || !strings.HasPrefix(f.Value.String(), "@") {
		return nil
	}
	text, err := jobcmd.ReadDocument(cmd.Context(), a.App, f.Value.String()[1:])
	if err != nil {
		return err
	}
	return f.Value.Set(text)
}
