# Prometheus alerts for Fairlead, scraped as the job "fairlead". The target label "namespace" tells
# clusters apart, and every alert carries it. A single cluster does not need the label.
# critical: tenants are affected now or soon will be. warning: it can wait for working hours.
# fairlead_health_problem is the health summary that fairlead status shows.
groups:
  - name: fairlead-tenants
    rules:
      # Counts tenants, not jobs: a small tenant does not move any percentile of the cell.
      # The metric covers five minutes already. A tenant that delays itself causes no page.
      # A new leader gets a minute to find the cause of a backlog that it inherited.
      # A budget that paces batch jobs raises only FairleadBudgetExhausted.
      # The health summary shows the same late jobs, but a brief incident can end between scrapes.
      - alert: FairleadObjectiveBroken
        expr: |
          sum by (namespace, cell, class) (
            fairlead_objective_tenants_broken{cause!~"own_volume|own_limit|unknown_operation|budget"}
              unless fairlead_objective_tenants_broken{class="batch",cause="budget_drained"}
              unless (
                fairlead_objective_tenants_broken{cause="unknown"}
                  and on (namespace, cell) time() - fairlead_measures_start_timestamp_seconds < 60
              )
          ) > 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'Tenants of {{ $labels.cell }} miss their {{ $labels.class }} SLO'
          runbook: docs/operate/troubleshooting.md#slo-breached

      # Adds up the cells, because the few tenants that are at their limits may share one.
      # One tenant at its own limit is a flood, even if no other tenant is active.
      # The majority is unknown while a cell reports no count of its tenants.
      - alert: FairleadMostTenantsAffected
        expr: |
          sum by (namespace) (fairlead_health_tenants_affected)
            > sum by (namespace) (fairlead_health_tenants_active) / 2
          and (
            sum by (namespace) (fairlead_health_tenants_affected) > 1
              or sum by (namespace) (fairlead_health_tenants_affected{own_limit="false"}) > 0
          )
          unless on (namespace) (
            fairlead_health_problems{cell!=""}
              unless on (namespace, cell) fairlead_health_tenants_active
          )
        for: 2m # one burst of rejections counts for 75 seconds
        labels: {severity: warning}
        annotations:
          summary: 'Most active tenants are late or cannot submit'
          runbook: docs/operate/troubleshooting.md#most-tenants-affected

      - alert: FairleadOperationUnknown
        expr: |
          max by (namespace, cell, operation) (label_replace(
            fairlead_health_problem{kind="no_worker"}, "operation", "$1", "name", "(.*)"
          ))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'No worker in {{ $labels.cell }} offers {{ $labels.operation }}'
          runbook: docs/operate/troubleshooting.md#jobs-wait

      - alert: FairleadWorkersShort
        expr: |
          sum by (namespace, cell) (max by (namespace, cell, class) (fairlead_slots_wanted))
            > 1.25 * max by (namespace, cell) (fairlead_slots_available or fairlead_slots)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cell }} has too few slots to meet its SLOs'
          runbook: docs/operate/troubleshooting.md#too-few-workers

      - alert: FairleadJobsFailing
        expr: |
          max by (namespace, cell, operation) (label_replace(
            fairlead_health_problem{kind="failing_jobs"}, "operation", "$1", "name", "(.*)"
          ))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Attempts of {{ $labels.operation }} are failing in {{ $labels.cell }}'
          runbook: docs/operate/troubleshooting.md#jobs-fail

      - alert: FairleadOperationDown
        expr: |
          max by (namespace, cell, operation) (label_replace(
            fairlead_health_problem{kind="failing_jobs",severity="critical"}, "operation", "$1", "name", "(.*)"
          ))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'Most attempts of {{ $labels.operation }} are failing in {{ $labels.cell }}'
          runbook: docs/operate/troubleshooting.md#jobs-fail

      - alert: FairleadSchedulesStalled
        expr: max by (namespace, cell) (fairlead_health_problem{kind="stalled_schedules"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Schedules in {{ $labels.cell }} submit no jobs'
          runbook: docs/operate/troubleshooting.md#schedule-stalled

      - alert: FairleadWebhooksFailing
        expr: max by (namespace, cell) (fairlead_health_problem{kind="failing_webhooks"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Webhooks of {{ $labels.cell }} cannot be delivered'
          runbook: docs/operate/troubleshooting.md#webhooks-fail

      - alert: FairleadBatchesStalled
        expr: max by (namespace, cell) (fairlead_health_problem{kind="stalled_batches"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Job batches in {{ $labels.cell }} were never closed'
          runbook: docs/operate/troubleshooting.md#job-batch-stalled

      - alert: FairleadSequencesDeadlocked
        expr: max by (namespace, cell) (fairlead_health_problem{kind="deadlocks"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Sequences in {{ $labels.cell }} are deadlocked'
          runbook: docs/operate/troubleshooting.md#sequence-deadlocked

      - alert: FairleadSequencesStalled
        expr: max by (namespace, cell) (fairlead_health_problem{kind="stalled_sequences"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Sequences in {{ $labels.cell }} are stalled'
          runbook: docs/operate/troubleshooting.md#sequence-stalled

      # The first jobs of a long operation look like a stall until one of them finishes.
      - alert: FairleadTenantsStalled
        expr: max by (namespace, cell) (fairlead_health_problem{kind="stalled_tenants"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Tenants in {{ $labels.cell }} are stalled'
          runbook: docs/operate/troubleshooting.md#tenant-stalled

      - alert: FairleadWorkerFaulty
        expr: max by (namespace, cell, name) (fairlead_health_problem{kind="faulty_worker"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Worker {{ $labels.name }} fails or is slow, unlike the others in {{ $labels.cell }}
          runbook: docs/operate/troubleshooting.md#worker-faulty

      - alert: FairleadOperationHangs
        expr: max by (namespace, cell, name) (fairlead_health_problem{kind="operation_hangs"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} is slow or hangs, and is limited in {{ $labels.cell }}'
          runbook: docs/operate/troubleshooting.md#operation-limited

      # A short flood, such as a nightly run for all tenants, needs no operator.
      - alert: FairleadOperationFloods
        expr: max by (namespace, cell, name) (fairlead_health_problem{kind="operation_floods"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.name }} has a backlog and is limited in {{ $labels.cell }}'
          runbook: docs/operate/troubleshooting.md#operation-limited

      - alert: FairleadKeysNearLimit
        expr: max by (namespace, cell) (fairlead_health_problem{kind="key_capacity"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Idempotency keys in {{ $labels.cell }} are approaching their limit'
          runbook: docs/operate/troubleshooting.md#capacity-low

      - alert: FairleadFailedJobsEvicted
        expr: max by (namespace, cell) (fairlead_health_problem{kind="evicted_failures"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Failed jobs in {{ $labels.cell }} were evicted early'
          runbook: docs/operate/troubleshooting.md#capacity-low

      - alert: FairleadJobsThrottled
        expr: max by (namespace, cell, name) (fairlead_health_problem{kind="throttled"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The budget or operation {{ $labels.name }} is throttled in {{ $labels.cell }}'
          runbook: docs/operate/troubleshooting.md#jobs-throttled

      - alert: FairleadBudgetExhausted
        expr: |
          max by (namespace, cell, budget) (label_replace(
            fairlead_health_problem{kind="exhausted_budget"}, "budget", "$1", "name", "(.*)"
          ))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Jobs in {{ $labels.cell }} miss their SLO waiting for the budget {{ $labels.budget }}'
          runbook: docs/operate/troubleshooting.md#budget-exhausted

      - alert: FairleadRejectionsConcentrated
        expr: |
          max by (namespace, cell, tenant) (label_replace(
            fairlead_health_problem{kind="rejections"}, "tenant", "$1", "name", "(.*)"
          ))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.tenant }} has most of the rejections in {{ $labels.cell }}'
          runbook: docs/operate/troubleshooting.md#tenant-at-its-limit

      - alert: FairleadAttemptsLost
        expr: |
          sum by (namespace, cell) (rate(fairlead_outcomes_total{outcome="lost"}[5m]))
            / sum by (namespace, cell) (rate(fairlead_outcomes_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Workers of {{ $labels.cell }} keep losing attempts'
          runbook: docs/operate/troubleshooting.md#worker-broken

      - alert: FairleadRecoveryUnfinished
        expr: |
          max by (namespace) (fairlead_control_recovering) > 0
            or max by (namespace) (fairlead_control_tenants_held) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A restore of the control plane waits for a cell or for a decision'
          runbook: docs/operate/troubleshooting.md#recovery-unfinished

      - alert: FairleadTenantsUnplaced
        expr: max by (namespace) (fairlead_control_tenants_unplaced) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Tenants have no cell'
          runbook: docs/operate/troubleshooting.md#tenant-unplaced

      - alert: FairleadWhaleWithoutCell
        expr: max by (namespace) (fairlead_whales{state="no_cell"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'A whale has no dedicated cell to go to'
          runbook: docs/operate/troubleshooting.md#tenant-too-large

      - alert: FairleadMigrationHeld
        expr: max by (namespace) (fairlead_health_problem{kind="held_migrations"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Migrations are held'
          runbook: docs/operate/troubleshooting.md#migration-held

      - alert: FairleadOnHold
        expr: max by (namespace) (fairlead_health_problem{kind="on_hold"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Tenants or backups are on hold'
          runbook: docs/operate/troubleshooting.md#work-on-hold

  - name: fairlead-cluster
    rules:
      # The control plane's list of cells catches a cell in which no replica responds.
      - alert: FairleadCellDown
        expr: |
          group by (namespace, cell) (
            fairlead_control_cell_tenants > 0 or fairlead_raft_voters{log="cell"} > 0
          ) unless on (namespace, cell) (
            fairlead_raft_leader == 1 unless fairlead_raft_serving == 0
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cell }} has no leader'
          runbook: docs/operate/troubleshooting.md#cell-down

      # A cluster whose agents have all vanished is remembered for a day. Series without a namespace
      # are not, so that adding the label to a running cluster pages nobody.
      - alert: FairleadControlDown
        expr: |
          group by (namespace) (
            fairlead_raft_leader{log="control"}
              or last_over_time(fairlead_raft_leader{log="control",namespace!=""}[1d])
              or on () absent(fairlead_raft_leader{log="control"})
          ) unless on (namespace) (
            fairlead_raft_leader{log="control"} == 1 unless fairlead_raft_serving == 0
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'The control plane has no leader'
          runbook: docs/operate/troubleshooting.md#control-plane-down

      # A cluster that has had no gateway agent for a day serves through its control agents.
      # The last line keeps the alert quiet when a running cluster gains the label "namespace".
      - alert: FairleadGatewaysDown
        expr: |
          count by (namespace) (last_over_time(fairlead_build_info{role="gateway"}[1d]))
            unless count by (namespace) (fairlead_build_info{role="gateway"})
            unless count(fairlead_build_info{role="gateway"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Every gateway is down'
          runbook: docs/operate/troubleshooting.md#gateways-down

      - alert: FairleadRoutesStale
        expr: fairlead_routes_age_seconds > fairlead_routes_age_limit_seconds / 4
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is cut off from the control plane and will reject every API key'
          runbook: docs/operate/troubleshooting.md#control-plane-down

      - alert: FairleadGatewayCutOff
        expr: fairlead_gateway_cut_off == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} reaches no leader'
          runbook: docs/operate/troubleshooting.md#gateway-cut-off

      # The diverged replica exits, so its peers report it. They may do so before their first scrape.
      - alert: FairleadReplicaDiverged
        expr: |
          group by (namespace, log, cell) (
            fairlead_raft_hash_mismatches_total > 0
              unless fairlead_raft_hash_mismatches_total == fairlead_raft_hash_mismatches_total offset 1h
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Replicas of {{ or $labels.cell "control" }} have applied different entries'
          runbook: docs/operate/troubleshooting.md#replica-diverged

      - alert: FairleadReplicaMissing
        expr: fairlead_raft_voters_reachable < fairlead_raft_voters
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A replica of {{ or $labels.cell "control" }} does not respond to its leader'
          runbook: docs/operate/troubleshooting.md#agent-down

      - alert: FairleadVotersMissing
        expr: fairlead_control_voters_missing > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: 'Self-healing has not replaced a lost replica'
          runbook: docs/operate/troubleshooting.md#agent-down

      - alert: FairleadLeaderUnstable
        expr: max by (namespace, log, cell) (changes(fairlead_raft_term[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.cell "control" }} keeps electing leaders'
          runbook: docs/operate/troubleshooting.md#leader-changes-often

      # One tenant's flood stops at 80 % or less. The last tenth is the cell's reserve.
      - alert: FairleadCellNearlyFull
        expr: |
          max by (namespace, cell) (
            fairlead_room_jobs / fairlead_room_jobs_limit > 0.9
            or fairlead_room_bytes / fairlead_room_limit_bytes > 0.9
            or fairlead_room_keys / fairlead_room_keys_limit > 0.9
            or fairlead_allowance_held_bytes / (fairlead_allowance_limit_bytes > 0) > 0.9
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cell }} is running out of capacity for jobs'
          runbook: docs/operate/troubleshooting.md#cell-overloaded

      - alert: FairleadRequestsShed
        expr: rate(fairlead_door_refusals_total{reason="CELL_OVERLOADED"}[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} sheds requests for an overloaded cell'
          runbook: docs/operate/troubleshooting.md#cell-overloaded

      - alert: FairleadRequestsUndelivered
        expr: rate(fairlead_door_refusals_total{reason="NOT_APPLIED"}[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot deliver requests to a leader'
          runbook: docs/operate/troubleshooting.md#cell-down

  - name: fairlead-outbox
    rules:
      # Relays also report to the control plane, which covers those that are not scraped.
      - alert: FairleadOutboxStuck
        expr: |
          fairlead_outbox_readable == 0 or fairlead_outbox_oldest_pending_seconds > 300
            or on (namespace) max by (namespace) (fairlead_health_problem{kind="stuck_outbox"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The outbox relay {{ or $labels.instance "that fairlead status names" }} cannot read or submit its rows'
          runbook: docs/operate/troubleshooting.md#outbox-stuck

      - alert: FairleadOutboxRowsGivenUp
        expr: sum without (state) (fairlead_outbox_rows{state=~"failed|unknown"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The outbox of {{ $labels.instance }} has rows that will not be retried'
          runbook: docs/operate/troubleshooting.md#outbox-stuck

  - name: fairlead-agents
    rules:
      - alert: FairleadAgentDown
        expr: up{job="fairlead"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not respond to scrapes'
          runbook: docs/operate/troubleshooting.md#agent-down

      - alert: FairleadDiskFull
        expr: |
          fairlead_disk_free_bytes < fairlead_disk_free_min_bytes
            or fairlead_disk_missing_bytes > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full'
          runbook: docs/operate/troubleshooting.md#disk-full

      - alert: FairleadDiskFilling
        expr: predict_linear(fairlead_disk_free_bytes[1h], 4 * 3600) < 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of {{ $labels.instance }} will be full within four hours'
          runbook: docs/operate/troubleshooting.md#disk-full

      # An idle log keeps showing its last write.
      - alert: FairleadDiskSlow
        expr: |
          quantile_over_time(0.5, fairlead_raft_last_write_seconds[5m]) > 0.1
            and changes(fairlead_raft_last_write_seconds[5m]) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Writes to the log of {{ $labels.instance }} take over 100 ms'
          runbook: docs/operate/troubleshooting.md#calls-slow

      # A log's only voter waits three minutes for its disk, and then exits.
      - alert: FairleadDiskStalled
        expr: max by (namespace, instance) (fairlead_health_problem{kind="stalled_writes"})
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: 'Writes to the log of {{ $labels.instance }} are stalled'
          runbook: docs/operate/troubleshooting.md#disk-stalled

      - alert: FairleadDeletionStalled
        expr: max by (namespace) (fairlead_health_problem{kind="stalled_deletions"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The data of a deleted tenant is still on disk
          runbook: docs/operate/troubleshooting.md#deletion-stalled

      - alert: FairleadPayloadsDamaged
        expr: max by (namespace, cell) (fairlead_health_problem{kind="damaged_payloads"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Payloads in {{ $labels.cell }} were damaged on disk'
          runbook: docs/operate/troubleshooting.md#damaged-payload

      - alert: FairleadSnapshotsFailing
        expr: increase(fairlead_raft_snapshot_failures_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot write snapshots, so its log grows'
          runbook: docs/operate/troubleshooting.md#disk-full

      - alert: FairleadBackupStale
        expr: |
          fairlead_backup_age_seconds
            and on (namespace) fairlead_health_problem{kind="stale_backup",name=""}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The newest complete backup is {{ $value | humanizeDuration }} old'
          runbook: docs/operate/troubleshooting.md#backup-stale

      - alert: FairleadRevocationsUnrecorded
        expr: max by (namespace) (fairlead_health_problem{kind="stale_backup",name="revocations"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The backup target may lack recent revocations and deletions
          runbook: docs/operate/troubleshooting.md#revocations-unrecorded

      - alert: FairleadCostCopiesFull
        expr: |
          fairlead_cost_copies_bytes / fairlead_cost_copies_limit_bytes >= 0.8
            or fairlead_cost_copies_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} may not keep all cost records'
          runbook: docs/operate/troubleshooting.md#cost-copies-full

      - alert: FairleadReplicaStuck
        expr: fairlead_raft_installs_without_progress >= 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} installs snapshots and applies no entries'
          runbook: docs/operate/troubleshooting.md#replica-stuck

      - alert: FairleadClockWrong
        expr: fairlead_clock_wrong == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} is wrong'
          runbook: docs/operate/troubleshooting.md#clock-wrong

      - alert: FairleadAPIKeyRejected
        expr: max by (namespace, name) (fairlead_health_problem{kind="rejected_keys"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Calls with the API key {{ $labels.name }} are rejected'
          runbook: docs/operate/troubleshooting.md#api-key-rejected

      - alert: FairleadClientsLockedOut
        expr: |
          max by (namespace, name) (fairlead_health_problem{kind="rejected_keys",severity="critical"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Rejected API keys ({{ $labels.name }}) stop submissions or workers'
          runbook: docs/operate/troubleshooting.md#api-key-rejected

      - alert: FairleadAPIKeyExpiring
        expr: max by (namespace, name) (fairlead_health_problem{kind="expiring_keys"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The API key {{ $labels.name }} has less than 14 days left'
          runbook: docs/operate/troubleshooting.md#api-key-expiring

      - alert: FairleadCertificateExpired
        expr: max by (namespace) (fairlead_health_problem{kind="expired_certificates"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'An expired certificate is in use'
          runbook: docs/operate/troubleshooting.md#certificate-expired

      - alert: FairleadCertificateExpiring
        expr: fairlead_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} has less than 14 days left'
          runbook: docs/operate/troubleshooting.md#certificate-expired

      - alert: FairleadErrorsLogged
        expr: increase(fairlead_logged_errors_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has logged errors'
          runbook: docs/operate/troubleshooting.md#errors-in-the-log
