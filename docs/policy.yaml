# A policy: how a cell shares itself between classes and tenants, and what each organization and tenant is promised. PLANS.md adds plans.
#
#	fairlead dev --policy docs/policy.yaml
#
# Rates are in units of the cell's cost per second. Where cost is slot time a rate is a number of slots: 2 is two slots that run all the
# time. Here it is cpu_ms: 3600 is what 3.6 cores do. Numbers may have six decimal places and underscores between digits; durations are
# like 250ms or 1m30s. What is left out has its default, and a key that is not known is a fault.

# fairlead, or fifo to compare with.
policy: fairlead

# What a tenant of weight 1 may spend before the next one's turn, in micro-units of cost: here 10 cpu_ms. Near a tenth of a usual job's
# cost is best.
quantum: 10_000_000

cost:
  # slot_seconds, which is the default, or what jobs are charged for: cpu_ms, tokens, memory_byte_ms, read_bytes, write_bytes,
  # network_bytes, calls.
  unit: cpu_ms
  # What a job is charged at first, in micro-units, when it declares nothing and none like it has run.
  default: 50_000_000
  # The cell as a whole, in cost per second, and what it has of each resource per second. With both, a job is charged for the resource of
  # which it takes the greatest part of the cell; without, for the unit alone.
  whole: 12_000
  capacity:
    cpu_ms: 12_000
    memory_byte_ms: 68_000_000
  # How long an attempt runs at least before it is charged for running longer than it was charged for; 0 is never. Default 1s for slot
  # time, else 0.
  overrun_min: 0s

classes:
  interactive:
    # Parts of the slots, against the other class's. A class's own part is always its own, but for slots kept for short jobs.
    nominal: 3
    # How much of its idle part others may use, and how long it has been idle by then.
    lendable_percent: 100
    lend_after: 1ms
    # How much it may use beyond its own part, in percent of all slots.
    borrow_max_percent: 100
    # How long its work waits before slots it has lent are taken back from jobs that said they are preemptible; 0 is never.
    preempt_after: 2s
    # Short jobs of either class start within this time, whatever others run: those that run at most twice as long, here 2 s,
    # and with batch's 60 s. Slots are kept from longer jobs for it while short ones come, see short_jobs. 0 is off, and so is
    # that of a class whose lend_after is 0. Default 1s, and 30s for batch.
    start_within: 1s
    # How much a tenant may make up for at once of what it was promised: the longest usual run time. Default 1s, and 10s for batch.
    burst: 1s
    # What may be reserved in the class in all; 0 is not checked.
    capacity: 3_000
  batch:
    nominal: 2
    start_within: 30s
    capacity: 9_000

# What the classes' start_within may cost long jobs.
short_jobs:
  # How many slots are kept from them at most, in percent of those that can run the short ones, rounded down: of fewer than
  # four slots none is. 0 keeps none.
  kept_max_percent: 25
  # How long they are kept after the last short job, for each slot that could run it: 8 minutes of four slots. 24 h at most.
  keep_for: 2m

# Parents of tenants: their tenants share what they are promised.
organizations:
  - id: acme
    weight: 2
    # What is protected for its tenants together: nothing, or no less than all of theirs.
    reservation:
      batch: 7_200
    # What all of it may be charged, even while everything else is idle: nothing for no limit, or more than its tenants reserve.
    limit: 10_000

tenants:
  - id: alder
    organization: acme
    # Share of what is spare, against its siblings.
    weight: 3
    # What is protected for it in each class.
    reservation:
      batch: 3_600
    # What it may be charged in both classes together; nothing for no limit, or no less than it reserves.
    limit: 8_000
    # Temporary extra: a bucket of 180,000 cpu_ms that may be spent at 600 a second beside its reservation, and fills at 100 while it is
    # not.
    credit:
      max: 180_000
      refill: 100
      extra: 600
    # How many of its jobs workers hold at a time, and how many start in any period; 0 and nothing for no bound.
    running_max: 40
    starts:
      jobs: 2
      per: 120s
    # The worker groups that may run its jobs, for the simulator: its workers of other groups, or of none, leave them alone. In a cluster control deals
    # each tenant a hand of its cell's groups, and what stands here has no effect.
    # groups: [1, 4]
    # How many jobs may wait in each of its lanes, and their bytes; 0 leaves it to the cell.
    backlog_jobs_max: 100_000
    backlog_bytes_max: 1_073_741_824
    # How soon its jobs are to start: this is measured, and changes no order. See OBSERVABILITY.md.
    objective:
      batch: 99%,30s
    # Its limits that are one number; fairlead tenant update --help lists them with what each bounds. 0 leaves one to the cell or the gateway.
    terms:
      payload_bytes_max: 262_144
      result_bytes_max: 262_144
  - id: birch
    organization: acme
    weight: 2
    reservation: {interactive: 500, batch: 3_000}
  - id: cedar
    reservation: {batch: 1_800}

# What a tenant is promised that is not named: anything but a reservation. It becomes the default plan.
default:
  weight: 1
  running_max: 20
