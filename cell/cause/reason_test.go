package cause

import (
	"strings"
	"testing"
)

// A cancellation frees no slot if the handler ignores it, and it never ends the worker.
func TestAdviceToCancelHungJobsMentionsARestart(t *testing.T) {
	for r := range end {
		for _, a := range []Account{
			{Cause: r},
			{Cause: r, Hangs: true},
			{Cause: r, Neighbour: "acme", NeighbourHangs: r == Neighbour},
		} {
			advice := strings.ToLower(a.Mitigation(""))
			cancels := strings.Contains(advice, "cancel") && strings.Contains(advice, " hang")
			if cancels != strings.Contains(advice, "may need a restart") {
				t.Errorf("%v: %s", r, advice)
			}
		}
	}
}

func TestProbationIsNotOfferedForRemoval(t *testing.T) {
	a := Account{Cause: Probation, Operation: "pdf"}
	advice := a.Mitigation("") + strings.Join(a.Commands("acme", "cell-a", ""), " ")
	if strings.Contains(advice, "resume") {
		t.Errorf("the advice is: %s", advice)
	}
}

// "tenant get" needs the admin scope, and shows only the tenant's own limit.
func TestAdviceShowsAnOrganizationsLimitToAnOperator(t *testing.T) {
	a := Account{Cause: OrganizationLimit}
	want := "fairlead tenant explain acme"
	if got := a.Commands("acme", "cell-a", "")[0]; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAdviceToStartAWorkerDoesNotSuggestPinningIt(t *testing.T) {
	a := Account{Cause: NoWorker}
	if got := a.Mitigation("a"); got != "Start a worker for the jobs that wait in a." {
		t.Error(got)
	}
}

func TestAPartyAfterTheHandlerIsSetApart(t *testing.T) {
	for want, sides := range map[string][]Party{
		"the tenant and the platform":        {Tenant, Platform},
		string(Handler) + ", and the tenant": {Handler, Tenant},
	} {
		if got := (Account{Sides: sides}).ResponsibleText(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
