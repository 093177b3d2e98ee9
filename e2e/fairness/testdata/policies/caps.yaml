# Limits of tenants and of an organization, caps, start rates and credit; half of interactive's slots are not lent.
quantum: 10000
classes:
  interactive: {nominal: 1, lendable_percent: 50, lend_after: 20ms, burst: 20ms}
  batch: {nominal: 1, lend_after: 0s, burst: 20ms, borrow_max_percent: 50}
organizations:
  - {id: acme, limit: 1.5}
tenants:
  - {id: a, organization: acme, limit: 1, plan: ""}
  - {id: b, organization: acme, running_max: 2}
  - {id: c, starts: {jobs: 3, per: 50ms}, plan: ""}
  - {id: d, credit: {max: 0.5, refill: 0.1, extra: 1}, plan: ""}
default: {weight: 1, running_max: 3}
