package cause

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
)

func TestProbationIsNotOfferedForRemoval(t *testing.T) {
	a := Account{Cause: Probation, Operation: "pdf"}
	advice := a.Mitigation("") + a.Command("acme", "cell-a", "")
	if strings.Contains(advice, "resume") {
		t.Errorf("the advice is: %s", advice)
	}
}

// "tenant get" needs the admin scope, and shows only the tenant's own limit.
func TestAdviceShowsAnOrganizationsLimitToAnOperator(t *testing.T) {
	a := Account{Cause: OrganizationLimit}
	want := "fairlead tenant explain acme"
	if got := a.Command("acme", "cell-a", ""); got != want {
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

func TestStoppedWorkersCountFirstButAreReportedAsAWaitForSlots(t *testing.T) {
	var g Ledger
	g.Advance(time.Second, &Evidence{longest: cell.WaitParts{WaitSlots: 70 * time.Second}}, 0)
	g.Charge(Of(OwnVolume), 50)
	g.Charge(Of(WorkersLost), 20)

	beyond := g.Beyond(70*time.Second, time.Minute).Text()
	if wait := g.Wait().Text(); wait != "own jobs 50 s, busy slots 20 s" || beyond != "busy slots 10 s" {
		t.Errorf("the wait went to %q, and the time beyond the target to %q", wait, beyond)
	}
}
