package console

import (
	"net/url"
	"slices"
	"strings"
)

// A filterForm is the form above a list of jobs or failures.
type filterForm struct {
	jobFilter
	AskTenant bool
	States    []link     // a menu, in which each URL is a value of the parameter state
	StateSets []link     // each selects several tabs at once
	Carried   url.Values // the parameters that have no field
	Clear     string
}

func (f jobFilter) form(v *visit) filterForm {
	form := filterForm{
		jobFilter: f, AskTenant: v.Tenant == "",
		Carried: jobFilter{Group: f.Group, ID: f.ID, Key: f.Key}.Values(),
	}
	if f != (jobFilter{Tenant: f.Tenant}) {
		form.Clear = href(strings.TrimPrefix(v.path, Prefix), "tenant", f.Tenant)
	}
	return form
}

// jobsForm keeps the state that the tabs above the form have chosen.
func (f jobFilter) jobsForm(v *visit) filterForm {
	form := f.form(v)
	if f.State != "" {
		form.Carried.Set("state", f.State)
	}

	for _, set := range stateSets() {
		f.State = set.URL
		form.StateSets = append(form.StateSets, link{set.Text, href("jobs", f.pairs()...)})
	}
	return form
}

// failuresForm has a menu of states, because its page has no tabs for them.
func (f jobFilter) failuresForm(v *visit) filterForm {
	form := f.form(v)
	form.States = append([]link{{"failed or retrying", ""}}, stateSets()...)
	for _, s := range jobStates() {
		form.States = append(form.States, link{s.Label, s.Name()})
	}

	if !slices.ContainsFunc(form.States, func(l link) bool { return l.URL == f.State }) {
		form.States = append(form.States, link{f.State, f.State})
	}
	return form
}

func stateSets() []link {
	return []link{{"unsuccessful", stateUnsuccessful}, {"unsuccessful or unfinished", stateFailing}}
}
