# An example policy file with every scheduling key. It sets how a cell divides its workers among
# classes, organizations and tenants. See docs/tenants/fair-share.md.
#
#   fairlead dev --policy docs/policy.yaml
#
# Rates are in cost units per second. With the default unit, slot time, a rate is a number of slots.
# This file uses cpu_ms, so 3600 means 3.6 CPU cores. Numbers can have six decimal places and
# underscores. Durations look like 250ms or 1m30s. Omitted keys take their defaults, and unknown
# keys are errors.

# The scheduling algorithm: fairlead, or fifo for comparison.
policy: fairlead

# The trade-off between quiet tenants' waits and slot use. During a flood, balanced holds the slots
# that the others normally use, and a few more for bursts beside long jobs. While nobody floods, it
# lends held slots to large tenants. strict never lends, and holds slots for bursts beside short jobs
# too, which leaves more slots idle. off holds none, and a tenant's operations do not take turns.
isolation: balanced

# Operations that are never limited when they seem to hang or flood for many tenants: up to 2,000
# names or prefixes, or "*" in quotes for all. Tenants stay isolated from each other. Give every cell
# the same list. The default is none.
exempt_operations: [report.yearly, export.*]

# The cost that a tenant of weight 1 may spend in one turn, in millionths of a unit (here 10
# cpu_ms). About a tenth of a typical job's cost works best.
quantum: 10_000_000

cost:
  # The unit of cost: slot_seconds (the default), cpu_ms, tokens, memory_byte_ms, read_bytes,
  # write_bytes, network_bytes or calls. With a resource as the unit, tenants still take turns at
  # the slots by slot time, which counts up to double for jobs that use the resource heavily.
  unit: cpu_ms
  # The initial charge, in millionths of a unit, for a job with no declared cost and no history.
  default: 50_000_000
  # The cell's total cost per second, and its capacity of each resource per second. If both are set,
  # a job is charged for the resource of which it uses the largest fraction. Otherwise it is charged
  # for the unit alone.
  whole: 12_000
  capacity:
    cpu_ms: 12_000
    memory_byte_ms: 68_000_000
  # The minimum run time before an attempt is charged for exceeding its estimate; 0 disables this.
  # The default is 1s for slot time and 0 for other units.
  overrun_min: 0s

classes:
  interactive:
    # The class's share of the slots, relative to the other class. Only slots held for short jobs
    # can reduce it.
    nominal: 3
    # The percentage of its idle slots that the other class may borrow, and how long they must have
    # been idle.
    lendable_percent: 100
    lend_after: 1ms
    # The most that it may borrow, as a percentage of all slots.
    borrow_max_percent: 100
    # How long its jobs wait before lent slots are reclaimed from preemptible jobs; 0 disables
    # preemption.
    preempt_after: 2s
    # The start time target for short jobs of either class, which are those that run at most twice
    # this long. Slots are held for them; see short_jobs. A value of 0 disables the target, and so
    # does a lend_after of 0. The default is 1s. For batch, 0 only stops holding slots for quiet
    # tenants' long jobs, and other values have no effect.
    start_within: 1s
    # How much unused reservation a tenant may catch up on at once. Set it to the longest typical
    # run time. The default is 1s, or 10s for batch.
    burst: 1s
    # The maximum total of reservations in the class; 0 disables the check.
    capacity: 3_000
  batch:
    nominal: 2
    start_within: 30s
    capacity: 9_000

# Limits on the slots that are held for small tenants: the floor and the headroom.
short_jobs:
  # The most that are idle on average, as a percentage of the slots that can run their jobs. It is
  # rounded down, so 25 holds none of fewer than four slots. Reservations can raise it to half.
  kept_max_percent: 25
  # How long their past load and bursts count. The slot for short jobs stays held that long per slot
  # that could run them: 8 minutes with four slots. The maximum is 24 hours.
  keep_for: 2m

# The tenants of an organization share its weight, reservation and limit.
organizations:
  - id: acme
    weight: 2
    # The guaranteed minimum for all its tenants. If set, it must cover their own reservations.
    reservation:
      batch: 7_200
    # The maximum for all its tenants, even when workers are idle. If set, it must exceed their
    # reservations.
    limit: 10_000

tenants:
  - id: alder
    organization: acme
    # Its share of spare capacity, relative to the organization's other tenants.
    weight: 3
    # Its guaranteed minimum in each class.
    reservation:
      batch: 3_600
    # Its maximum over both classes. If set, it must cover its reservations.
    limit: 8_000
    # A temporary boost: a bucket of 180,000 cpu_ms that it can spend at 600 a second on top of its
    # reservation, and that refills at 100 a second.
    credit:
      max: 180_000
      refill: 100
      extra: 600
    # The maximum number of running jobs, and of job starts in any period. Omit them for no limit.
    running_max: 40
    starts:
      jobs: 2
      per: 120s
    # The worker groups that may run its jobs, in the simulator only. In a cluster, the control
    # plane assigns the groups.
    # groups: [1, 4]
    #
    # The maximum backlog in each class, in jobs and bytes; 0 uses the cell's limit.
    backlog_jobs_max: 100_000
    backlog_bytes_max: 1_073_741_824
    # Its SLO, which is measured but does not affect scheduling. See docs/tenants/slos.md.
    objective:
      batch: 99%,30s
    # Other numeric limits; 0 uses the server's limit. See docs/reference/tenant-settings.md.
    terms:
      payload_bytes_max: 262_144
      result_bytes_max: 262_144
  - id: birch
    organization: acme
    weight: 2
    reservation: {interactive: 500, batch: 3_000}
  - id: cedar
    reservation: {batch: 1_800}

# The default plan, for new tenants that name no plan. It cannot include a reservation.
default:
  weight: 1
  running_max: 20
