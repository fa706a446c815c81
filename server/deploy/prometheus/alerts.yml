# Alert rules for Orrery: see docs/operating/monitoring.md. Each has a case in tests/clients/test_monitoring.py.
groups:
  - name: orrery-server
    rules:
      - alert: OrreryDown
        expr: up{job=~"orrery.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape the server
          description: Check the process, its HTTP address and the token.
      - alert: OrreryNotWritable
        expr: orrery_writable == 0
        labels: {severity: critical}
        annotations:
          summary: A database takes no writes after a failed write or sync
          description: Repair the disk, then restart the server.
      # The metric brings its own severity.
      - alert: OrreryDatabaseAlert
        expr: orrery_alerts > 0
        annotations:
          summary: A database has raised an alert
          description: Read its message and advice in the console, or in the view orrery.alerts.
      - alert: OrreryStatementsFailing
        expr: >-
          rate(orrery_failed_statements_total[5m]) > 0.1
          and rate(orrery_failed_statements_total[5m]) > 0.05 * sum without (kind) (rate(orrery_statement_duration_seconds_count[5m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 5 % of statements fail
          description: Sort the view orrery.statements by errors.
      - alert: OrreryConnectionsHigh
        expr: orrery_connections / orrery_connections_limit > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Over 80 % of connections are in use
          description: Look for idle sessions in pg_stat_activity, or raise max_connections.
      - alert: OrreryDescriptorsHigh
        expr: orrery_open_descriptors / orrery_descriptors_limit > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Over 80 % of file descriptors are in use
          description: Raise the limit on open files.
      - alert: OrreryLockWaits
        expr: orrery_lock_waits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Transactions keep waiting for locks
          description: Find the blocking session in the console, or with pg_blocking_pids.
      - alert: OrreryLoginsRefused
        expr: rate(orrery_refused_logins_total[5m]) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 30 logins a minute are refused
          description: Find the client in the server's log.
  - name: orrery-cluster
    rules:
      - alert: OrreryNoLeader
        expr: orrery_cluster_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A node knows no leader
          description: Check that a majority of the voters runs, and that this node reaches it.
      - alert: OrreryNodeUnreachable
        expr: orrery_cluster_is_heard == 0 and on (job, instance) orrery_cluster_is_leader == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A node does not answer the leader
          description: Start or replace it before another one fails.
      - alert: OrreryReplicationLag
        expr: orrery_cluster_lag_entries > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node lags by over 10,000 entries
          description: Check its disk and its network.
      - alert: OrreryLeaderFlapping
        expr: increase(orrery_cluster_leader_changes_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: The leader has changed more than four times in 15 minutes
          description: Check the disks and the network, or raise the election timeout.
      - alert: OrreryDiskStuck
        expr: orrery_cluster_is_stuck == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A node's disk refuses writes
          description: Free space on it, or replace it.
      - alert: OrreryDiverged
        expr: orrery_cluster_diverged > 0
        labels: {severity: critical}
        annotations:
          summary: A database has halted because its log is not the leader's
          description: Keep a copy of the node's files, then run `orrery cluster join`.
      - alert: OrreryPagesRepaired
        expr: increase(orrery_cluster_repaired_pages_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A node has replaced damaged pages
          description: Check its disk, which may be failing.
      - alert: OrreryClusterWarning
        expr: orrery_cluster_warnings > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A node reports a warning
          description: Read it with `orrery cluster status`.
  - name: orrery-backup
    rules:
      - alert: OrreryArchiveLag
        expr: orrery_archive_lag_seconds > 60
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The backup is over a minute behind
          description: Check the archive's storage. Newer commits cannot be restored.
      - alert: OrreryArchiveNoWriter
        expr: max by (job) (orrery_archive_is_writer) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No server writes the archive
          description: Read the archive's alerts in the console, or in the server's log.
      - alert: OrreryArchiveAlert
        expr: orrery_archive_alerts{kind!~"lag|gap"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The archive has raised an alert
          description: Look up its kind in docs/operating/backup.md.
      # A gap that is found at start-up is counted before the first scrape, so it shows no increase.
      - alert: OrreryArchiveGap
        expr: >-
          increase(orrery_archive_raised_alerts_total{kind="gap"}[1h]) > 0
          or (orrery_archive_raised_alerts_total{kind="gap"} > 0 unless orrery_archive_raised_alerts_total offset 1h)
        labels: {severity: warning}
        annotations:
          summary: A span of time cannot be restored
          description: See which with `orrery restore LOCATION --list`.
      # The timestamp is 0 until the first trial, a day after the start, so most of the two days are in `for`.
      - alert: OrreryArchiveUnverified
        expr: time() - orrery_archive_verified_timestamp_seconds > 12 * 3600
        for: 36h
        labels: {severity: warning}
        annotations:
          summary: The daily trial restore is overdue
          description: Check archive_verify_interval and the free space in the data directory.
