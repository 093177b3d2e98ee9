package sdk

import (
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		run    func(*rig)
		sample bool
	}{
		"values":         {run: valuesSurvive, sample: true},
		"one bad job":    {run: badJobFailsAlone},
		"keys":           {run: idempotencyKeyDeduplicates},
		"past delay":     {run: negativeDelayRunsAtOnce},
		"tenants":        {run: tenantsAreIsolated},
		"many":           {run: manyJobsKeepTheirOrder},
		"retries":        {run: retriesMakeOneJob},
		"lost cancel":    {run: repeatedCancellationHasWon},
		"giving up":      {run: finalErrorStatesOutcome},
		"limits":         {run: ratesAreWaitedOutAndQuotasAreNot},
		"wrong key":      {run: wrongKeyIsFinal},
		"failures":       {run: failuresAreReported},
		"results":        {run: outcomesOfResultsAreTrue},
		"last throttle":  {run: throttledLastAttemptIsFinal},
		"forgiven":       {run: forgivenFailureIsNotFinal},
		"extension":      {run: blockedHandlerKeepsItsLease},
		"cancellation":   {run: cancellationReachesTheHandler},
		"drain":          {run: drainFinishesAndReleases},
		"drain time-out": {run: drainStopsHandlersInTheEnd},
		"drain killed":   {run: deathInADrainIsExcused},
		"blocked killed": {run: deathWhileBlockedIsNotExcused},
		"at most once":   {run: atMostOnceIsNotRepeated},
		"frozen poll":    {run: unstartedJobOutlivesItsWorker},
		"lost start":     {run: lostConfirmationIsRequestedAgain},
		"many starts":    {run: confirmedBacklogRunsOnce},
		"no start":       {run: unconfirmedJobIsReleased},
		"large results":  {run: largeResultsAreNotStored},
		"parent":         {run: keysNameTheirParent},
		"prefix":         {run: prefixIsOffered},
		"lost answers":   {run: lostResponsesCostNoAttempt},
		"server away":    {run: clientsSurviveAnOutage},
		"outage":         {run: retriesHideNoOutage},
		"outage of list": {run: retriesOfAListHideNoOutage},
		"lease end":      {run: handlerStopsAtLeaseEnd},
		"checkpoint":     {run: checkpointSurvivesACrash},
		"yield":          {run: iterationYields},
		"timely yield":   {run: iterationOutlastsItsTimeout},
		"faults":         {run: workerWorksOrIsReplaced},
		"stuck":          {run: stuckWorkerExits("hang")},
		"stuck returns":  {run: stuckHandlerIsReported},
		"stuck loop":     {run: stuckWorkerExits("block")},
		"deaf":           {run: ignoredCancellationFailsOnlyTheProbe("hang")},
		"deaf returns":   {run: ignoredCancellationHasNoOutcomeUntilItEnds},
		"deaf loop":      {run: ignoredCancellationFailsOnlyTheProbe("block")},
		"deaf beside":    {run: ignoredCancellationInterruptsNoOtherJob},
		"deaf traffic":   {run: slotBesideAnIgnoredCancellationWorks},
		"deaf lease":     {run: lostLeaseKeepsTheWorker},
		"deaf drain":     {run: drainWaitsForACancelledHandler},
		"not deaf":       {run: cancellationBehindABlockingJobIsNotStuck},
		"sequences":      {run: sequencesKeepTheirOrder},
		"limited order":  {run: rateLimitsKeepTheOrder},
		"broken order":   {run: rejectedJobStopsItsSequence},
		"hung logs":      {run: interruptedAttemptsHaveLogs},
		"features":       {run: featuresWork},
		"long job":       {run: jobBehindALongOneGoesBack},
		"blocking job":   {run: jobBehindABlockingOneGoesBack},
		"instant hang":   {run: instantBacklogThatHangsLeavesASlot},
		"tenant limit":   {run: otherTenantPassesAJobAtItsLimit},
		"budget":         {run: iterationKeepsToItsBudget("5 calls/s")},
		"tenant budget":  {run: iterationKeepsToItsBudget("5 calls/s per tenant")},
		"ample budget":   {run: iterationWithinItsBudgetDoesNotYield},
		"blocked loop":   {run: blockedWorkerHoldsNoOtherJobs},
		"crashed parent": {run: crashedParentSubmitsNothingTwice},
		"child scopes":   {run: childrenNeedScopes},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.sample {
				harness.NeedCluster(t)
			}
			t.Parallel()
			inEachLanguage(t, func(t *testing.T, language string) { c.run(newRig(t, language)) })
		})
	}
}
