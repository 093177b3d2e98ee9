package sched

import (
	"fmt"
	"testing"

	"github.com/fairlead/fairlead/cell"
)

func TestPrefixOffersEarlierAndLaterOperations(t *testing.T) {
	d := newRig(t, nil)
	d.add(Item{Lane: laneOf("p"), Operation: "mail.early"})
	d.add(Item{Lane: laneOf("p"), Operation: "mailbox"})
	if !d.Sharing().Wants([]cell.Operation{"mail.*"}) || d.Sharing().Wants([]cell.Operation{"x*"}) {
		t.Error("Wants ignores prefixes")
	}

	offer := d.open("mail.*", "mail.named")
	d.add(Item{Lane: laneOf("p"), Operation: "mail.late"})
	d.add(Item{Lane: laneOf("p"), Operation: "mail.named"})

	if got := d.grantUpTo(offer, 9); got != "p1 p3 p4" {
		t.Errorf("granted %q", got)
	}
	if got := d.Query().OfferSets("mail.unknown"); got != 1<<offer {
		t.Errorf("an operation without jobs is in the sets %b", got)
	}
	if name, _ := d.Query().Unoffered(laneOf("p")); name != "mailbox" {
		t.Errorf("%q is unoffered", name)
	}
	d.check()
}

func TestEvictedSetLosesItsPrefix(t *testing.T) {
	d := newRig(t, nil)
	old := d.open("mail.*")
	d.add(Item{Lane: laneOf("p"), Operation: "mail.early"})
	d.Leave(old)
	for n := range OffersMax - 2 {
		d.open(cell.Operation(fmt.Sprint("other", n)))
	}

	offer := d.open("sms.*")
	d.add(Item{Lane: laneOf("p"), Operation: "mail.late"})
	d.add(Item{Lane: laneOf("p"), Operation: "sms.send"})
	d.awaitOpening()

	if got := d.grantUpTo(offer, 9); offer != old || got != "p3" {
		t.Errorf("set %d, which replaces %d, granted %q", offer, old, got)
	}
	d.check()
}

func TestOperationsOfAPrefixDoNotAccumulate(t *testing.T) {
	d := newRig(t, nil, "mail.*", "mail.named")
	running := d.add(Item{Lane: laneOf("p"), Operation: "mail.running"})
	d.grantUpTo(d.offer, 1)
	d.add(Item{Lane: laneOf("p"), Operation: "mail.waiting"})

	for n := range 2 * operationsKept {
		d.Remove(d.add(Item{Lane: laneOf("q"), Operation: cell.Operation(fmt.Sprint("mail.", n))}))
	}

	known, inSet := len(d.offers.operations), len(d.offers.sets[d.offer].operations)
	if known > operationsKept || inSet != known || d.offers.operations["mail.named"] == nil {
		t.Errorf("%d operations are known, and %d are in the set", known, inSet)
	}
	d.check()
	d.Drop(running)
	if got := d.grantUpTo(d.offer, 9); got != "p2" {
		t.Errorf("granted %q", got)
	}
	d.check()
}

func TestExclusionLeavesJobsToOtherSets(t *testing.T) {
	d := newRig(t, nil)
	d.add(Item{Lane: laneOf("p"), Operation: "mail.early"})
	partial := d.open("!mail.early", "!mail.late", "mail.*")
	whole := d.open("mail.*")
	d.add(Item{Lane: laneOf("p"), Operation: "mail.late"})
	d.add(Item{Lane: laneOf("p"), Operation: "mail.later"})

	if got := d.grantUpTo(partial, 9); got != "p3" {
		t.Errorf("the set with exclusions got %q", got)
	}
	if got := d.grantUpTo(whole, 9); got != "p1 p2" {
		t.Errorf("the other set got %q", got)
	}
	d.check()
}
