# promtool test rules kvd-alerts-test.yml
#
# For each alert: a cluster in which it fires, and the moment before. Lines of one minute each.
rule_files:
  - kvd-alerts.yml
evaluation_interval: 1m

tests:
  - name: nodes fail one after the other
    interval: 1m
    input_series:
      - { series: 'up{job="kvd", cluster="main", instance="db1"}', values: '1x60' }
      - { series: 'up{job="kvd", cluster="main", instance="db2"}', values: '1x9 0x50' }
      - { series: 'up{job="kvd", cluster="main", instance="db3"}', values: '1x39 0x20' }
      - { series: 'up{job="kvd", cluster="alone", instance="db4"}', values: '1x60' }
      - { series: 'kvd_leader_known{job="kvd", cluster="main", instance="db1"}', values: '1x39 0x20' }
    alert_rule_test:
      - { alertname: KvdNodeDown, eval_time: 29m }
      - alertname: KvdNodeDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db2 }
            exp_annotations:
              summary: db2 does not answer
              description: The other nodes go on without it. In a cluster of three, the next failure stops all writes.
      - { alertname: KvdNoMajority, eval_time: 39m }
      - { alertname: KvdNoMajority, eval_time: 42m }
      - alertname: KvdNoMajority
        eval_time: 43m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main }
            exp_annotations:
              summary: 'Cluster "main" has no majority: 1 of its nodes answer'
              description: Half of its nodes or more do not answer. Without a majority the others serve no clients.
      - { alertname: KvdNoLeader, eval_time: 40m }
      - alertname: KvdNoLeader
        eval_time: 41m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 knows no leader
              description: Without a leader, clients can write nothing and get only local reads.

  - name: a move between shards is stuck
    interval: 1m
    input_series:
      - { series: 'kvd_shard_move_stuck{job="kvd", cluster="main", instance="db1"}', values: '0x5 1x20' }
      - { series: 'kvd_shard_move_stuck{job="kvd", cluster="main", instance="db2"}', values: '0x5 1x5 0x15' }
    alert_rule_test:
      - { alertname: KvdMoveStuck, eval_time: 14m }
      - alertname: KvdMoveStuck
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: Data that moves to the shard of db1 makes no progress
              description: Clients are served as before. The other moves to this shard wait.

  - name: leaders come and go
    interval: 1m
    input_series:
      - { series: 'kvd_leader_changes_total{job="kvd", cluster="main", instance="db1"}', values: '1x20 2 3 4 4x5 5x40' }
      - { series: 'kvd_leader_changes_total{job="kvd", cluster="main", instance="db2"}', values: '1x20 2 3 4 4x5 5x40' }
      - { series: 'kvd_replication_lag_seconds{job="kvd", cluster="main", instance="db1", peer="n2"}', values: '0x9 90x50' }
      - { series: 'kvd_leaderless_seconds_total{job="kvd", cluster="main", instance="db1"}', values: '0x9 10+10x3 40x50' }
      - { series: 'kvd_leaderless_seconds_total{job="kvd", cluster="main", instance="db2"}', values: '0x9 15+15x3 60x50' }
      - { series: 'kvd_leaderless_seconds_total{job="kvd", cluster="cut", instance="db3"}', values: '0x50' }
      - { series: 'kvd_leaderless_seconds_total{job="kvd", cluster="cut", instance="db4"}', values: '0+60x50' }
    alert_rule_test:
      - { alertname: KvdInterrupted, eval_time: 11m }
      - alertname: KvdInterrupted
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main }
            exp_annotations:
              summary: Cluster "main" had no leader for 40s of 15 minutes
              description: Clients could not write in that time, even if each interruption was short.
      - { alertname: KvdLeaderChanges, eval_time: 27m }
      - alertname: KvdLeaderChanges
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main }
            exp_annotations:
              summary: Cluster "main" had 4 leaders in 15 minutes
              description: At each change, writes wait for about an election timeout.
      - { alertname: KvdReplicaBehind, eval_time: 19m }
      - alertname: KvdReplicaBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1, peer: n2 }
            exp_annotations:
              summary: Node n2 is 1m 30s behind the leader
              description: Until it has caught up, the newest writes are on fewer nodes than they should be.

  - name: a standby and one voter are down
    interval: 1m
    input_series:
      - { series: 'up{job="kvd", cluster="main", instance="db1"}', values: '1x20' }
      - { series: 'up{job="kvd", cluster="main", instance="db2"}', values: '1x20' }
      - { series: 'up{job="kvd", cluster="main", instance="db3"}', values: '0x20' }
      - { series: 'up{job="kvd", cluster="main", instance="db4"}', values: '1x2 0x18' }
      - { series: 'kvd_standby{job="kvd", cluster="main", instance="db4"}', values: '1x2' }
      - { series: 'kvd_peer_up{job="kvd", cluster="main", instance="db1", peer="n3"}', values: '0x20' }
      - { series: 'kvd_peer_up{job="kvd", cluster="main", instance="db1", peer="n4"}', values: '1x2 0x18' }
      - { series: 'kvd_peer_standby{job="kvd", cluster="main", instance="db1", peer="n4"}', values: '1x20' }
    alert_rule_test:
      - { alertname: KvdNoMajority, eval_time: 15m }
      - { alertname: KvdStandbyBehind, eval_time: 7m }
      - alertname: KvdStandbyBehind
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, peer: n4 }
            exp_annotations:
              summary: The standby n4 is cut off, or more than 10 s behind
              description: If the voters' region were lost now, the writes that it lacks would be lost, too.

  - name: starts and crashes
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="kvd", cluster="main", instance="db1"}', values: '1000x10 1600x20' }
      - { series: 'process_start_time_seconds{job="other", instance="db1"}', values: '1000x10 1600x20' }
      - { series: 'kvd_restarts_total{job="kvd", cluster="main", instance="db1"}', values: '0x10 1x30' }
    alert_rule_test:
      - { alertname: KvdRestarted, eval_time: 10m }
      - alertname: KvdRestarted
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: info, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 was started in the last 5 minutes
              description: If nobody restarted it, its log says why it ended.
      - { alertname: KvdRestarted, eval_time: 16m }
      - { alertname: KvdCrashed, eval_time: 10m }
      - alertname: KvdCrashed
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 restarted itself after a crash
              description: One of its processes ended unexpectedly. No acknowledged write is lost.

  - name: a certificate ends
    interval: 1m
    input_series:
      - { series: 'kvd_tls_certificate_expiry_seconds{job="kvd", cluster="main", instance="db1"}', values: '1216800x190' }
      - { series: 'kvd_tls_certificate_expiry_seconds{job="kvd", cluster="main", instance="db2"}', values: '0x190' }
    alert_rule_test:
      - { alertname: KvdCertificateEnds, eval_time: 2h }
      - alertname: KvdCertificateEnds
        eval_time: 185m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: The certificate of db1 expires in 13d 22h 55m 0s
              description: Put a new one in its place (tls_cert_file, tls_key_file). Afterwards clients refuse to connect.

  - name: a clock is wrong
    interval: 1m
    input_series:
      - { series: 'kvd_clock_error_seconds{job="kvd", cluster="main", instance="db1"}', values: '3600x20' }
      - { series: 'kvd_clock_error_seconds{job="kvd", cluster="main", instance="db2"}', values: '0x20' }
    alert_rule_test:
      - { alertname: KvdClockWrong, eval_time: 5m }
      - alertname: KvdClockWrong
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: The clock of db1 is wrong by 1h 0m 0s
              description: The cluster follows the other nodes' clocks. If most clocks are wrong, keys may expire early.

  - name: data is in danger
    interval: 1m
    input_series:
      - { series: 'kvd_replicas_differ{job="kvd", cluster="main", instance="db1"}', values: '0x9 1x20' }
      - { series: 'kvd_errors_total{job="kvd", cluster="main", instance="db1", code="CORRUPT"}', values: '0x9 1x20' }
      - { series: 'kvd_errors_total{job="kvd", cluster="main", instance="db1", code="NOT_FOUND"}', values: '0+10x30' }
      - { series: 'kvd_recovers_log{job="kvd", cluster="main", instance="db2"}', values: '0x9 1x20' }
    alert_rule_test:
      - { alertname: KvdReplicasDiffer, eval_time: 9m }
      - alertname: KvdReplicasDiffer
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: The nodes of cluster "main" do not have the same contents
              description: '"kvctl cluster" names the node that differs from the majority.'
      - { alertname: KvdDamage, eval_time: 9m }
      - alertname: KvdDamage
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1, code: CORRUPT }
            exp_annotations:
              summary: db1 could not read some of its data (CORRUPT)
              description: Its log names the file. kvd never serves damaged data, so these reads failed.
      - { alertname: KvdLogLost, eval_time: 19m }
      - alertname: KvdLogLost
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db2 }
            exp_annotations:
              summary: db2 is still getting back log that was damaged
              description: It does not vote until other nodes have sent it everything.

  # 100 GB, 1 GB of them needed, and 20 GB less every hour: full after five.
  - name: a disk fills up
    interval: 1m
    input_series:
      - { series: 'kvd_disk_free_bytes{job="kvd", cluster="main", instance="db1"}', values: '100e9-333333333x297 1e9x60' }
      - { series: 'kvd_disk_needed_bytes{job="kvd", cluster="main", instance="db1"}', values: '1e9x400' }
      - { series: 'kvd_disk_free_bytes{job="kvd", cluster="main", instance="db2"}', values: '100e9-33333333x360' }
      - { series: 'kvd_disk_needed_bytes{job="kvd", cluster="main", instance="db2"}', values: '1e9x400' }
      - { series: 'kvd_writes_refused{job="kvd", cluster="main", instance="db1"}', values: '0x297 1x60' }
      - { series: 'kvd_metadata_used_bytes{job="kvd", cluster="main", instance="db1"}', values: '1e6x9 8e6x300' }
      - { series: 'kvd_metadata_size_bytes{job="kvd", cluster="main", instance="db1"}', values: '10e6x400' }
    alert_rule_test:
      - { alertname: KvdDiskFullSoon, eval_time: 80m }
      - alertname: KvdDiskFullSoon
        eval_time: 90m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 will refuse writes within 4 hours
              description: That is when its disk is full, if it goes on filling as in the last hour.
      - { alertname: KvdWritesRefused, eval_time: 297m }
      - alertname: KvdWritesRefused
        eval_time: 298m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 refuses writes because its disk is full
              description: Reads and deletes go on. Writes resume by themselves once there is space.
      - { alertname: KvdMetadataFull, eval_time: 19m }
      - alertname: KvdMetadataFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 has used 80% of metadata_size
              description: Writing stops when the list of tables no longer fits.

  - name: limits
    interval: 1m
    input_series:
      - { series: 'kvd_limit_refusals_total{job="kvd", cluster="main", instance="db1", limit="0:a:"}', values: '0x9 5x20' }
      - { series: 'kvd_limit_refusals_total{job="kvd", cluster="main", instance="db1", limit="0:b:"}', values: '7x30' }
    alert_rule_test:
      - { alertname: KvdLimitRefuses, eval_time: 9m }
      - alertname: KvdLimitRefuses
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, limit: '0:a:' }
            exp_annotations:
              summary: 'The size limit "0:a:" of cluster "main" refuses writes'
              description: A quota is full, or a cache cannot make room. Other keys are not affected.
      - { alertname: KvdLimitRefuses, eval_time: 20m }

  - name: errors
    interval: 1m
    input_series:
      - { series: 'kvd_commands_total{job="kvd", cluster="main", instance="db1", command="get"}', values: '0+600x60' }
      - { series: 'kvd_commands_total{job="kvd", cluster="main", instance="db1", command="put"}', values: '0+400x60' }
      - { series: 'kvd_errors_total{job="kvd", cluster="main", instance="db1", code="NOT_FOUND"}', values: '0+500x60' }
      - { series: 'kvd_errors_total{job="kvd", cluster="main", instance="db1", code="NO_SPACE"}', values: '0+200x60' }
      - { series: 'kvd_errors_total{job="kvd", cluster="main", instance="db1", code="TIMEOUT"}', values: '0+9x9 81+20x20 481+60x30' }
    alert_rule_test:
      - { alertname: KvdErrors, eval_time: 18m }
      - alertname: KvdErrors
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: 2% of the requests to db1 fail
              description: kvd_errors_total tells with which errors.
      - alertname: KvdErrors
        eval_time: 50m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: 6% of the requests to db1 fail
              description: kvd_errors_total tells with which errors.
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: 6% of the requests to db1 fail
              description: kvd_errors_total tells with which errors.

  # Of 100 each minute, two are slow.
  - name: disks, commits and requests are slow
    interval: 1m
    input_series:
      - { series: 'kvd_log_sync_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="0.01"}', values: '0+98x60' }
      - { series: 'kvd_log_sync_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="1.0"}', values: '0+98x60' }
      - { series: 'kvd_log_sync_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="2.5"}', values: '0+100x60' }
      - { series: 'kvd_log_sync_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="+Inf"}', values: '0+100x60' }
      - { series: 'kvd_commit_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="0.01"}', values: '0+98x60' }
      - { series: 'kvd_commit_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="0.25"}', values: '0+98x60' }
      - { series: 'kvd_commit_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="0.5"}', values: '0+100x60' }
      - { series: 'kvd_commit_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", le="+Inf"}', values: '0+100x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="put", le="0.01"}', values: '0+98x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="put", le="0.1"}', values: '0+98x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="put", le="0.25"}', values: '0+100x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="put", le="+Inf"}', values: '0+100x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="get", le="0.001"}', values: '0+100x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="get", le="+Inf"}', values: '0+100x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="scan", le="0.1"}', values: '0+0x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="scan", le="10.0"}', values: '0+100x60' }
      - { series: 'kvd_request_duration_seconds_bucket{job="kvd", cluster="main", instance="db1", command="scan", le="+Inf"}', values: '0+100x60' }
      - { series: 'kvd_write_stalls_total{job="kvd", cluster="main", instance="db1"}', values: '0x9 1+1x60' }
      - { series: 'kvd_connections{job="kvd", cluster="main", instance="db1"}', values: '90x9 95x60' }
      - { series: 'kvd_connections_max{job="kvd", cluster="main", instance="db1"}', values: '100x60' }
    alert_rule_test:
      - { alertname: KvdSlowDisk, eval_time: 9m }
      - alertname: KvdSlowDisk
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: One in 100 syncs of the log takes over 1.75s on db1
              description: Each write waits for such a sync.
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: One in 100 syncs of the log takes over 1.75s on db1
              description: Each write waits for such a sync.
      - { alertname: KvdSlowCommits, eval_time: 9m }
      - alertname: KvdSlowCommits
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: One in 100 commits takes over 375ms on db1
              description: A commit waits for the disks of a majority, and for the network between them.
      - { alertname: KvdSlowRequests, eval_time: 9m }
      - alertname: KvdSlowRequests
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1, command: put }
            exp_annotations:
              summary: One in 100 put requests takes over 175ms on db1
              description: Measured in the server, from the arrival of a request until its answer is ready.
      - { alertname: KvdWriteStalls, eval_time: 19m }
      - alertname: KvdWriteStalls
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: Writes on db1 wait for memory
              description: More is written than the disk takes, so that all memtables are full again and again.
      - { alertname: KvdConnectionsFull, eval_time: 14m }
      - alertname: KvdConnectionsFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 has 95% of its connections in use
              description: When all are, new clients are refused.

  - name: a table is damaged
    interval: 1m
    input_series:
      - { series: 'kvd_damaged{job="kvd", cluster="main", instance="db1"}', values: '0x4 1x5' }
    alert_rule_test:
      - { alertname: KvdDamagedTable, eval_time: 4m }
      - alertname: KvdDamagedTable
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 has a damaged table
              description: Reads of the keys in it fail on this node until it is repaired.

  - name: one request is refused because its keys are apart
    interval: 1m
    input_series:
      - { series: 'kvd_errors_total{job="kvd", cluster="main", instance="db1", code="CROSS_SHARD"}', values: '0x4 1x30' }
    alert_rule_test:
      - { alertname: KvdKeysApart, eval_time: 3m }
      - alertname: KvdKeysApart
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1, code: CROSS_SHARD }
            exp_annotations:
              summary: db1 refuses requests whose keys are in different shards
              description: kvctl shard refusals names the keys, and the command that unites them.
      - { alertname: KvdKeysApart, eval_time: 30m }

  - name: a shard is missing
    interval: 1m
    input_series:
      - { series: 'kvd_shard_problems{job="kvd", cluster="main", instance="db1"}', values: '1x5' }
    alert_rule_test:
      - { alertname: KvdShardProblem, eval_time: 1m }
      - alertname: KvdShardProblem
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 knows of a loss or a lasting outage among the shards
              description: kvctl doctor names it, and its cure.

  - name: a shard serves no keys
    interval: 1m
    input_series:
      - { series: 'kvd_shard_out_of_service{job="kvd", cluster="main", instance="db1"}', values: '1x5' }
    alert_rule_test:
      - { alertname: KvdShardOutOfService, eval_time: 1m }
      - alertname: KvdShardOutOfService
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: db1 serves no keys
              description: Its shard has lost its data, is a copy, or waits for other shards.

  - name: an archive stops after ten minutes, and the nodes forget it an hour later
    interval: 1m
    input_series:
      - { series: 'kvd_backup_archived_seconds{job="kvd", cluster="main", instance="db1"}', values: '0+60x10 600x59 0x60' }
      - { series: 'kvd_backup_archived_seconds{job="kvd", cluster="none", instance="db2"}', values: '0x130' }
      - { series: 'kvd_backup_archived_seconds{job="kvd", cluster="good", instance="db3"}', values: '0+60x130' }
    alert_rule_test:
      - { alertname: KvdArchiveStopped, eval_time: 25m }
      - alertname: KvdArchiveStopped
        eval_time: 2h
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main }
            exp_annotations:
              summary: The archive of cluster "main" is 1h 50m 0s behind
              description: After an hour the nodes no longer keep the log for it, and the archive gets a gap.

  - name: watches fall behind, and leases expire
    interval: 1m
    input_series:
      - { series: 'kvd_notifier_lag_bytes{job="kvd", cluster="main", instance="db1"}', values: '0x4 33554432x20' }
      - { series: 'kvd_watch_too_old_total{job="kvd", cluster="main", instance="db1"}', values: '0x4 1+1x20' }
      - { series: 'kvd_watch_too_old_total{job="kvd", cluster="main", instance="db2"}', values: '0x4 1x20' }
      - { series: 'kvd_leases_expired_total{job="kvd", cluster="main", instance="db1"}', values: '0x69 40x10' }
      - { series: 'kvd_leases_expired_total{job="kvd", cluster="busy", instance="db3"}', values: '0+20x80' }
    alert_rule_test:
      - { alertname: KvdWatchesLate, eval_time: 9m }
      - alertname: KvdWatchesLate
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: Events on db1 are 32MiB of log behind
              description: Watchers, subscribers and blocking commands learn of changes late.
      - { alertname: KvdWatchesTooOld, eval_time: 14m }
      - alertname: KvdWatchesTooOld
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main, instance: db1 }
            exp_annotations:
              summary: Watches on db1 keep ending because history is too short
              description: Their clients miss events, and have to read all their keys again.
      - { alertname: KvdLeasesExpire, eval_time: 69m }
      - alertname: KvdLeasesExpire
        eval_time: 71m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvd, cluster: main }
            exp_annotations:
              summary: 40 leases of cluster "main" have expired in 5 minutes
              description: That is more than in the hour before. Their holders have lost their locks and keys.
