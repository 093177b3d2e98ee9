package users

import "github.com/fairlead/fairlead/e2e/ledger"

const eventLimited = "a submission reached a limit"

// Events returns the kinds of event that the seeds of a full run must produce between them. They
// are the keys of [ledger.History.Events].
func Events() []string {
	events := []string{eventLimited, string(purging)}
	for _, f := range []followUp{watch, peek, cancel, reconsider, retry, repeat, reuseKey, snoop} {
		events = append(events, string(f))
	}
	for _, m := range []mishap{fails, panics, givesUp, snoozes, rejected, hangs, sticks, crashes} {
		events = append(events, "a job "+string(m))
	}
	for _, m := range []mishap{fails, rejected, hangs} {
		events = append(events, "the provider "+string(m))
	}
	for _, e := range []ledger.Ending{
		ledger.Returned, ledger.Erred, ledger.Fatal, ledger.TimedOut, ledger.Throttled,
		ledger.Snoozed,
		ledger.Yielded, ledger.Interrupted, ledger.Killed,
	} {
		events = append(events, "a run "+string(e))
	}
	for _, a := range []action{
		killWorker, deploy, cutWorker, move, moveBack, moveAborted, evacuate, pause, reject, halt,
		offboard, rollOut,
	} {
		events = append(events, string(a))
	}
	for _, f := range []Fault{
		{Harm: Kill, Target: Leader},
		{Harm: Isolate, Target: Leader},
		{Harm: Suspend, Target: Leader},
		{Harm: Restart, Target: Leader},
		{Harm: Slow, Target: Leader},
		{Harm: Kill, Target: Follower},
		{Harm: Kill, Target: WholeCell},
		{Harm: Fill, Target: WholeCell},
		{Harm: Kill, Target: Gateway},
		{Harm: Kill, Target: Control},
	} {
		events = append(events, f.String())
	}
	return events
}
