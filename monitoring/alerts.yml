# Prometheus alert rules for Coterie. docs/operations/monitoring.md says what to do for each alert.
groups:
  - name: coterie-availability
    rules:
      - alert: CoterieMemberDown
        # The leader's view. A follower cannot tell a dead member from a broken link.
        expr: >-
          max by (cluster_id, member) (coterie_member_down == 1 and ignoring (member) coterie_is_leader == 1)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} of {{ $labels.cluster_id }} does not respond to the leader.
      - alert: CoterieNoQuorum
        expr: max by (cluster_id) (coterie_has_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No member of {{ $labels.cluster_id }} has a leader. Writes and linearizable reads fail.
      - alert: CoteriePeerNotServing
        expr: >-
          max by (cluster_id, peer) (coterie_has_leader) == 0
          and on (cluster_id) max by (cluster_id) (coterie_has_leader) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} is not serving, although {{ $labels.cluster_id }} has a leader.
      - alert: CoteriePeerStopped
        expr: coterie_state{state=~"failed|removed"} == 1
        labels: { severity: critical }
        annotations:
          summary: Peer {{ $labels.peer }} of {{ $labels.cluster_id }} has stopped ({{ $labels.state }}).
      - alert: CoterieDiverged
        expr: coterie_diverged == 1
        labels: { severity: critical }
        annotations:
          summary: No majority of {{ $labels.cluster_id }} agrees on the state. Peer {{ $labels.peer }} refuses writes.
      - alert: CoterieSecondCluster
        expr: coterie_other_cluster_peers > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Peer {{ $labels.peer }} has found a second cluster with the id {{ $labels.cluster_id }}.
      - alert: CoterieFrequentLeaderChanges
        # A rolling restart can move the leadership once per member.
        expr: >-
          max by (cluster_id) (increase(coterie_leader_changes_total[15m]))
          > 3 + max by (cluster_id) (coterie_members{role="voter"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The leader of {{ $labels.cluster_id }} changed {{ $value | printf "%.0f" }} times in 15 minutes.
      - alert: CoterieWritesFailing
        # Other results, such as a lease that is not found, are normal answers.
        expr: >-
          sum by (cluster_id, peer) (rate(coterie_proposals_total{result=~"timeout|no_leader|overloaded"}[5m]))
          / sum by (cluster_id, peer) (rate(coterie_proposals_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the writes through peer {{ $labels.peer }} fail.'
      - alert: CoterieCertificateExpiring
        # Through an OpenTelemetry meter provider, a series that is gone has the value 0.
        expr: min by (cluster_id, peer) (coterie_certificate_expiry_timestamp_seconds > 0) - time() < 7 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: A certificate of peer {{ $labels.peer }} expires in {{ $value | humanizeDuration }}.

  - name: coterie-capacity
    rules:
      - alert: CoterieQuotaFull
        # A large write can be refused while the usage is still far below the limit.
        expr: >-
          coterie_quota_used_bytes / coterie_quota_bytes > 0.95 and ignoring (prefix) coterie_is_leader == 1
          or sum by (cluster_id) (increase(coterie_proposals_total{result="no_space"}[5m])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $labels.cluster_id }} is out of quota or refuses writes for lack of
            space{{ with $labels.prefix }} under the prefix {{ . }}{{ end }}.
      - alert: CoterieQuotaFillingUp
        # The floor keeps an import into an empty store from raising the alert.
        expr: >-
          max by (cluster_id, prefix) (
            predict_linear(coterie_quota_used_bytes[6h], 24 * 3600) > coterie_quota_bytes
            and coterie_quota_used_bytes / coterie_quota_bytes > 0.5
          )
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: >-
            At the current rate, the quota of {{ $labels.cluster_id }}{{ with $labels.prefix }} for the prefix
            {{ . }}{{ end }} is full within a day.
      - alert: CoterieDiskFull
        expr: coterie_disk_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of peer {{ $labels.peer }} of {{ $labels.cluster_id }} is full.
      - alert: CoterieDiskFillingUp
        expr: >-
          predict_linear(coterie_disk_available_bytes[6h], 24 * 3600) < 0
          and coterie_disk_available_bytes / coterie_disk_size_bytes < 0.4
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: At the current rate, the disk of peer {{ $labels.peer }} is full within a day.

  - name: coterie-performance
    rules:
      - alert: CoterieMemberLagging
        expr: coterie_replication_lag_entries > 1000 and coterie_member_down == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} of {{ $labels.cluster_id }} is {{ $value }} entries behind the leader.
      - alert: CoterieApplyLagging
        expr: coterie_apply_lag_entries > 1000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} of {{ $labels.cluster_id }} has {{ $value }} entries left to apply.
      - alert: CoterieSlowDisk
        expr: histogram_quantile(0.99, rate(coterie_wal_fsync_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The 99th percentile of log syncs on peer {{ $labels.peer }} is {{ $value | humanizeDuration }}.
      - alert: CoterieSlowCommits
        expr: histogram_quantile(0.99, rate(coterie_commit_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The 99th percentile of commits on peer {{ $labels.peer }} is {{ $value | humanizeDuration }}.
      - alert: CoterieEventLoopBlocked
        # The share of time, not a percentile: one long stall is a single observation.
        expr: rate(coterie_event_loop_delay_seconds_sum[5m]) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The event loop of peer {{ $labels.peer }} is blocked {{ $value | humanizePercentage }} of the time.

  - name: coterie-recipes
    rules:
      - alert: CoterieLocksLost
        expr: sum by (cluster_id, peer) (increase(coterie_locks_lost_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} of {{ $labels.cluster_id }} lost a lock or a leadership that it held.
      - alert: CoterieJobsFailing
        # A series that first appears above 0 has no increase. The range of 5 minutes bridges missed scrapes.
        expr: >-
          sum by (cluster_id, queue) (
            increase(coterie_queue_jobs_failed_total[15m]) > 0
            or coterie_queue_jobs_failed_total > 0 unless last_over_time(coterie_queue_jobs_failed_total[5m] offset 15m)
          )
        labels: { severity: warning }
        annotations:
          summary: Jobs of the queue {{ $labels.queue }} in {{ $labels.cluster_id }} have failed their last attempt.
      - alert: CoterieQueueBacklogGrowing
        # Minimums ignore bursts that drain. One bulk insert raises them for only 15 minutes.
        expr: >-
          max by (cluster_id, queue) (
            min_over_time(coterie_queue_jobs{state="waiting"}[15m])
            > min_over_time(coterie_queue_jobs{state="waiting"}[15m] offset 15m)
          )
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: The backlog of the queue {{ $labels.queue }} in {{ $labels.cluster_id }} keeps growing.
      - alert: CoterieCronRunsFailing
        # The second condition is explained at CoterieJobsFailing.
        expr: >-
          sum by (cluster_id, cron_job) (
            increase(coterie_cron_runs_total{result="error"}[15m]) > 0
            or coterie_cron_runs_total{result="error"} > 0 unless last_over_time(coterie_cron_runs_total[5m] offset 15m)
          )
        labels: { severity: warning }
        annotations:
          summary: A run of the cron job {{ $labels.cron_job }} in {{ $labels.cluster_id }} has failed.
      - alert: CoterieCronJobSuspended
        # A backup from the future silences CoterieBackupOverdue, even if no process schedules backups any more.
        expr: >-
          count by (cluster_id, cron_job) (
            coterie_cron_suspended == 1
            or label_replace(
              coterie_backup_last_success_timestamp_seconds - time() > 60, "cron_job", "coterie-backups", "", ""
            )
          )
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The cron job {{ $labels.cron_job }} in {{ $labels.cluster_id }} has a record in the future.
      - alert: CoterieConfigStale
        expr: coterie_config_stale == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Peer {{ $labels.peer }} may be using an outdated release of the configuration {{ $labels.config }}.
      - alert: CoterieBackupOverdue
        # The due time follows the schedule, so one rule fits hourly and weekly backups, and those that never succeeded.
        expr: time() - max by (cluster_id) (coterie_backup_due_timestamp_seconds > 0) > 45 * 60
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The backup of {{ $labels.cluster_id }} is {{ $value | humanizeDuration }} overdue.
