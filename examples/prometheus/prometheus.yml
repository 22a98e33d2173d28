# Add these parts to your Prometheus's configuration.
rule_files: [alerts.yml]
scrape_configs:
  - job_name: onebaton
    scrape_interval: 15s
    static_configs:
      # All addresses of network.generations. Those of the unused generation are down, which raises
      # no alert.
      - targets:
          - 10.0.0.11:9633
          - 10.0.0.12:9633
          - 10.0.0.13:9633
          - 10.0.0.21:9633
          - 10.0.0.22:9633
          - 10.0.0.23:9633
        labels:
          one_zone: prod
