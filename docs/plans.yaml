# Three example plans. See docs/tenants/plans.md and docs/reference/tenant-settings.md.
#
#   fairlead apply -f docs/plans.yaml
plans:
  - id: free
    display_name: Free
    default: true # for new tenants that name no plan
    submit_rate: 10
    submit_burst: 20
    running_max: 2
    backlog_jobs_max: 1_000
    retention: 1d
    quotas:
      - {jobs: 10_000, per: day}
      - {jobs: 100, per: day, operation: export}

  - id: standard
    display_name: Standard
    weight: 4
    submit_rate: 100
    submit_burst: 300
    running_max: 20
    backlog_jobs_max: 100_000
    retention: 7d
    quotas:
      - {jobs: 5_000_000, per: month, overflow: sideline}

  - id: enterprise
    display_name: Enterprise
    weight: 16
    submit_rate: 1_000
    reservation: {interactive: 1} # one slot for each tenant
    credit: {max: 600, refill: 0.1, extra: 4}
    objective: {interactive: "99%,2s"}
    payload_bytes_max: 1MiB
    retention: 30d
