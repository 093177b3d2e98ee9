# Two tenants share the 200 jobs of caps-one-flood. Under a high cap, the two fill the pool together.
scenario: caps-two-floods
summary: two floods beside ten quiet tenants, to compare caps
workers: [{slots: 16}]
cohorts:
  - name: quiet
    tenants: 10
    arrivals: [{poisson: 0.4, until: 12m}]
    service: 100ms
  - name: flood
    tenants: 2
    arrivals: [{at: 2m, jobs: 100}]
    service: {uniform: [15s, 45s]}
# Fairlead runs with its defaults in all four caps scenarios.
policy: {isolation: balanced}
