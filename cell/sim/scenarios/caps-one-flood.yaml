# One tenant submits 200 long jobs at once. A high cap suits this day, and a low cap wastes most slots.
scenario: caps-one-flood
summary: one flood beside ten quiet tenants, to compare caps
workers: [{slots: 16}]
cohorts:
  - name: quiet
    tenants: 10
    arrivals: [{poisson: 0.4, until: 12m}]
    service: 100ms
  - name: flood
    tenants: 1
    arrivals: [{at: 2m, jobs: 200}]
    service: {uniform: [15s, 45s]}
# Fairlead runs with its defaults in all four caps scenarios.
policy: {isolation: balanced}
