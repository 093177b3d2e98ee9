package sched

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sharing"
)

func exempting(entries ...cell.Operation) func(*Config) {
	return func(c *Config) { c.Exempt = entries }
}

func TestExemptionCoversNamesAndPrefixes(t *testing.T) {
	for entry, limited := range map[cell.Operation]string{
		"sms": "[]", "sm*": "[]", "sms*": "[]", "*": "[]",
		"sm": "[sms]", "sms.*": "[sms]", "invoice": "[sms]",
	} {
		t.Run(string(entry), func(t *testing.T) {
			x := newShop(t, exempting("other", entry), nil)
			x.messageRuns = forever
			x.trade(60)
			x.expectLimited(limited)
		})
	}
}

func TestExemptBackfillIsNotLimited(t *testing.T) {
	x := newShop(t, exempting("reindex"), nil)
	x.backfill(10, 5*time.Second, nil)
	x.trade(60)
	x.expectLimited("[]")
}

func TestExemptOperationKeepsTenantsIsolated(t *testing.T) {
	x := newShop(t, exempting("*"), nil)
	x.submit(100, asInteractive(batchJob("acme", "sms")), forever)
	x.expectInvoicesOnTime(120)
}

func TestExemptOperationIgnoresOtherCells(t *testing.T) {
	x := newShop(t, exempting("sms"), nil)
	x.messageRuns = forever
	x.trade(2)

	x.limiter.importStalls([]sharing.Stall{{Operation: "sms", Hangs: true}})
	x.trade(60)
	x.expectLimited("[]")

	if e := x.offers.known("sms").stall.Evidence(x.now); e.Overdue > 0 {
		t.Errorf("other cells would be told %+v", e)
	}
}
