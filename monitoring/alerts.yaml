# Prometheus alerting rules for raftmq. Add this file to `rule_files`, and use one job per cluster.
#
#   severity critical  Clients are affected, or the next failure can cause an outage or data loss. Act immediately.
#   severity warning   One node has a problem, or a critical one is developing. Act by the next working day.
#
# No alert fires during a rolling restart, upgrade, key rotation or membership change of a healthy cluster.
# The commands in the runbooks find the cluster through --config or RAFTMQ_CONFIG. N is the ID of a node.
groups:
  - name: raftmq
    rules:
      # Availability

      # Nodes that are down have no metrics that identify their job as raftmq. This alert and RaftmqNodeDown
      # therefore also read their own ALERTS series, which keeps them firing for as long as the job has targets.
      - alert: RaftmqNoLeader
        expr: |
          (
            max by (job) (last_over_time(raftmq_voters[1d])) > 0
              or max by (job) (last_over_time(ALERTS{alertname="RaftmqNoLeader"}[1d])) and on (job) up
          )
            unless on (job) max by (job) (raftmq_is_leader) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} has no leader, so writes and linearizable reads fail'
          runbook: >-
            No majority of the voters can reach each other. Acknowledged writes are safe. Start the nodes that are
            down: RaftmqNodeDown names them, and the last error in each log gives the reason. If all nodes are
            running, check /readyz and look for peer.down in the logs, which points to the network or a firewall. Only
            if a majority of the disks is permanently lost, stop the remaining nodes and follow
            docs/operating.md#recovering-from-a-lost-majority.
            `raftmq recover DATA/N --cluster NAME --data DIR` prints the plan.

      - alert: RaftmqRequestsFail
        expr: |
          sum by (job, code) (
            rate(raftmq_requests_refused_total{code=~"BUSY|NO_LEADER|NOT_READY|TIMEOUT|LEADERSHIP_LOST"}[5m])
          )
            / on (job) group_left sum by (job) (rate(raftmq_requests_total[5m]))
            > 0.01
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of requests to {{ $labels.job }} fail with {{ $labels.code }}'
          runbook: >-
            BUSY means that the load exceeds what the disks and followers can handle. Find the slow node by its
            fsync latency and follower lag, and reduce the load. TIMEOUT has the same causes, or there is no quorum.
            For NO_LEADER and LEADERSHIP_LOST, see RaftmqLeaderChanges. NOT_READY means that requests reach a node
            that is still starting, so configure the load balancer to check /readyz.

      - alert: RaftmqLeaderChanges
        expr: |
          max by (job) (increase(raftmq_leader_changes_total[30m]))
            > 2 * max by (job) (raftmq_members)
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} had {{ $value | humanize }} leader changes in 30 minutes'
          runbook: >-
            Each leader change briefly interrupts writes. The usual cause is late heartbeats. Check RaftmqLoopStalls
            and RaftmqSlowSyncs, other workloads on the hosts, and the network. If the latency cannot be reduced,
            raise raft.election and raft.heartbeat, one node at a time.

      # Nodes

      - alert: RaftmqNodeDown
        expr: |
          up == 0 and on (job) (
            last_over_time(raftmq_node_info[1d]) or last_over_time(ALERTS{alertname="RaftmqNodeDown"}[1d])
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.instance }} of {{ $labels.job }} is down'
          runbook: >-
            The cluster stays available while a majority is running. The last error in the node's log explains why it
            exited and what to do, and `raftmq doctor DATA/N` checks whether it can start. Restart the node. If its
            disk or host is lost, run `raftmq remove N` and add a node with a new ID.

      - alert: RaftmqNodeRestarts
        expr: |
          changes(process_start_time_seconds[30m]) > 2
            and on (job, instance) last_over_time(raftmq_ready[30m])
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.instance }} restarted {{ $value }} times in 30 minutes'
          runbook: >-
            The node is in a crash loop. Read the last error before each start in its log. If there is none, the
            process was killed: check for out-of-memory kills, and for a liveness probe whose timeout is too short.

      - alert: RaftmqMajorityAtRisk
        expr: |
          min by (job) (raftmq_failures_tolerated) == 0
            and on (job) max by (job) (raftmq_voters) >= 2
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.job }} will lose its quorum if one more node fails'
          runbook: >-
            Only a bare majority of the voters is healthy, or fewer. A voter does not count while it is down, cut off,
            behind or out of disk space, and `raftmq health` shows which. Repair those nodes first. Do not restart
            another node unless `raftmq health --without N` allows it. Remove and replace nodes that are permanently
            lost. Two voters tolerate no failure, so add a third.

      # A new node learns that it is a member only when it has caught up. RaftmqNodeBehind covers it until then.
      - alert: RaftmqNodeCutOff
        expr: |
          raftmq_ready_check{check=~"leader|member|thread"} == 0
            and on (job) max by (job) (raftmq_is_leader) == 1
            unless (raftmq_ready_check{check="member"} and on (job, instance) raftmq_ready_check{check="database"} == 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is running but cut off from {{ $labels.job }} (check: {{ $labels.check }})'
          runbook: >-
            The cluster has a leader, but this node does not know it, cannot reach it, was never added, or is a
            leader that cannot commit. /readyz on the node shows which.
            Look for peer.down, node.refused and mail.refused in its log. Typical causes
            are a firewall, a changed address, an outdated key or a different cluster. If the failing check is
            thread, the thread that serves clients is stuck: save the log for a bug report and restart the node.

      - alert: RaftmqLinkDown
        expr: |
          raftmq_link_up == 0
            and on (job, peer) label_replace(raftmq_node_info, "peer", "$1", "node", "(.*)")
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot reach node {{ $labels.peer }}, which is running'
          runbook: >-
            From this node's host, try to connect to the address that `raftmq members` shows for the other node.
            Typical causes are a one-way firewall rule, or a host name that resolves differently on this host.

      - alert: RaftmqNodeBehind
        expr: raftmq_ready_check{check=~"start|database"} == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The database of {{ $labels.instance }} has been lagging for 15 minutes'
          runbook: >-
            /readyz on the node shows its progress. If it advances, wait, because the node is rebuilding a large
            database. `raftmq members` shows the progress of a node that is receiving a snapshot.
            Otherwise entries arrive faster than the node can apply them. Compare its disk and CPU with
            those of the other nodes, and reduce its load or the write rate.

      - alert: RaftmqSnapshotsRepeated
        expr: raftmq_snapshot_attempts >= 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A follower in {{ $labels.job }} keeps receiving snapshots without catching up'
          runbook: >-
            While the follower receives a snapshot, the leader compacts the entries that it needs next. Raise
            snapshot.keepEntries and snapshot.keepBytes on all nodes so that the log covers the duration of a
            transfer, or reduce the write rate until the follower has caught up. The event snapshot.again in the
            leader's log names the follower.

      # Data

      - alert: RaftmqSplitCluster
        expr: max by (job) (raftmq_conflicting_nodes{reason="cluster"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Two clusters are running as {{ $labels.job }}, and each accepts writes that the other lacks'
          runbook: >-
            A second cluster was created, usually by empty nodes with bootstrap set to majority, or listed alone. Run
            `raftmq health --endpoints ENDPOINT` against each node to see the two sides. Stop the wrong side, and keep
            its data directories, because they may hold acknowledged writes. Then start its nodes with --join and
            empty directories.

      - alert: RaftmqNodeRejected
        expr: max by (job, reason) (max_over_time(raftmq_conflicting_nodes{reason!="cluster"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} rejects a node whose {{ $labels.reason }} does not match'
          runbook: >-
            `raftmq health` and node.refused in the logs name the node. With the reason data, it was restored from a
            different backup, or has the data of another cluster. With machine, it runs a different state machine or
            an outdated one. The last error in its own log says what to do. Leave the other nodes as they are.

      - alert: RaftmqDatabasesDiffer
        expr: raftmq_databases_differing > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The database of {{ $labels.instance }} differs from that of {{ $value }} other nodes'
          runbook: >-
            A node that differs from an agreeing majority stops, and its last error says how to replace it. The field
            differing in /status names it until then. If no node has stopped, there is no such majority: start the
            voters that are down, and follow docs/troubleshooting.md#databases-that-differ. The cause is disk or
            memory corruption, a bug in raftmq, or the code of an embedded machine
            (docs/state-machines.md#states-that-differ).

      # The node finds damage before its first scrape, so a counter would never be seen to increase.
      - alert: RaftmqDatabaseDamaged
        expr: |
          raftmq_database_damaged == 1
            and on (job, instance) raftmq_uptime_milliseconds < 3 * 86400 * 1000
        labels: { severity: warning }
        annotations:
          summary: 'The database of {{ $labels.instance }} was damaged, and the node rebuilt it from the log'
          runbook: >-
            No data is lost, but the disk or the memory of this host may be failing. The event database.note in the
            node's log gives the cause. Check the kernel log, the disk and the memory. If the damage repeats, remove
            the node and add one on another host. The alert ends after three days, or when the node restarts.

      - alert: RaftmqSnapshotsFail
        expr: increase(raftmq_snapshots_total{event=~"failed|damaged"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'Snapshot error on {{ $labels.instance }}: {{ $labels.event }}'
          runbook: >-
            Without snapshots, the log grows until the disk is full. The event failed means that there was not enough
            disk space; see snapshot.failed in the log. The event damaged means that a snapshot failed its checksum on
            arrival and is being sent again. If that repeats, check the leader's snapshots with
            `raftmq doctor DATA/N`.

      # Disks

      # A full node fails the same check when it falls behind, which RaftmqDiskFull reports.
      - alert: RaftmqDiskStalled
        expr: |
          raftmq_ready_check{check="disk"} == 0
            unless on (job, instance) raftmq_no_space{limit="disk"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Disk writes on {{ $labels.instance }} are stalled'
          runbook: >-
            The node does not acknowledge writes that it cannot persist. If it was the leader, it has stepped down.
            Check the volume and the kernel log of the host. If the disk does not recover, stop the node.

      # Only the quota of the leader rejects writes.
      - alert: RaftmqNoSpace
        expr: |
          raftmq_no_space{limit="disk"} == 1
            or raftmq_no_space{limit="quota"} == 1 and on (job, instance) raftmq_is_leader == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has reached its {{ $labels.limit }} limit'
          runbook: >-
            At the quota, or if too few voters have space, publishes and then other writes that add data fail with
            NO_SPACE. `raftmq health` shows the data and the limit of each such node. Delete keys, or drain or purge
            queues. For the limit disk, you can also free up space on that disk or enlarge it, and for the limit
            quota, raise db.quotaBytes on all nodes. The cluster recovers by itself. See docs/operating.md#full-disks.

      # Publishes end at 90% of a limit, and a node warns from 85%.
      - alert: RaftmqSpaceLow
        expr: |
          max by (job, instance, limit) (
            label_replace(raftmq_disk_data_bytes / (raftmq_disk_data_limit_bytes > 0), "limit", "disk", "", "")
              or label_replace(raftmq_database_stored_bytes / (raftmq_database_quota_bytes > 0), "limit", "quota", "", "")
          ) >= 0.85
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The data on {{ $labels.instance }} takes {{ $value | humanizePercentage }} of its {{ $labels.limit }} limit'
          runbook: >-
            Publishes fail with NO_SPACE from 90% of the limit, and other writes that add data from 100%. Delete keys,
            or drain or purge queues. The limit disk is about a fifth of the space that other programs leave, so you
            can also remove their files or enlarge the volume. For the limit quota, raise db.quotaBytes. If only one
            node is near its quota, `raftmq health` shows whether the settings differ. See docs/operating.md#full-disks.

      - alert: RaftmqDiskFull
        expr: |
          raftmq_disk_free_bytes
            and on (job, instance) raftmq_no_space{limit="disk"} == 1
            and on (job, instance) (
              raftmq_disk_free_bytes <= raftmq_disk_required_bytes or raftmq_ready_check{check="disk"} == 0
            )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is full, with {{ $value | humanize1024 }}B free'
          runbook: >-
            The node has no room for its log and its next snapshot, so it falls behind. The disk is not faulty, and a
            restart does not help. Free up space on it or enlarge the volume, after which the node catches up by
            itself. raftmq_disk_used_bytes shows the node's own files, which you must not delete. The rest belongs to
            other programs.

      # The limit falls while another program fills the disk. A short burst on a mostly empty disk is ignored.
      # The trend is that of the cluster's data, because the data of a new node grows from nothing.
      - alert: RaftmqDiskFilling
        expr: |
          predict_linear(max by (job) (raftmq_disk_data_bytes)[6h:], 86400)
            > on (job) group_right () 0.9 * predict_linear(raftmq_disk_data_limit_bytes[6h], 86400)
            and (
              raftmq_disk_data_bytes > 0.4 * raftmq_disk_data_limit_bytes
                or raftmq_disk_free_bytes < 0.4 * raftmq_disk_size_bytes
            )
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'At the current rate, the disk of {{ $labels.instance }} has no room for publishes within a day'
          runbook: >-
            If raftmq_disk_data_bytes is rising, look for a queue that is not drained, or for keys without a TTL. If
            raftmq_disk_data_limit_bytes is falling, another program is filling the disk. Stop the growth, or enlarge
            the volume.

      - alert: RaftmqSlowSyncs
        expr: |
          histogram_quantile(0.99, rate(raftmq_log_sync_duration_seconds_bucket[10m])) > 0.25
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}'
          runbook: >-
            Every write waits for an fsync on a majority of the nodes. Check for other users of this disk, such as
            backups or other services, and for an exhausted IOPS or burst quota. Move the node's data to a dedicated
            disk. Until then, use `raftmq transfer N` to make a node with a faster disk the leader.

      # Capacity

      - alert: RaftmqLoopStalls
        expr: |
          histogram_quantile(0.99, rate(raftmq_event_loop_delay_seconds_bucket[10m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The p99 event loop delay of thread {{ $labels.thread }} on {{ $labels.instance }} is {{ $value | humanizeDuration }}'
          runbook: >-
            Requests and heartbeats are delayed as much, and long delays cause elections. Check for CPU contention or
            container throttling, swapping, and long garbage collections (nodejs_gc_duration_seconds). Migrating or
            pausing a virtual machine has the same effect.

      - alert: RaftmqLoopBusy
        expr: rate(raftmq_event_loop_active_seconds_total[5m]) > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Thread {{ $labels.thread }} on {{ $labels.instance }} is more than 90% busy'
          runbook: >-
            The thread is saturated, so more load only adds latency. If the node is the leader and has spare CPU
            cores, try the threaded runtime. Spread reads over all nodes, and have clients send more requests per
            batch.

      - alert: RaftmqFilesShort
        expr: |
          process_open_fds / process_max_fds > 0.8
            and on (job, instance) raftmq_node_info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptor limit'
          runbook: >-
            Each connection uses a file descriptor, and new clients are rejected at the limit. Raise the limit
            (LimitNOFILE or ulimit -n), and look for an application that opens a new client for each request.

      - alert: RaftmqSlowConsumers
        expr: sum by (job, instance, action) (increase(raftmq_slow_consumers_total[10m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Clients of {{ $labels.instance }} keep reading too slowly ({{ $labels.action }})'
          runbook: >-
            The node limits the replies and events that it keeps for clients that do not read them. With
            reject-requests and drop-replies, their requests fail. With drop-events and reset-subscribers, watchers
            must fetch the changes that they missed. Look for an application that is blocked, paused or behind a
            slow link, and have it send fewer requests at once or watch fewer keys.

      # Queues. These rules read the leader, because a node that is cut off reports old values.
      # An alert without the label `queue` is about the queues that have no time series of their own.

      # One of the next two fires for an old job, depending on whether the queue has had jobs for more workers all along.
      - alert: RaftmqQueueBacklogOld
        expr: |
          max by (job, queue) (
            (raftmq_queue_oldest_age_seconds or raftmq_other_queues_oldest_age_seconds)
              unless min_over_time(raftmq_queue_startable_jobs[10m]) == 0
              and on (job, instance) raftmq_is_leader == 1
          ) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A job in {{ or $labels.queue "a queue" }} of {{ $labels.job }} has waited {{ $value | humanizeDuration }} to start'
          runbook: >-
            No job is lost, but the workers do not keep up. `raftmq queues` shows the counts of every queue. If no job
            is running, start the workers, and check that they use this queue name and a key with the write role. If
            jobs are running but none is acknowledged, the handlers hang or fail, so read their logs and set timeoutMs.
            Otherwise add workers or raise their concurrency. If this alert names no queue, see RaftmqQueueBlocked too.

      # Adjust this for queues that are meant to hold a backlog, such as one with a rate limit.
      - alert: RaftmqQueueBlocked
        expr: |
          max by (job, queue) (
            raftmq_queue_oldest_age_seconds
              and min_over_time(raftmq_queue_startable_jobs[10m]) == 0
              and on (job, instance) raftmq_is_leader == 1
          ) > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A job in {{ $labels.queue }} of {{ $labels.job }} has waited {{ $value | humanizeDuration }} for its group, a pause or a limit'
          runbook: >-
            No job is lost, and more workers do not help. `raftmq queues QUEUE` shows whether the queue is paused or at
            a limit, and how many jobs are HELD by their groups. Run `raftmq queues QUEUE --resume`, or raise the limit.
            For held jobs, `raftmq queues QUEUE --groups` lists the groups, and `raftmq queues QUEUE --group NAME` says
            why one waits: it may be paused or at its rate limit, or its first job may be slow or waiting for a retry.
            See docs/queue-groups.md.

      - alert: RaftmqQueueNearlyFull
        expr: |
          max by (job, queue) (
            (raftmq_queue_bytes / raftmq_queue_limit_bytes or raftmq_other_queues_usage_ratio)
              and on (job, instance) raftmq_is_leader == 1
          ) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The jobs in {{ or $labels.queue "a queue" }} of {{ $labels.job }} use {{ $value | humanizePercentage }} of its size limit'
          runbook: >-
            At the limit, publishes fail with QUEUE_FULL. `raftmq queues` shows which jobs take up the space. For
            ready jobs, see RaftmqQueueBacklogOld and RaftmqQueueBlocked. Dead letters count too, so fix their cause and run
            `raftmq queues QUEUE --retry-dead`, or limit them with `raftmq queues QUEUE --keep-dead COUNT`. If the
            backlog is expected, raise the limit with `raftmq queues QUEUE --max-bytes BYTES`, up to 1 GiB.

      # This can miss every failure if keepDead has a count of 0 or an age below five minutes. For such a queue, alert
      # on the jobs that ended without an acknowledgement, which include those that were removed or purged:
      #
      #   delta((
      #     raftmq_queue_published_total - raftmq_queue_acknowledged_total
      #       - sum without (state) (raftmq_queue_jobs{state!="dead"})
      #   )[10m:]) > 0 and on (job, instance) raftmq_is_leader == 1
      - alert: RaftmqQueueDeadLetters
        expr: |
          max by (job, queue) (
            raftmq_queue_jobs{state="dead"} and on (job, instance) raftmq_is_leader == 1
              or raftmq_other_queues_dead_jobs and on (job, instance) raftmq_is_leader == 1
          ) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'There are {{ $value }} dead letters in {{ or $labels.queue "the other queues" }} of {{ $labels.job }}'
          runbook: >-
            These jobs have failed permanently or kept crashing their workers, and do not run again by themselves.
            They count toward the queue's size limit. `raftmq queues QUEUE --state dead` lists them with the time and
            reason of each failure. Fix the cause, and then run `raftmq queues QUEUE --retry-dead`. Remove those that
            remain with `raftmq queues QUEUE --purge --state dead`, or let them expire with
            `raftmq queues QUEUE --keep-dead-age MS`. If `raftmq queues` counts letters as UNFORWARDED, first make room
            in their dead letter queue or in the cluster, as the leader's log event queue.unforwarded says. Those
            letters do not expire, and get no notice if you retry or remove them.

      # Maintenance

      # This expects a daily backup. For another schedule, change all three durations.
      - alert: RaftmqBackupMissing
        expr: |
          max by (job) (max_over_time(raftmq_last_backup_timestamp_seconds[26h]))
            <= max by (job) (max_over_time(raftmq_last_backup_timestamp_seconds[26h] offset 26h))
        labels: { severity: warning }
        annotations:
          summary: 'The daily backup of {{ $labels.job }} was not taken'
          runbook: >-
            No node has sent a complete backup for more than a day. Read the log of the backup job, which is the unit
            raftmq-backup.service under systemd, and the CronJob raftmq-backup in Kubernetes. Typical causes are a
            backup volume that is full or not mounted, outdated endpoints, and a key that the job cannot read. If
            there is no such job, set one up as docs/operating.md#scheduling-backups describes.

      # Each restart of a key rotation causes a few rejections. A node with a wrong key causes them all the time.
      - alert: RaftmqNodesRefused
        expr: increase(raftmq_handshakes_refused_total{port="peer"}[3m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} is rejecting connections to its peer port ({{ $labels.reason }})'
          runbook: >-
            The event access.refused in the log has the source address, if a key was presented. If that is one of your
            nodes, it has another RAFTMQ_SECRET or cluster key, so correct that. Otherwise an unknown host can reach
            the peer port, and you should restrict access to it.

      - alert: RaftmqKeysUnusable
        expr: raftmq_key_problems > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot use some of its key files'
          runbook: >-
            `raftmq health` names the files and their remedies. A bad client key grants nothing. If the cluster key is
            among them, repair it before you restart the node.

      - alert: RaftmqUpgradeUnfinished
        expr: |
          max by (job) (raftmq_cluster_version_spoken) > max by (job) (raftmq_cluster_version)
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.job }} has not enabled the newest cluster version'
          runbook: >-
            New features stay disabled until every member supports them. `raftmq members --json` shows the version of
            each member. Upgrade the remaining nodes, start those that are down, and remove those that are lost. Also
            remove the clusterVersion setting if it was used to keep rollback possible.

      - alert: RaftmqErrorsLogged
        expr: increase(raftmq_log_messages_total{level="error"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has logged errors'
          runbook: >-
            Read the errors in the node's log. A node logs an error only when an operator needs to act, and each
            message explains the problem and what to do.
