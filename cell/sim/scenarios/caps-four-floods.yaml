# Four tenants share the 200 jobs of caps-one-flood. Only a low cap leaves a slot free.
scenario: caps-four-floods
summary: four floods beside ten quiet tenants, to compare caps
workers: [{slots: 16}]
cohorts:
  - name: quiet
    tenants: 10
    arrivals: [{poisson: 0.4, until: 12m}]
    service: 100ms
  - name: flood
    tenants: 4
    arrivals: [{at: 2m, jobs: 50}]
    service: {uniform: [15s, 45s]}
# Fairlead runs with its defaults in all four caps scenarios.
policy: {isolation: balanced}
