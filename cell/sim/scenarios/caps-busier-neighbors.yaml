# The flood of caps-one-flood, beside tenants that keep four slots busy. A high cap leaves too few.
scenario: caps-busier-neighbors
summary: one flood beside ten tenants that need four slots, to compare caps
workers: [{slots: 16}]
cohorts:
  - name: quiet
    tenants: 10
    arrivals: [{poisson: 0.4, until: 12m}]
    service: 1s
  - name: flood
    tenants: 1
    arrivals: [{at: 2m, jobs: 200}]
    service: {uniform: [15s, 45s]}
# Fairlead runs with its defaults in all four caps scenarios.
policy: {isolation: balanced}
