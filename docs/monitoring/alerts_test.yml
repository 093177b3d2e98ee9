# Run with: promtool test rules alerts_test.yml
#
# Each test is healthy, or just short of the alert, for 30 minutes, and then goes wrong.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: fairlead_objective_tenants_broken{cell="a",class="batch",cause="budget_drained"}
        values: 9x90
      - series: fairlead_objective_tenants_broken{cell="a",class="interactive",cause="budget_drained"}
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadObjectiveBroken, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadObjectiveBroken
        eval_time: 32m
        exp_alerts:
          - exp_labels: {cell: a, class: interactive, severity: critical}
            exp_annotations:
              summary: Tenants of a miss their interactive SLO
              runbook: docs/operate/troubleshooting.md#slo-breached

  - interval: 1m
    input_series:
      - series: fairlead_objective_tenants_broken{cell="a",class="batch",cause="unknown"}
        values: 0x29 1x60
      - series: fairlead_measures_start_timestamp_seconds{cell="a"}
        values: 0x29 1790x60
    alert_rule_test:
      - {alertname: FairleadObjectiveBroken, eval_time: 31m, exp_alerts: []}
      - alertname: FairleadObjectiveBroken
        eval_time: 32m
        exp_alerts:
          - exp_labels: {cell: a, class: batch, severity: critical}
            exp_annotations:
              summary: Tenants of a miss their batch SLO
              runbook: docs/operate/troubleshooting.md#slo-breached

  - interval: 1m
    input_series:
      - series: fairlead_objective_tenants_broken{cell="a",class="batch",cause="own_volume"}
        values: 3x29 3x60
      - series: fairlead_objective_tenants_broken{cell="a",class="batch",cause="own_limit"}
        values: 2x29 2x60
      - series: fairlead_objective_tenants_broken{cell="a",class="batch",cause="unknown_operation"}
        values: 1x29 1x60
      - series: fairlead_objective_tenants_broken{cell="a",class="batch",cause="neighbour"}
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadObjectiveBroken, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadObjectiveBroken
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, class: batch, severity: critical}
            exp_annotations:
              summary: Tenants of a miss their batch SLO
              runbook: docs/operate/troubleshooting.md#slo-breached

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="no_worker",severity="warning",name="op"}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadOperationUnknown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadOperationUnknown
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, operation: op, severity: warning}
            exp_annotations:
              summary: No worker in a offers op
              runbook: docs/operate/troubleshooting.md#jobs-wait

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="failing_jobs",severity="warning",name="op"}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadJobsFailing, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadJobsFailing
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, operation: op, severity: warning}
            exp_annotations:
              summary: Attempts of op are failing in a
              runbook: docs/operate/troubleshooting.md#jobs-fail

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="failing_jobs",severity="warning",name="op"}
        values: 3x29 stale
      - series: fairlead_health_problem{cell="a",kind="failing_jobs",severity="critical",name="op"}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadOperationDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadOperationDown
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, operation: op, severity: critical}
            exp_annotations:
              summary: Most attempts of op are failing in a
              runbook: docs/operate/troubleshooting.md#jobs-fail

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="stalled_schedules",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadSchedulesStalled, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadSchedulesStalled
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Schedules in a submit no jobs
              runbook: docs/operate/troubleshooting.md#schedule-stalled

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="failing_webhooks",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadWebhooksFailing, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadWebhooksFailing
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Webhooks of a cannot be delivered
              runbook: docs/operate/troubleshooting.md#webhooks-fail

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="stalled_batches",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadBatchesStalled, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadBatchesStalled
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Job batches in a were never closed
              runbook: docs/operate/troubleshooting.md#job-batch-stalled

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="deadlocks",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadSequencesDeadlocked, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadSequencesDeadlocked
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Sequences in a are deadlocked
              runbook: docs/operate/troubleshooting.md#sequence-deadlocked

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="stalled_sequences",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadSequencesStalled, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadSequencesStalled
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Sequences in a are stalled
              runbook: docs/operate/troubleshooting.md#sequence-stalled

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="damaged_payloads",severity="warning",name=""}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadPayloadsDamaged, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadPayloadsDamaged
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Payloads in a were damaged on disk
              runbook: docs/operate/troubleshooting.md#damaged-payload

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="stalled_tenants",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadTenantsStalled, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadTenantsStalled
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Tenants in a are stalled
              runbook: docs/operate/troubleshooting.md#tenant-stalled

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="faulty_worker",severity="critical",name="host-3"}
        values: _x30 1x10
    alert_rule_test:
      - {alertname: FairleadWorkerFaulty, eval_time: 31m, exp_alerts: []}
      - alertname: FairleadWorkerFaulty
        eval_time: 35m
        exp_alerts:
          - exp_labels: {cell: a, name: host-3, severity: warning}
            exp_annotations:
              summary: Worker host-3 fails or is slow, unlike the others in a
              runbook: docs/operate/troubleshooting.md#worker-faulty

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="operation_hangs",severity="warning",name="sms.send"}
        values: _x30 3x60
      - series: fairlead_health_problem{cell="a",kind="operation_floods",severity="warning",name="reindex"}
        values: _x30 900x90
    alert_rule_test:
      - {alertname: FairleadOperationHangs, eval_time: 32m, exp_alerts: []}
      - alertname: FairleadOperationHangs
        eval_time: 40m
        exp_alerts:
          - exp_labels: {cell: a, name: sms.send, severity: warning}
            exp_annotations:
              summary: sms.send is slow or hangs, and is limited in a
              runbook: docs/operate/troubleshooting.md#operation-limited
      - {alertname: FairleadOperationFloods, eval_time: 80m, exp_alerts: []}
      - alertname: FairleadOperationFloods
        eval_time: 100m
        exp_alerts:
          - exp_labels: {cell: a, name: reindex, severity: warning}
            exp_annotations:
              summary: reindex has a backlog and is limited in a
              runbook: docs/operate/troubleshooting.md#operation-limited

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="evicted_failures",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadFailedJobsEvicted, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadFailedJobsEvicted
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Failed jobs in a were evicted early
              runbook: docs/operate/troubleshooting.md#capacity-low

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="key_capacity",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadKeysNearLimit, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadKeysNearLimit
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Idempotency keys in a are approaching their limit
              runbook: docs/operate/troubleshooting.md#capacity-low

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="throttled",severity="warning",name="sms"}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadJobsThrottled, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadJobsThrottled
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, name: sms, severity: warning}
            exp_annotations:
              summary: The budget or operation sms is throttled in a
              runbook: docs/operate/troubleshooting.md#jobs-throttled

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="exhausted_budget",severity="warning",name="sms"}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadBudgetExhausted, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadBudgetExhausted
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, budget: sms, severity: warning}
            exp_annotations:
              summary: Jobs in a miss their SLO waiting for the budget sms
              runbook: docs/operate/troubleshooting.md#budget-exhausted

  # One burst of rejections counts for 75 seconds.
  - interval: 1m
    input_series:
      - series: fairlead_health_tenants_affected{cell="a",state="rejected",own_limit="false"}
        values: 0x29 1 1 0
      - series: fairlead_health_tenants_active{cell="a"}
        values: 0x29 1 1 0
    alert_rule_test:
      - {alertname: FairleadMostTenantsAffected, eval_time: 31m, exp_alerts: []}

  # Cell b reports no count of its tenants for the first half hour.
  - interval: 1m
    input_series:
      - series: fairlead_health_tenants_affected{cell="a",state="late",own_limit="true"}
        values: 2x60
      - series: fairlead_health_tenants_active{cell="a"}
        values: 2x60
      - series: fairlead_health_tenants_active{cell="b"}
        values: _x30 1x30
      - series: fairlead_health_problems{cell="b"}
        values: '0x60'
      - series: fairlead_health_problems{cell=""}
        values: '0x60'
    alert_rule_test:
      - {alertname: FairleadMostTenantsAffected, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadMostTenantsAffected
        eval_time: 32m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Most active tenants are late or cannot submit
              runbook: docs/operate/troubleshooting.md#most-tenants-affected

  # A lone flood, then a majority in only one cell, then in the cluster.
  - interval: 1m
    input_series:
      - series: fairlead_health_tenants_affected{cell="a",state="late",own_limit="true"}
        values: 1x14 2x14 3x60
      - series: fairlead_health_tenants_active{cell="a"}
        values: 1x14 3x75
      - series: fairlead_health_tenants_active{cell="b"}
        values: 0x14 2x75
    alert_rule_test:
      - {alertname: FairleadMostTenantsAffected, eval_time: 14m, exp_alerts: []}
      - {alertname: FairleadMostTenantsAffected, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadMostTenantsAffected
        eval_time: 32m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Most active tenants are late or cannot submit
              runbook: docs/operate/troubleshooting.md#most-tenants-affected

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="a",kind="rejections",severity="warning",name="acme"}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadRejectionsConcentrated, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadRejectionsConcentrated
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, tenant: acme, severity: warning}
            exp_annotations:
              summary: acme has most of the rejections in a
              runbook: docs/operate/troubleshooting.md#tenant-at-its-limit

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="",kind="stuck_outbox",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadOutboxStuck, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadOutboxStuck
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The outbox relay that fairlead status names cannot read or submit its rows
              runbook: docs/operate/troubleshooting.md#outbox-stuck

  - interval: 1m
    input_series:
      - series: fairlead_slots_wanted{cell="a",class="batch"}
        values: 5x29 8x60
      - series: fairlead_slots_wanted{cell="a",class="interactive"}
        values: 6x29 6x60
      - series: fairlead_slots{cell="a"}
        values: 10x29 10x60
      # Cell b counts few slots as its own, but it can use the idle ones of the whole fleet.
      - series: fairlead_slots_wanted{cell="b",class="batch"}
        values: 8x90
      - series: fairlead_slots{cell="b"}
        values: 2x90
      - series: fairlead_slots_available{cell="b"}
        values: 30x90
    alert_rule_test:
      - {alertname: FairleadWorkersShort, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadWorkersShort
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: a has too few slots to meet its SLOs
              runbook: docs/operate/troubleshooting.md#too-few-workers

  - interval: 1m
    input_series:
      - series: fairlead_outcomes_total{cell="a",outcome="lost"}
        values: 0+1x29 30+10x60
      - series: fairlead_outcomes_total{cell="a",outcome="succeeded"}
        values: 0+99x29 2970+90x60
    alert_rule_test:
      - {alertname: FairleadAttemptsLost, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadAttemptsLost
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: warning}
            exp_annotations:
              summary: Workers of a keep losing attempts
              runbook: docs/operate/troubleshooting.md#worker-broken

  - interval: 1m
    input_series:
      - series: fairlead_control_recovering
        values: 0x29 1x30 0x30
      - series: fairlead_control_tenants_held
        values: 0x59 2x30
    alert_rule_test:
      - {alertname: FairleadRecoveryUnfinished, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadRecoveryUnfinished
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A restore of the control plane waits for a cell or for a decision
              runbook: docs/operate/troubleshooting.md#recovery-unfinished

  - interval: 1m
    input_series:
      - series: fairlead_control_tenants_unplaced
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadTenantsUnplaced, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadTenantsUnplaced
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Tenants have no cell
              runbook: docs/operate/troubleshooting.md#tenant-unplaced

  - interval: 1m
    input_series:
      - series: fairlead_whales{state="dedicated"}
        values: 1x90
      - series: fairlead_whales{state="no_cell"}
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadWhaleWithoutCell, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadWhaleWithoutCell
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A whale has no dedicated cell to go to
              runbook: docs/operate/troubleshooting.md#tenant-too-large

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="",kind="rejected_keys",severity="warning",name="key_1"}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadAPIKeyRejected, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadAPIKeyRejected
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning, name: key_1}
            exp_annotations:
              summary: Calls with the API key key_1 are rejected
              runbook: docs/operate/troubleshooting.md#api-key-rejected

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="",kind="rejected_keys",severity="critical",name="key_1"}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadClientsLockedOut, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadClientsLockedOut
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: critical, name: key_1}
            exp_annotations:
              summary: Rejected API keys (key_1) stop submissions or workers
              runbook: docs/operate/troubleshooting.md#api-key-rejected

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="",kind="expiring_keys",severity="warning",name="key_1"}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadAPIKeyExpiring, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadAPIKeyExpiring
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning, name: key_1}
            exp_annotations:
              summary: The API key key_1 has less than 14 days left
              runbook: docs/operate/troubleshooting.md#api-key-expiring

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="",kind="expired_certificates",severity="critical",name=""}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadCertificateExpired, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadCertificateExpired
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: An expired certificate is in use
              runbook: docs/operate/troubleshooting.md#certificate-expired

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="",kind="held_migrations",severity="warning",name=""}
        values: _x30 3x60
    alert_rule_test:
      - {alertname: FairleadMigrationHeld, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadMigrationHeld
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Migrations are held
              runbook: docs/operate/troubleshooting.md#migration-held

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{cell="",kind="on_hold",severity="critical",name=""}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadOnHold, eval_time: 40m, exp_alerts: []}
      - alertname: FairleadOnHold
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Tenants or backups are on hold
              runbook: docs/operate/troubleshooting.md#work-on-hold

  - interval: 1m
    input_series:
      - series: fairlead_control_cell_tenants{cell="a"}
        values: 5x29 5x60
      - series: fairlead_control_cell_tenants{cell="new"}
        values: 0x29 0x60
      - series: fairlead_raft_leader{cell="a",log="cell"}
        values: 1x29 stale
    alert_rule_test:
      - {alertname: FairleadCellDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadCellDown
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: critical}
            exp_annotations:
              summary: a has no leader
              runbook: docs/operate/troubleshooting.md#cell-down

  - interval: 1m
    input_series:
      - series: fairlead_raft_voters{cell="a",log="cell"}
        values: 3x90
      - series: fairlead_raft_leader{cell="a",log="cell"}
        values: 1x90
      - series: fairlead_raft_serving{cell="a",log="cell"}
        values: 1x29 0x60
    alert_rule_test:
      - {alertname: FairleadCellDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadCellDown
        eval_time: 59m
        exp_alerts:
          - exp_labels: {cell: a, severity: critical}
            exp_annotations:
              summary: a has no leader
              runbook: docs/operate/troubleshooting.md#cell-down

  - interval: 1m
    input_series:
      - series: fairlead_gateway_cut_off{instance="x"}
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadGatewayCutOff, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadGatewayCutOff
        eval_time: 59m
        exp_alerts:
          - exp_labels: {instance: x, severity: critical}
            exp_annotations:
              summary: x reaches no leader
              runbook: docs/operate/troubleshooting.md#gateway-cut-off

  - interval: 1m
    input_series:
      - series: fairlead_raft_hash_mismatches_total{cell="a",log="cell"}
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadReplicaDiverged, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadReplicaDiverged
        eval_time: 59m
        exp_alerts:
          - exp_labels: {cell: a, log: cell, severity: critical}
            exp_annotations:
              summary: Replicas of a have applied different entries
              runbook: docs/operate/troubleshooting.md#replica-diverged

  - interval: 1m
    input_series:
      - series: fairlead_raft_leader{log="control"}
        values: 1x29 0x60
      - series: fairlead_raft_leader{cell="a",log="cell"}
        values: 1x29 1x60
    alert_rule_test:
      - {alertname: FairleadControlDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadControlDown
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The control plane has no leader
              runbook: docs/operate/troubleshooting.md#control-plane-down

  - interval: 1m
    input_series:
      - series: fairlead_routes_age_seconds{instance="x"}
        values: 60x29 1000x60
      - series: fairlead_routes_age_limit_seconds{instance="x"}
        values: 3600x29 3600x60
    alert_rule_test:
      - {alertname: FairleadRoutesStale, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadRoutesStale
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: critical}
            exp_annotations:
              summary: x is cut off from the control plane and will reject every API key
              runbook: docs/operate/troubleshooting.md#control-plane-down

  - interval: 1m
    input_series:
      - series: fairlead_control_voters_missing
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadVotersMissing, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadVotersMissing
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Self-healing has not replaced a lost replica
              runbook: docs/operate/troubleshooting.md#agent-down

  - interval: 1m
    input_series:
      - series: fairlead_raft_voters_reachable
        values: 3x29 2x60
      - series: fairlead_raft_voters
        values: 3x29 3x60
    alert_rule_test:
      - {alertname: FairleadReplicaMissing, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadReplicaMissing
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A replica of control does not respond to its leader
              runbook: docs/operate/troubleshooting.md#agent-down

  - interval: 1m
    input_series:
      - series: fairlead_raft_term{cell="a",log="cell"}
        values: 1x20 2 3 4x6 5+1x60
    alert_rule_test:
      - {alertname: FairleadLeaderUnstable, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadLeaderUnstable
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, log: cell, severity: warning}
            exp_annotations:
              summary: a keeps electing leaders
              runbook: docs/operate/troubleshooting.md#leader-changes-often

  - interval: 1m
    input_series:
      - series: fairlead_room_jobs{cell="a"}
        values: 80x29 80x60
      - series: fairlead_room_jobs_limit{cell="a"}
        values: 100x29 100x60
      - series: fairlead_room_bytes{cell="a"}
        values: 80x29 95x60
      - series: fairlead_room_limit_bytes{cell="a"}
        values: 100x29 100x60
    alert_rule_test:
      - {alertname: FairleadCellNearlyFull, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadCellNearlyFull
        eval_time: 89m
        exp_alerts:
          - exp_labels: {cell: a, severity: critical}
            exp_annotations:
              summary: a is running out of capacity for jobs
              runbook: docs/operate/troubleshooting.md#cell-overloaded

  - interval: 1m
    input_series:
      - series: fairlead_door_refusals_total{reason="CELL_OVERLOADED",instance="x"}
        values: 0+1x29 30+60x60
      - series: fairlead_door_refusals_total{reason="UNAUTHENTICATED",instance="x"}
        values: 0+600x29 18000+600x60
    alert_rule_test:
      - {alertname: FairleadRequestsShed, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadRequestsShed
        eval_time: 89m
        exp_alerts:
          - exp_labels: {reason: CELL_OVERLOADED, instance: x, severity: warning}
            exp_annotations:
              summary: x sheds requests for an overloaded cell
              runbook: docs/operate/troubleshooting.md#cell-overloaded

  - interval: 1m
    input_series:
      - series: fairlead_door_refusals_total{reason="NOT_APPLIED",instance="x"}
        values: 0x20 9x8 9+5x60
    alert_rule_test:
      - {alertname: FairleadRequestsUndelivered, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadRequestsUndelivered
        eval_time: 89m
        exp_alerts:
          - exp_labels: {reason: NOT_APPLIED, instance: x, severity: warning}
            exp_annotations:
              summary: x cannot deliver requests to a leader
              runbook: docs/operate/troubleshooting.md#cell-down

  - interval: 1m
    input_series:
      - series: up{job="fairlead",instance="x"}
        values: 1x29 0x60
      - series: up{job="other",instance="x"}
        values: 0x29 0x60
    alert_rule_test:
      - {alertname: FairleadAgentDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadAgentDown
        eval_time: 89m
        exp_alerts:
          - exp_labels: {job: fairlead, instance: x, severity: warning}
            exp_annotations:
              summary: x does not respond to scrapes
              runbook: docs/operate/troubleshooting.md#agent-down

  - interval: 1m
    input_series:
      - series: fairlead_disk_free_bytes{instance="x"}
        values: 200x29 100x60
      - series: fairlead_disk_free_min_bytes{instance="x"}
        values: 128x29 128x60
    alert_rule_test:
      - {alertname: FairleadDiskFull, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadDiskFull
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: critical}
            exp_annotations:
              summary: The disk of x is full
              runbook: docs/operate/troubleshooting.md#disk-full

  - interval: 1m
    input_series:
      - series: fairlead_disk_free_bytes{instance="x"}
        values: 1000x29 1000-15x60
    alert_rule_test:
      - {alertname: FairleadDiskFilling, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadDiskFilling
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: The disk of x will be full within four hours
              runbook: docs/operate/troubleshooting.md#disk-full

  - interval: 1m
    input_series:
      - series: fairlead_raft_last_write_seconds{instance="x"}
        values: 0.5x29 0.2+0.01x60
    alert_rule_test:
      - {alertname: FairleadDiskSlow, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadDiskSlow
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: Writes to the log of x take over 100 ms
              runbook: docs/operate/troubleshooting.md#calls-slow

  - interval: 1m
    input_series:
      - series: fairlead_health_problem{instance="x",kind="stalled_writes",severity="critical"}
        values: _x30 1x2 stale
      - series: fairlead_health_problem{instance="x",kind="stalled_deletions",severity="warning"}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadDiskStalled, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadDiskStalled
        eval_time: 31m
        exp_alerts:
          - exp_labels: {instance: x, severity: critical}
            exp_annotations:
              summary: Writes to the log of x are stalled
              runbook: docs/operate/troubleshooting.md#disk-stalled
      - {alertname: FairleadDeletionStalled, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadDeletionStalled
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The data of a deleted tenant is still on disk
              runbook: docs/operate/troubleshooting.md#deletion-stalled

  - interval: 1m
    input_series:
      - series: fairlead_raft_snapshot_failures_total{instance="x"}
        values: 0+0x29 0+1x60
    alert_rule_test:
      - {alertname: FairleadSnapshotsFailing, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadSnapshotsFailing
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: x cannot write snapshots, so its log grows
              runbook: docs/operate/troubleshooting.md#disk-full

  - interval: 1m
    input_series:
      - series: fairlead_backup_age_seconds{instance="x"}
        values: 0+60x90
      - series: fairlead_backup_interval_seconds{instance="x"}
        values: 900x90
      - series: fairlead_health_problem{cell="",kind="stale_backup",severity="warning",name=""}
        values: _x46 1x60
    alert_rule_test:
      - {alertname: FairleadBackupStale, eval_time: 45m, exp_alerts: []}
      - alertname: FairleadBackupStale
        eval_time: 60m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: The newest complete backup is 1h 0m 0s old
              runbook: docs/operate/troubleshooting.md#backup-stale

  - interval: 1m
    input_series:
      - series: fairlead_backup_age_seconds{instance="x"}
        values: 0+60x30
      - series: fairlead_health_problem{kind="stale_backup",severity="warning",name="revocations"}
        values: _x10 1x20
    alert_rule_test:
      - {alertname: FairleadRevocationsUnrecorded, eval_time: 12m, exp_alerts: []}
      - {alertname: FairleadBackupStale, eval_time: 20m, exp_alerts: []}
      - alertname: FairleadRevocationsUnrecorded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The backup target may lack recent revocations and deletions
              runbook: docs/operate/troubleshooting.md#revocations-unrecorded

  - interval: 1m
    input_series:
      - series: fairlead_cost_copies_bytes{instance="x"}
        values: 79x29 80x60
      - series: fairlead_cost_copies_limit_bytes{instance="x"}
        values: 100x90
    alert_rule_test:
      - {alertname: FairleadCostCopiesFull, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadCostCopiesFull
        eval_time: 60m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: x may not keep all cost records
              runbook: docs/operate/troubleshooting.md#cost-copies-full

  - interval: 1m
    input_series:
      - series: fairlead_raft_installs_without_progress{instance="x"}
        values: 2x29 3x60
    alert_rule_test:
      - {alertname: FairleadReplicaStuck, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadReplicaStuck
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: x installs snapshots and applies no entries
              runbook: docs/operate/troubleshooting.md#replica-stuck

  - interval: 1m
    input_series:
      - series: fairlead_clock_wrong{instance="x"}
        values: 0x29 1x60
    alert_rule_test:
      - {alertname: FairleadClockWrong, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadClockWrong
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: The clock of x is wrong
              runbook: docs/operate/troubleshooting.md#clock-wrong

  - interval: 1m
    input_series:
      - series: fairlead_certificate_expiry_timestamp_seconds{instance="x"}
        values: 1211400x90
    alert_rule_test:
      - {alertname: FairleadCertificateExpiring, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadCertificateExpiring
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: The certificate of x has less than 14 days left
              runbook: docs/operate/troubleshooting.md#certificate-expired

  - interval: 1m
    input_series:
      - series: fairlead_outbox_oldest_pending_seconds{instance="x"}
        values: 1x30 400x60
    alert_rule_test:
      - {alertname: FairleadOutboxStuck, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadOutboxStuck
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: The outbox relay x cannot read or submit its rows
              runbook: docs/operate/troubleshooting.md#outbox-stuck

  - interval: 1m
    input_series:
      - series: fairlead_outbox_rows{instance="x",state="failed"}
        values: 0x30 1x60
    alert_rule_test:
      - {alertname: FairleadOutboxRowsGivenUp, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadOutboxRowsGivenUp
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: The outbox of x has rows that will not be retried
              runbook: docs/operate/troubleshooting.md#outbox-stuck

  - interval: 1m
    input_series:
      - series: fairlead_logged_errors_total{instance="x"}
        values: 4x79 5x10
    alert_rule_test:
      - {alertname: FairleadErrorsLogged, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadErrorsLogged
        eval_time: 89m
        exp_alerts:
          - exp_labels: {instance: x, severity: warning}
            exp_annotations:
              summary: x has logged errors
              runbook: docs/operate/troubleshooting.md#errors-in-the-log

  - interval: 1m
    input_series:
      - series: fairlead_build_info{role="gateway",instance="a"}
        values: 1x9 stale
      - series: fairlead_build_info{role="gateway",instance="b"}
        values: 1x29 stale
    alert_rule_test:
      - {alertname: FairleadGatewaysDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadGatewaysDown
        eval_time: 32m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Every gateway is down
              runbook: docs/operate/troubleshooting.md#gateways-down

  # Every agent of one cluster vanishes, beside a healthy cluster.
  - interval: 1m
    input_series:
      - series: fairlead_raft_leader{log="control",namespace="prod"}
        values: 1x29 stale
      - series: fairlead_raft_leader{log="control",namespace="staging"}
        values: 1x90
    alert_rule_test:
      - {alertname: FairleadControlDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadControlDown
        eval_time: 89m
        exp_alerts:
          - exp_labels: {namespace: prod, severity: critical}
            exp_annotations:
              summary: The control plane has no leader
              runbook: docs/operate/troubleshooting.md#control-plane-down

  # Every agent of the only cluster vanishes.
  - interval: 1m
    input_series:
      - series: fairlead_raft_leader{log="control"}
        values: 1x29 stale
    alert_rule_test:
      - {alertname: FairleadControlDown, eval_time: 29m, exp_alerts: []}
      - alertname: FairleadControlDown
        eval_time: 89m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The control plane has no leader
              runbook: docs/operate/troubleshooting.md#control-plane-down

  # A healthy cluster gains the label.
  - interval: 1m
    input_series:
      - series: fairlead_raft_leader{log="control"}
        values: 1x29 stale
      - series: fairlead_build_info{role="gateway"}
        values: 1x29 stale
      - series: fairlead_raft_leader{log="control",namespace="prod"}
        values: _x30 1x60
      - series: fairlead_build_info{role="gateway",namespace="prod"}
        values: _x30 1x60
    alert_rule_test:
      - {alertname: FairleadControlDown, eval_time: 40m, exp_alerts: []}
      - {alertname: FairleadGatewaysDown, eval_time: 40m, exp_alerts: []}
