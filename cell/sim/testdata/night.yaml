# Every tenant has a nightly batch job, and the pool has no other traffic until acme's burst.
workers: [{slots: 30}]
cohorts:
  - name: night
    tenants: 9000
    class: batch
    operation: digest
    arrivals: [{at: 0s, jobs: 1}]
    service: {uniform: [500ms, 1s]}
  - {name: acme, class: interactive, operation: export, arrivals: [{at: 20s, jobs: 10}], service: 3s}
