# globex starts five jobs every 20 seconds. From second 30, acme floods the workers with longer jobs.
scenario: bursts-and-flood
summary: a tenant's bursts of five jobs beside a flood, on 24 slots
workers: [{slots: 24}]
cohorts:
  - name: acme
    class: batch
    arrivals: [{at: 30s, jobs: 200}]
    service: 60s
  - name: globex
    class: batch
    arrivals: [{at: [1s, 20s, 40s, 60s, 80s, 100s], jobs: 5}]
    service: 5s
