# Alerts on pgbaton's metrics; see pgbaton-monitoring(7). Name this file under rule_files in prometheus.yml.
# If Prometheus scrapes several clusters, give the targets of each a label "cluster".
groups:
  - name: pgbaton
    rules:
      # Every node reports the issues of the whole cluster. They are computed once a minute, and one that is seen only
      # once or twice may be a switchover.
      - alert: PgbatonIssue
        expr: max by (cluster, resource, id, severity) (pgbaton_issue) > 0
        for: 3m
        annotations:
          summary: "{{ $labels.resource }} has the issue {{ $labels.id }}; run pgbaton status"

      - alert: PgbatonIssuesUnknown
        expr: pgbaton_issues_known == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot tell the issues of {{ $labels.resource }}; run pgbaton status there"

      # A server that is down has no role. A site without the ticket has no primary; if neither writes, that is an issue.
      - alert: PgbatonNoPrimary
        expr: >
          count by (cluster, resource) (pgbaton_up)
          unless sum by (cluster, resource) (pgbaton_role{role="primary"}) > 0
          unless max by (cluster, resource) (pgbaton_site_ticket) == 0
        for: 1m
        labels: {severity: error}
        annotations:
          summary: "{{ $labels.resource }} has no primary; run pgbaton status"

      # After a switchover, the old primary shows its role until its next sample.
      - alert: PgbatonTwoPrimaries
        expr: sum by (cluster, resource) (pgbaton_role{role="primary"}) > 1
        for: 1m
        labels: {severity: error}
        annotations:
          summary: "{{ $labels.resource }} has {{ $value }} primaries; run pgbaton status"

      # A node that was removed on purpose is forgotten after a day.
      - alert: PgbatonMetricsMissing
        expr: max_over_time(pgbaton_up[1d]) unless pgbaton_up
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no metrics of {{ $labels.resource }}; check that node, its cluster and its exporter"

      - alert: PgbatonNoMetrics
        expr: absent(pgbaton_up)
        for: 2m
        labels: {severity: error}
        annotations:
          summary: "no node has metrics of pgbaton; check the cluster, and pgbaton-metrics.timer"

      # The exporter goes on serving the last file.
      - alert: PgbatonMetricsOld
        expr: time() - pgbaton_issues_timestamp_seconds > 180
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the metrics of {{ $labels.resource }} on {{ $labels.instance }} are old; check pgbaton-metrics.timer there"

      - alert: PgbatonSpaceRunsOut
        expr: >
          predict_linear(pgbaton_volume_free_bytes[1h], 6 * 3600) < 0
          and pgbaton_volume_free_bytes < pgbaton_volume_size_bytes / 2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the volume of {{ $labels.path }} on {{ $labels.instance }} will be full within 6 hours"
