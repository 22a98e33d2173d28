# Alert rules for the nodes of onebaton (docs/monitoring.md). Each target needs the label one_zone.
groups:
  - name: onebaton
    interval: 15s
    rules:
      # A command holds the zone's lock, and stops and starts servers on purpose.
      - record: onebaton:changing
        expr: max by (one_zone) (onebaton_change_in_progress) == 1

      # The servers that answer their peers, but have no current metrics of their own.
      - record: onebaton:unmonitored
        expr: |
          max by (one_zone, server) (onebaton_peer_up) == 1
          unless on (one_zone, server) (onebaton_node_info and on (instance) onebaton_server_healthy)

      - alert: OnebatonNoLeader
        expr: |
          max by (one_zone) (onebaton_server_leader) == 0
          unless on (one_zone) onebaton:unmonitored
          unless on (one_zone) onebaton:changing
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Zone {{ $labels.one_zone }} has no leader with a quorum."
          runbook_url: docs/emergencies.md#the-zone-is-down

      - alert: OnebatonNoVirtualIP
        expr: |
          max by (one_zone) (onebaton_vip_held) == 0
          unless on (one_zone) onebaton:unmonitored
          unless on (one_zone) onebaton:changing
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of zone {{ $labels.one_zone }} has the virtual IP."
          runbook_url: docs/emergencies.md#the-zone-is-down

      - alert: OnebatonSplitBrain
        expr: sum by (one_zone) (onebaton_vip_held) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Several nodes of zone {{ $labels.one_zone }} have the virtual IP."
          runbook_url: docs/emergencies.md#a-split-brain

      - alert: OnebatonZoneUnreachable
        expr: max by (one_zone) (up{job="onebaton"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of zone {{ $labels.one_zone }} answers Prometheus."
          runbook_url: docs/emergencies.md#the-zone-is-down

      - alert: OnebatonServerDown
        expr: |
          (
            max by (one_zone, server) (onebaton_peer_up) == 0
            or min by (one_zone, server) (onebaton_peer_unconfirmed_seconds) > 30
          )
          unless on (one_zone, server) (onebaton_node_info and on (instance) onebaton_server_retired == 1)
          unless on (one_zone) onebaton:changing
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The server {{ $labels.server }} of zone {{ $labels.one_zone }} is down."
          runbook_url: docs/emergencies.md#a-dead-leader

      - alert: OnebatonZoneDegraded
        expr: |
          sum by (one_zone) (onebaton_server_healthy) < 3
          and max by (one_zone) (onebaton_raft_servers) > 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "Zone {{ $labels.one_zone }} has had fewer than three servers for four hours."
          runbook_url: docs/emergencies.md#other-symptoms

      - alert: OnebatonFailover
        expr: sum by (one_zone) (increase(onebaton_failovers_total[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Zone {{ $labels.one_zone }} has had an unplanned failover."
          runbook_url: docs/emergencies.md#a-dead-leader

      - alert: OnebatonRecordSkipped
        expr: onebaton_raft_record_skipped == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has skipped a log record, and may lack a write."
          runbook_url: docs/emergencies.md#servers-whose-data-differ

      - alert: OnebatonWriteNotStored
        expr: increase(onebaton_supervisor_actions_total{action="report_failed_update"}[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} may have acknowledged a write that it has not stored."
          runbook_url: docs/emergencies.md#other-symptoms

      - alert: OnebatonServerLagging
        expr: |
          onebaton_raft_applied_index
          < on (one_zone) group_left () max by (one_zone) (onebaton_raft_applied_index offset 1m)
          unless on (one_zone) onebaton:changing
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is over a minute behind the leader."
          runbook_url: docs/emergencies.md#other-symptoms

      - alert: OnebatonServiceDown
        expr: |
          onebaton_service_up == 0 and on (instance) onebaton_server_leader == 1
          unless on (one_zone) onebaton:changing
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.unit }} does not run on the leader {{ $labels.instance }}."
          runbook_url: docs/emergencies.md#other-symptoms

      - alert: OnebatonSupervisorDown
        expr: |
          onebaton:unmonitored
          unless on (one_zone) onebaton:changing
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The supervisor of {{ $labels.server }} in zone {{ $labels.one_zone }} does not run."
          runbook_url: docs/emergencies.md#a-supervisor-does-not-work

      - alert: OnebatonSupervisorImpaired
        expr: |
          onebaton_supervisor_impaired == 1
          unless on (one_zone) onebaton:changing
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The supervisor of {{ $labels.instance }} cannot do its job."
          runbook_url: docs/emergencies.md#a-supervisor-does-not-work

      - alert: OnebatonDiskFull
        expr: onebaton_database_free_bytes < 2 ^ 30
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left for its database."
          runbook_url: docs/emergencies.md#a-full-disk

      - alert: OnebatonCertificateExpiring
        expr: onebaton_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate on port {{ $labels.port }} of {{ $labels.instance }} expires within two weeks."
          runbook_url: docs/emergencies.md#other-symptoms
