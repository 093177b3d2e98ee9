plans:
  - id: free
    running_max: 2
    quotas: [{jobs: 1, per: month, operation: agent.reply}]
  - id: pro
    weight: 4
    quotas: [{jobs: 10_000, per: month, operation: agent.reply}]

budgets:
  - id: model
    limit: 54000 tokens/m # the provider allows 60,000
    operations: {agent.reply: 600}

schedules:
  - plan: pro
    id: digest
    cron: "0 3 * * *"
    spread: 30m
    job: {operation: digest.write, class: batch}
