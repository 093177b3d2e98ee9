package tenantcmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

const commonSettingFlags = "plan default weight reservation running-max submit-rate quota slo"

// The sections of the help for the settings of tenants and plans.
const (
	generalSection = "General flags"
	shareSection   = "Fair share flags"
	rateSection    = "Rate limit and quota flags"
	requestSection = "API request limit flags"
	storageSection = "Storage limit flags"
)

// orderSections fixes the order of the sections, which the table of settings interleaves.
func orderSections(cmd *cobra.Command) {
	titles := []string{generalSection, shareSection, rateSection, requestSection, storageSection}
	for _, title := range titles {
		cli.AddFlags(cmd, title, func() {})
	}
}

// settingSection derives a setting's section from its kind and name, so that a new term or text
// setting needs no change here.
func settingSection(s tenancy.Setting) string {
	_, isTerm := s.Term()
	switch first, _, _ := strings.Cut(s.String(), "_"); {
	case first == "request", first == "calls", first == "decoding":
		return requestSection
	case first == "backlog", first == "retention", isTerm && strings.HasSuffix(s.String(), "_max"):
		return storageSection
	case isTerm, s == tenancy.SettingQuotas, s == tenancy.SettingBudgets:
		return rateSection
	case s < tenancy.SettingQuotas:
		return shareSection
	default:
		return generalSection
	}
}

// settingHelp returns the placeholder of a setting's value and the description of its flag. A
// setting without a row here has the description that the API and manifests use.
func settingHelp(s tenancy.Setting) (placeholder, help string) {
	const noLimit, cellDefault = "; 0 or none for no limit", "; 0 or none uses the cell's default"
	flag, _ := settingFlag(s)
	if row, ok := map[string][2]string{
		"weight": {"number", "share of contended capacity, from 0.001 to 1000000, and 1 unless " +
			"set; with 0, jobs run only when no other tenant is waiting"},
		"reservation": {"class=slots", "guaranteed slots (cost units per second), such as " +
			"interactive=2,batch=1; a plain number is for the interactive class; 0 or none " +
			"removes both"},
		"compute-limit": {"slots", "maximum usage in both classes combined, in slots (cost " +
			"units per second)" + noLimit},
		"credit": {"credit", "burst credit, as " + creditExample + ": its size in cost units, " +
			"and its refill and spending rates in units per second; 0 or none removes it"},
		"running-max":       {"jobs", "maximum number of jobs running at once" + noLimit},
		"starts":            {"jobs/period", s.Help() + noLimit},
		"submit-rate":       {"rate", s.Help() + noLimit},
		"backlog-jobs-max":  {"number", s.Help() + cellDefault},
		"backlog-bytes-max": {"bytes", s.Help() + cellDefault},
		"slo": {"class=percent,time", "SLO for the start of jobs, such as batch=95%,1m or " +
			"batch=default; repeat for each class; none restores both defaults"},
		"quota": {"quota", "quota of jobs, cost, bytes or a resource that handlers report, per " +
			"hour, day or month, such as 100/day, jobs=100,per=day or tokens=100000,per=month; " +
			"optional keys are operation=export, zone=Europe/Berlin, warn=80%, overflow=sideline " +
			"and mode=observe; repeatable, and replaces all quotas; none removes them"},
	}[flag]; ok {
		return row[0], row[1]
	}

	const serverDefault = "; 0 or none uses the server's default"
	switch {
	case hasForm(s, tenancy.FormBytes):
		return "bytes", s.Help() + ", such as 512KiB" + serverDefault
	case hasForm(s, tenancy.FormCount):
		return "number", s.Help() + serverDefault
	default:
		return "value", s.Help()
	}
}

// hasForm reports whether s is a term of that form.
func hasForm(s tenancy.Setting, form tenancy.Form) bool {
	term, ok := s.Term()
	return ok && tenancy.AllTerms()[term-1].Form == form
}
