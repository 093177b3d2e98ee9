package cluster

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/cause"
	"github.com/fairlead/fairlead/cell/census"
)

// reasonsLike lists, for the reason of one of the incidentDays, the others that reach the summary
// through the same code.
var reasonsLike = map[string]string{
	// A cell rejects a job, or a whole request.
	"BAD_FIELD": `KEY_TAKEN FEATURE_LEVEL DATA_KEY EARLIER_JOB_REJECTED BATCH_CLASS BATCH_CLOSED
		SEQUENCE_CLASS
		BATCH_CANCELLED BATCH_PARENT BATCH_OPEN`,
	"QUOTA": `SUBMIT_COST_RATE QUOTA_SHARE DEADLINE_UNREACHABLE BACKLOG_JOBS_MAX BACKLOG_BYTES_MAX
		KEYS_MAX KEY_RECORDS_MAX OPERATIONS_MAX SIDELINE_JOBS_MAX CALLBACKS_WAITING_MAX LANES_MAX`,
	"DISK_FREE_BYTES_MIN": `CELL_OVERLOADED`,

	// A gateway rejects a request after it has authorized it for a tenant, or before.
	"REQUEST_RATE": `BAD_REQUEST NOT_APPLIED CELL_UNREACHABLE UNPLACED TENANT_HELD MOVING
		CALLS_IN_FLIGHT_MAX REQUEST_BYTES_MAX REQUEST_MEMORY_MAX LIGHT_RATE DECODING_BYTES_MAX
		DECODING_TURNS_MAX REQUESTS_PER_KEY_MAX IN_FLIGHT_PER_CELL_MAX IN_FLIGHT_PER_TENANT_MAX
		PARKED_PER_CELL_MAX BUFFERED_BYTES_PER_CELL_MAX WAITING_REQUESTS_MAX WAITING_BYTES_MAX
		WAITING_REQUESTS_PER_TENANT_MAX WAITING_BYTES_PER_TENANT_MAX`,
	"TENANT_MISSING": `OTHER_TENANT CONNECTIONS_MAX CONNECTIONS_PER_IP_MAX`,
	"FIRST_USE_TENANTS_MAX": `NOT_FOUND FIRST_USE_TENANTS_PER_KEY_MAX FIRST_USE_RATE TENANTS_MAX
		TENANT_SEARCHES_MAX NO_TARGET RECOVERING NO_LEADER NO_LEADER_CONTACT`,
	"UNAUTHENTICATED": `BAD_KEYS_PER_ADDRESS_RATE`,

	// Only the census reports these delays.
	"concurrency_key": `own_volume own_limit start_rate limit organization_limit
		throttled`,
	"operation_paused": `paused unknown_operation probation slow_operation_limited`,

	// These are incidents as soon as one tenant is late. So is the rejection of the workers.
	"no_worker": `unknown unexplained neighbour too_few_workers fault stopping move budget_drained
		operation_hangs operation_floods SESSIONS_MAX TENANT_SESSIONS_MAX OFFER_SETS_MAX
		GATEWAY_WORKERS_MAX FLEET_POOLS_MAX`,
}

// reasonsExempt lists the reasons that neither reject a submission nor make a job late.
var reasonsExempt = map[string]string{
	"the submission is repeated, or may have succeeded": `CALLER_GONE OUTCOME_UNKNOWN MOVED BEHIND
		NOT_LEADER OTHER_LOG STREAM_CALLS_MAX`,
	"it rejects an application's or a worker's other calls": `NOT_ALLOWED ALREADY_EXISTS CHANGED
		COUNT_INCOMPLETE WRONG_STATE RETRY_CONDITION LEASE_STALE POLL_REPLACED
		BATCH_IN_USE BATCH_TAKEN BATCH_FINISHED BATCHES_MAX CHECKPOINT_RATE_MAX SCHEDULES_MAX
		BULKS_RUNNING_MAX`,
	"it rejects an operator's calls": `MEASURES_OFF HISTORY_UNREADABLE REPLAY_TIME KEYS_PER_TENANT_MAX
		ORGANIZATIONS_MAX PLANS_MAX BUDGETS_MAX KEYS_PLATFORM_MAX CELLS_MAX AGENTS_MAX JOIN_TOKENS_MAX
		MIGRATIONS_LIVE_MAX DELETIONS_LIVE_MAX STALE IN_USE LAST_ADMIN CELL_BEHIND RECORDS_NOT_COPIED
		CELL_PHASE CELL_DOWN CELL_ALIVE QUORUM_INTACT NO_SURVIVOR NO_STANDBY ONE_CELL
		NO_GROUP TENANT_MOVES MIGRATION_STATE PAST_NO_RETURN NOT_RESTORABLE STILL_WIPING
		NO_BACKUP_TARGET BACKUP_FAILED CORRUPT QUORUM SUCCESSOR NOT_CAUGHT_UP AGENT_ALIVE NO_AUTHORITY
		DEPLOYMENT_MISMATCH NOT_FORMED`,
	"it rejects an agent's calls": `FINISHED_CELL_BYTES_MAX JOINS_MAX WATCHERS_MAX JOIN_TOKEN_INVALID
		MOVE_STALE WRONG_MODE LANE_FILLED CURSOR_LOST NOT_TRACKED POLICY_STALE BAD_RECORDS`,
	"it is one job's turn, and never the cause of a delay": `own_queue turn class_slots held_back kept
		reservation`,
	"it lasts seconds, and an unavailable cell is reported as such": `failover`,
	"no SLO covers the job": `sidelined not_before backoff snoozed wake_up after sequence receiver
		running ended`,
}

func TestEveryReasonHasAnIncident(t *testing.T) {
	covered := map[string]bool{}
	for _, d := range incidentDays() {
		for reason := range strings.FieldsSeq(d.reason + " " + reasonsLike[d.reason]) {
			covered[reason] = true
			if !census.Counts(reason) {
				t.Errorf("the census ignores %s", reason)
			}
		}
	}
	for _, reasons := range reasonsExempt {
		for reason := range strings.FieldsSeq(reasons) {
			covered[reason] = true
		}
	}

	// Package reference checks this file against the source code.
	text, err := os.ReadFile("../reference/testdata/reasons.txt")
	noError(t, err)
	all := regexp.MustCompile(`(?m)^[A-Z_]+\b`).FindAllString(string(text), -1)
	for r := range cause.Reason(cause.Count) {
		if r.Measured() == r {
			all = append(all, r.String())
		}
	}

	for _, reason := range all {
		if !covered[reason] {
			t.Errorf("what if %s hits most tenants? Add it to incidentDays, reasonsLike or "+
				"reasonsExempt", reason)
		}
		delete(covered, reason)
	}
	for reason := range covered {
		t.Errorf("%s is no reason", reason)
	}
}
