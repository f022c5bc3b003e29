# Alerts for kvd. doc/troubleshooting.md says for each of them what to do.
#
# critical: clients are not served, or data is in danger. warning: look today. info: good to know.
groups:
  - name: kvd-nodes
    rules:
      - alert: KvdNoMajority
        expr: >-
          sum by (job, cluster) (up{job="kvd"} unless on (job, instance) last_over_time(kvd_standby[7d]) == 1)
          <= count by (job, cluster) (up{job="kvd"} unless on (job, instance) last_over_time(kvd_standby[7d]) == 1) / 2
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: 'Cluster "{{ $labels.cluster }}" has no majority: {{ $value }} of its nodes answer'
          description: Half of its nodes or more do not answer. Without a majority the others serve no clients.

      - alert: KvdNodeDown
        expr: up{job="kvd"} == 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} does not answer'
          description: The other nodes go on without it. In a cluster of three, the next failure stops all writes.

      - alert: KvdNoLeader
        expr: kvd_leader_known == 0 unless on (job, instance) kvd_standby == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} knows no leader'
          description: Without a leader, clients can write nothing and get only local reads.

      - alert: KvdLeaderChanges
        expr: max by (job, cluster) (increase(kvd_leader_changes_total[15m])) >= 4
        labels: { severity: warning }
        annotations:
          summary: 'Cluster "{{ $labels.cluster }}" had {{ $value | printf "%.0f" }} leaders in 15 minutes'
          description: At each change, writes wait for about an election timeout.

      - alert: KvdInterrupted
        expr: min by (job, cluster) (increase(kvd_leaderless_seconds_total[15m])) > 30
        labels: { severity: warning }
        annotations:
          summary: 'Cluster "{{ $labels.cluster }}" had no leader for {{ $value | humanizeDuration }} of 15 minutes'
          description: Clients could not write in that time, even if each interruption was short.

      - alert: KvdReplicaBehind
        expr: kvd_replication_lag_seconds > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.peer }} is {{ $value | humanizeDuration }} behind the leader'
          description: Until it has caught up, the newest writes are on fewer nodes than they should be.

      - alert: KvdStandbyBehind
        expr: >-
          count by (job, cluster, peer) ((kvd_replication_lag_seconds > 10 or kvd_peer_up == 0) and kvd_peer_standby == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The standby {{ $labels.peer }} is cut off, or more than 10 s behind'
          description: If the voters' region were lost now, the writes that it lacks would be lost, too.

      - alert: KvdMoveStuck
        expr: kvd_shard_move_stuck == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Data that moves to the shard of {{ $labels.instance }} makes no progress'
          description: Clients are served as before. The other moves to this shard wait.

      - alert: KvdCrashed
        expr: increase(kvd_restarts_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} restarted itself after a crash'
          description: One of its processes ended unexpectedly. No acknowledged write is lost.

      - alert: KvdRestarted
        expr: changes(process_start_time_seconds{job="kvd"}[5m]) > 0
        labels: { severity: info }
        annotations:
          summary: '{{ $labels.instance }} was started in the last 5 minutes'
          description: If nobody restarted it, its log says why it ended.

      - alert: KvdCertificateEnds
        expr: (kvd_tls_certificate_expiry_seconds > 0) - time() < 14 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: 'The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: Put a new one in its place (tls_cert_file, tls_key_file). Afterwards clients refuse to connect.

      - alert: KvdClockWrong
        expr: kvd_clock_error_seconds > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is wrong by {{ $value | humanizeDuration }}'
          description: The cluster follows the other nodes' clocks. If most clocks are wrong, keys may expire early.

  - name: kvd-data
    rules:
      - alert: KvdReplicasDiffer
        expr: kvd_replicas_differ == 1
        labels: { severity: critical }
        annotations:
          summary: 'The nodes of cluster "{{ $labels.cluster }}" do not have the same contents'
          description: '"kvctl cluster" names the node that differs from the majority.'

      - alert: KvdDamage
        expr: increase(kvd_errors_total{code=~"CORRUPT|IO_ERROR"}[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} could not read some of its data ({{ $labels.code }})'
          description: Its log names the file. kvd never serves damaged data, so these reads failed.

      - alert: KvdDamagedTable
        expr: kvd_damaged == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has a damaged table'
          description: Reads of the keys in it fail on this node until it is repaired.

      - alert: KvdShardOutOfService
        expr: kvd_shard_out_of_service == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} serves no keys'
          description: Its shard has lost its data, is a copy, or waits for other shards.

      - alert: KvdShardProblem
        expr: kvd_shard_problems > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} knows of a loss or a lasting outage among the shards'
          description: kvctl doctor names it, and its cure.

      - alert: KvdKeysApart
        expr: increase(kvd_errors_total{code="CROSS_SHARD"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses requests whose keys are in different shards'
          description: kvctl shard refusals names the keys, and the command that unites them.

      - alert: KvdLogLost
        expr: kvd_recovers_log == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is still getting back log that was damaged'
          description: It does not vote until other nodes have sent it everything.

      - alert: KvdWritesRefused
        expr: kvd_writes_refused == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} refuses writes because its disk is full'
          description: Reads and deletes go on. Writes resume by themselves once there is space.

      - alert: KvdDiskFullSoon
        expr: predict_linear(kvd_disk_free_bytes[1h], 4 * 3600) < kvd_disk_needed_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} will refuse writes within 4 hours'
          description: That is when its disk is full, if it goes on filling as in the last hour.

      - alert: KvdLimitRefuses
        expr: sum by (job, cluster, limit) (increase(kvd_limit_refusals_total[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The size limit "{{ $labels.limit }}" of cluster "{{ $labels.cluster }}" refuses writes'
          description: A quota is full, or a cache cannot make room. Other keys are not affected.

      - alert: KvdMetadataFull
        expr: kvd_metadata_used_bytes / kvd_metadata_size_bytes > 0.75
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has used {{ $value | humanizePercentage }} of metadata_size'
          description: Writing stops when the list of tables no longer fits.

  - name: kvd-backups
    rules:
      - alert: KvdNoBackup
        expr: max by (job, cluster) (kvd_backup_last_seconds) == 0
        for: 24h
        labels: { severity: warning }
        annotations:
          summary: 'Cluster "{{ $labels.cluster }}" has never had a backup'
          description: Replicas do not protect against a deletion by mistake.

      - alert: KvdBackupOld
        expr: time() - max by (job, cluster) (kvd_backup_last_seconds > 0) > 2 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The newest backup of cluster "{{ $labels.cluster }}" is {{ $value | humanizeDuration }} old'
          description: The job that makes backups has stopped, or it fails.

      # The metric returns to 0 an hour after the archive has ended. The alert stays for a day longer.
      - alert: KvdArchiveStopped
        expr: time() - max by (job, cluster) (max_over_time(kvd_backup_archived_seconds[24h]) > 0) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The archive of cluster "{{ $labels.cluster }}" is {{ $value | humanizeDuration }} behind'
          description: After an hour the nodes no longer keep the log for it, and the archive gets a gap.

  - name: kvd-watches
    rules:
      - alert: KvdWatchesLate
        expr: kvd_notifier_lag_bytes > 16 * 1024 * 1024
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Events on {{ $labels.instance }} are {{ $value | humanize1024 }}B of log behind'
          description: Watchers, subscribers and blocking commands learn of changes late.

      - alert: KvdWatchesTooOld
        expr: increase(kvd_watch_too_old_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Watches on {{ $labels.instance }} keep ending because history is too short'
          description: Their clients miss events, and have to read all their keys again.

      # Some programs let leases expire on purpose, so the last minutes are compared with the hour before.
      - alert: KvdLeasesExpire
        expr: >-
          sum by (job, cluster) (increase(kvd_leases_expired_total[5m]))
          > 10 + sum by (job, cluster) (increase(kvd_leases_expired_total[1h] offset 5m))
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | printf "%.0f" }} leases of cluster "{{ $labels.cluster }}" have expired in 5 minutes'
          description: That is more than in the hour before. Their holders have lost their locks and keys.

  - name: kvd-speed
    rules:
      # The part of the requests that failed, and not through the client's fault.
      # NO_SPACE is left out: a full quota and a full disk have alerts of their own.
      - record: kvd:failed_requests:ratio
        expr: >-
          sum by (job, cluster, instance) (rate(kvd_errors_total{code=~"BUSY|CORRUPT|INTERNAL|IO_ERROR|OUTCOME_UNKNOWN|OUT_OF_MEMORY|TIMEOUT|TOO_MANY_CONNECTIONS"}[5m]))
          / sum by (job, cluster, instance) (rate(kvd_commands_total[5m]))
      - alert: KvdErrors
        expr: kvd:failed_requests:ratio > 0.01
        for: 10m
        labels: { severity: warning }
        annotations: &errors
          summary: '{{ $value | humanizePercentage }} of the requests to {{ $labels.instance }} fail'
          description: kvd_errors_total tells with which errors.
      - alert: KvdErrors
        expr: kvd:failed_requests:ratio > 0.05
        for: 10m
        labels: { severity: critical }
        annotations: *errors

      - record: kvd:log_sync_seconds:p99
        expr: histogram_quantile(0.99, rate(kvd_log_sync_duration_seconds_bucket[5m]))
      - alert: KvdSlowDisk
        expr: kvd:log_sync_seconds:p99 > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: &disk
          summary: 'One in 100 syncs of the log takes over {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          description: Each write waits for such a sync.
      - alert: KvdSlowDisk
        expr: kvd:log_sync_seconds:p99 > 1
        for: 10m
        labels: { severity: critical }
        annotations: *disk

      - alert: KvdSlowCommits
        expr: histogram_quantile(0.99, rate(kvd_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One in 100 commits takes over {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          description: A commit waits for the disks of a majority, and for the network between them.

      - alert: KvdSlowRequests
        expr: >-
          histogram_quantile(0.99, rate(kvd_request_duration_seconds_bucket{command=~"get|mget|put|delete|incr"}[5m]))
          > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One in 100 {{ $labels.command }} requests takes over {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          description: Measured in the server, from the arrival of a request until its answer is ready.

      - alert: KvdWriteStalls
        expr: increase(kvd_write_stalls_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Writes on {{ $labels.instance }} wait for memory'
          description: More is written than the disk takes, so that all memtables are full again and again.

      - alert: KvdConnectionsFull
        expr: kvd_connections / kvd_connections_max > 0.9 or (kvd_connections + kvd_pool_connections) / kvd_pool_connections_max > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has {{ $value | humanizePercentage }} of its connections in use'
          description: When all are, new clients are refused.
