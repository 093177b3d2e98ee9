# Put this file beside alerts.yml and the folder targets that fairlead cluster prepare made.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: fairlead
    file_sd_configs:
      - files: [targets/*.json]
