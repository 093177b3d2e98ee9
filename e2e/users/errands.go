package users

import (
	"slices"

	"github.com/fairlead/fairlead/e2e/ledger"
)

// HasErrand reports whether an errand checks the promise.
func HasErrand(promise string) bool {
	return slices.ContainsFunc(scripts(), func(s script) bool { return s.promise == promise })
}

// scripts returns every errand, with the promise that it checks.
func scripts() []script { return append(lastingScripts(), briefScripts()...) }

// lastingScripts returns the errands that wait for the upheaval.
func lastingScripts() []script {
	return []script{
		{"preserve", ledger.Unchanged, resident, preserveJobs},
		{"repeat", "idempotent", resident, repeatSubmissions},
		{"retain", "retained", resident, retainJobs},
		{"checkpoint", "resumed", resident, storeCheckpoints},
		{"sequence", "in-sequence", resident, sequenceJobs},
		{"exclude", "concurrency", resident, excludeJobs},
		{"unique", "unique", resident, replaceJobs},
		{"depend", "after", resident, dependOnJobs},
		{"batch", "batched", resident, fillBatch},
		{"catch-up", "scheduled", resident, catchUp},
		{"allow", "paced", resident, spendAllowances},
		{"cap", "concurrency", "", capRunningJobs},
		{"ration", "quota", "", rationJobs},
		{"pause", "paused", "", pauseJobs},

		{"amend", ledger.Unchanged, resident, amendCopy},
		{"divide", "moved", resident, useBothClasses},
		{"outlast", "finished", resident, outlastUpheaval},
		{"remind", "notified", resident, keepWebhooks},
		{"continue", ledger.Selective, resident, continueBulk},
		{"strand", "after", resident, retryStranded},
		{"backfill", "scheduled", resident, backfillSchedule},
		{"spend", "quota", "", spendRates},
		{"subscribe", ledger.Configured, resident, changePlans},
	}
}

// briefScripts returns the other errands.
func briefScripts() []script {
	return []script{
		{"describe", "intact", "", describeJobs},
		{"replicate", ledger.Durable, "", replicateWrites},
		{"evict", "retained", "", evictJobs},
		{"delay", "not-early", "", delayJobs},
		{"expire", "stopped", "", expireJobs},
		{"cancel", "cancelled", "", cancelJobs},
		{"list", "listed", "", listJobs},
		{"bulk", ledger.Selective, "", changeInBulk},

		{"fail", "attempts-limited", "", failJobs},
		{"postpone", "attempts-granted", "", postponeJobs},
		{"back-off", ledger.BackedOff, "", backOff},
		{"time-out", "timed-out", "", timeOut},
		{"clear", "attempts-limited", "", clearFailures},
		{"kill", "resumed", "", loseWorker},
		{"fence", "one-outcome", "", fenceWorker},
		{"drain", "attempts-granted", "", drainWorker},
		{"once", "at-most-once", "", runOnce},
		{"offer", ledger.Matched, "", offerOperations},

		{"prioritize", "prioritized", "", prioritizeJobs},
		{"break-batch", "batched", "", breakBatches},
		{"notify", "notified", "", deliverWebhooks},
		{"schedule", "scheduled", "", manageSchedule},
		{"overlap", "scheduled", "", overlapSchedules},
		{"plan", "scheduled", "", followPlanSchedule},

		{"pace", "paced", "", paceStarts},
		{"connect", "concurrency", "", holdConnections},
		{"meter", "metered", "", meterTokens},
		{"admit", "quota", "", limitSubmissions},
		{"share", "shared", "", shareSlots},
		{"reserve", "shared", "", reserveSlots},
		{"yield", "shared", "", yieldSlot},
		{"throttle", "outage-survived", "", surviveOutage},
		{"flood", "floor", "", surviveFlood},
		{"floor", "floor", "", keepFloor},
		{"scatter", "outage-survived", "", surviveTogether},
		{"turn", "prioritized", "", takeTurns},
		{"restrict", "quota", "", restrictTenants},
		{"apportion", "paced", "", shareBudget},

		{"scope", ledger.Private, "", limitKeys},
		{"snoop", ledger.Private, "", hideTenants},
		{"survey", ledger.Private, "", surveyProcedures},
		{"search", ledger.Selective, "", searchTenants},
		{"account", ledger.Accounted, "", accountForWork},
		{"offboard", ledger.Erased, "", eraseTenant},
		{"encrypt", ledger.Encrypted, "", encryptData},
		{"report", "reported", "", reportProblems},
	}
}
