# promtool test rules test/integration/monitoring/alerts.test.yaml
rule_files: [../../../monitoring/alerts.yaml]
evaluation_interval: 1m

tests:
  # Each job has one fault and is named after the only alert that must fire. A full disk also fires NoSpace.
  - interval: 1m
    input_series:
      - { series: 'raftmq_voters{job="NoLeader"}', values: '3x60' }
      - { series: 'raftmq_is_leader{job="NoLeader"}', values: '0x60' }
      # All nodes of this cluster have stopped responding.
      - { series: 'raftmq_voters{job="NoLeader2"}', values: '3x9 stale' }
      - { series: 'raftmq_is_leader{job="NoLeader2"}', values: '1x9 stale' }

      - { series: 'raftmq_requests_refused_total{job="RequestsFail", code="BUSY"}', values: '0+2x60' }
      - { series: 'raftmq_requests_refused_total{job="RequestsFail", code="BAD_REQUEST"}', values: '0+50x60' }
      - { series: 'raftmq_requests_total{job="RequestsFail", op="put", result="ok"}', values: '0+100x60' }

      - { series: 'raftmq_leader_changes_total{job="LeaderChanges"}', values: '0+1x60' }
      - { series: 'raftmq_members{job="LeaderChanges"}', values: '3x60' }

      - { series: 'up{job="NodeDown", instance="a"}', values: '1x9 0x50' }
      - { series: 'raftmq_node_info{job="NodeDown", instance="a"}', values: '1x9 stale' }
      - { series: 'up{job="something else"}', values: '0x60' }

      - { series: 'process_start_time_seconds{job="NodeRestarts", instance="a"}', values: '0+60x60' }
      - { series: 'raftmq_ready{job="NodeRestarts", instance="a"}', values: '0x60' }

      - { series: 'raftmq_failures_tolerated{job="MajorityAtRisk", instance="a"}', values: '0x30 stale' }
      - { series: 'raftmq_failures_tolerated{job="MajorityAtRisk", instance="b"}', values: '_x30 0x30' }
      - { series: 'raftmq_voters{job="MajorityAtRisk"}', values: '3x60' }
      - { series: 'raftmq_is_leader{job="MajorityAtRisk"}', values: '1x60' }

      - { series: 'raftmq_ready_check{job="NodeCutOff", instance="a", check="leader"}', values: '0x60' }
      - { series: 'raftmq_is_leader{job="NodeCutOff", instance="b"}', values: '1x60' }

      - { series: 'raftmq_link_up{job="LinkDown", instance="a", peer="2"}', values: '0x60' }
      - { series: 'raftmq_node_info{job="LinkDown", instance="b", node="2"}', values: '1x60' }

      - { series: 'raftmq_ready_check{job="NodeBehind", check="database"}', values: '0x60' }
      - { series: 'raftmq_snapshot_attempts{job="SnapshotsRepeated"}', values: '3x60' }
      - { series: 'raftmq_conflicting_nodes{job="SplitCluster", reason="cluster"}', values: '1x60' }
      - { series: 'raftmq_conflicting_nodes{job="SplitCluster", reason="data"}', values: '0x60' }
      - { series: 'raftmq_conflicting_nodes{job="NodeRejected", reason="machine"}', values: '1x60' }
      - { series: 'raftmq_databases_differing{job="DatabasesDiffer"}', values: '1x60' }
      - { series: 'raftmq_database_damaged{job="DatabaseDamaged"}', values: '1x60' }
      - { series: 'raftmq_uptime_milliseconds{job="DatabaseDamaged"}', values: '0+60000x60' }
      - { series: 'raftmq_database_damaged{job="damaged four days ago"}', values: '1x60' }
      - { series: 'raftmq_uptime_milliseconds{job="damaged four days ago"}', values: '345600000+60000x60' }
      - { series: 'raftmq_slow_consumers_total{job="SlowConsumers", action="drop-events"}', values: '0+1x60' }
      - { series: 'raftmq_queue_jobs{job="QueueDeadLetters", queue="a", state="dead"}', values: '2x60' }
      - { series: 'raftmq_queue_jobs{job="QueueDeadLetters", queue="b", state="dead"}', values: '0x60' }
      - { series: 'raftmq_queue_jobs{job="QueueDeadLetters", queue="b", state="ready"}', values: '5x60' }
      - { series: 'raftmq_is_leader{job="QueueDeadLetters"}', values: '1x60' }
      - { series: 'raftmq_other_queues_dead_jobs{job="QueueDeadLetters2"}', values: '1x60' }
      - { series: 'raftmq_is_leader{job="QueueDeadLetters2"}', values: '1x60' }
      - { series: 'raftmq_snapshots_total{job="SnapshotsFail", event="failed"}', values: '0x30 1x30' }
      - { series: 'raftmq_ready_check{job="DiskStalled", check="disk"}', values: '0x60' }

      # The data grows.
      - { series: 'raftmq_disk_data_bytes{job="DiskFilling"}', values: '500+1x60' }
      - { series: 'raftmq_disk_data_limit_bytes{job="DiskFilling"}', values: '1000x60' }
      # Another program fills the disk.
      - { series: 'raftmq_disk_data_bytes{job="DiskFilling2"}', values: '10x60' }
      - { series: 'raftmq_disk_data_limit_bytes{job="DiskFilling2"}', values: '1000-5x60' }
      - { series: 'raftmq_disk_free_bytes{job="DiskFilling2"}', values: '5000-25x60' }
      - { series: 'raftmq_disk_size_bytes{job="DiskFilling2"}', values: '20000x60' }

      # Another program has filled the disk.
      - { series: 'raftmq_no_space{job="DiskFull", limit="disk"}', values: '1x60' }
      - { series: 'raftmq_disk_free_bytes{job="DiskFull"}', values: '3x60' }
      - { series: 'raftmq_disk_required_bytes{job="DiskFull"}', values: '10x60' }
      # A follower with a small disk has fallen behind, although its disk has not stalled.
      - { series: 'raftmq_no_space{job="DiskFull2", limit="disk"}', values: '1x60' }
      - { series: 'raftmq_disk_free_bytes{job="DiskFull2"}', values: '30x60' }
      - { series: 'raftmq_disk_required_bytes{job="DiskFull2"}', values: '10x60' }
      - { series: 'raftmq_ready_check{job="DiskFull2", check="disk"}', values: '0x60' }

      - { series: 'raftmq_no_space{job="NoSpace", limit="disk"}', values: '1x60' }
      - { series: 'raftmq_disk_free_bytes{job="NoSpace"}', values: '30x60' }
      - { series: 'raftmq_disk_required_bytes{job="NoSpace"}', values: '10x60' }
      - { series: 'raftmq_no_space{job="NoSpace2", limit="quota"}', values: '1x60' }
      - { series: 'raftmq_is_leader{job="NoSpace2"}', values: '1x60' }

      - { series: 'raftmq_database_stored_bytes{job="SpaceLow"}', values: '86x60' }
      - { series: 'raftmq_database_quota_bytes{job="SpaceLow"}', values: '100x60' }
      - { series: 'raftmq_disk_data_bytes{job="SpaceLow2"}', values: '86x60' }
      - { series: 'raftmq_disk_data_limit_bytes{job="SpaceLow2"}', values: '100x60' }

      # These fire no alert: a large disk that is mostly in use but has room for the data, data below the
      # warning level, a burst on an empty disk, and the quota of a follower.
      - { series: 'raftmq_disk_data_bytes{job="roomy"}', values: '10x60' }
      - { series: 'raftmq_disk_data_limit_bytes{job="roomy"}', values: '6000x60' }
      - { series: 'raftmq_disk_free_bytes{job="roomy"}', values: '30000x60' }
      - { series: 'raftmq_disk_size_bytes{job="roomy"}', values: '1000000x60' }
      - { series: 'raftmq_disk_required_bytes{job="roomy"}', values: '100x60' }
      - { series: 'raftmq_no_space{job="roomy", limit="disk"}', values: '0x60' }
      - { series: 'raftmq_disk_data_bytes{job="below"}', values: '84x60' }
      - { series: 'raftmq_disk_data_limit_bytes{job="below"}', values: '100x60' }
      - { series: 'raftmq_database_stored_bytes{job="below"}', values: '84x60' }
      - { series: 'raftmq_database_quota_bytes{job="below"}', values: '0x60' }
      - { series: 'raftmq_disk_data_bytes{job="burst"}', values: '0+5x60' }
      - { series: 'raftmq_disk_data_limit_bytes{job="burst"}', values: '1000x60' }
      - { series: 'raftmq_disk_free_bytes{job="burst"}', values: '4000x60' }
      - { series: 'raftmq_disk_size_bytes{job="burst"}', values: '5000x60' }
      - { series: 'raftmq_no_space{job="follower", limit="quota"}', values: '1x60' }
      - { series: 'raftmq_is_leader{job="follower"}', values: '0x60' }

      - { series: 'raftmq_log_sync_duration_seconds_bucket{job="SlowSyncs", le="0.25"}', values: '0+90x60' }
      - { series: 'raftmq_log_sync_duration_seconds_bucket{job="SlowSyncs", le="1"}', values: '0+100x60' }
      - { series: 'raftmq_log_sync_duration_seconds_bucket{job="SlowSyncs", le="+Inf"}', values: '0+100x60' }

      - { series: 'raftmq_event_loop_delay_seconds_bucket{job="LoopStalls", le="0.1"}', values: '0+580x60' }
      - { series: 'raftmq_event_loop_delay_seconds_bucket{job="LoopStalls", le="1"}', values: '0+600x60' }
      - { series: 'raftmq_event_loop_delay_seconds_bucket{job="LoopStalls", le="+Inf"}', values: '0+600x60' }

      - { series: 'raftmq_event_loop_active_seconds_total{job="LoopBusy"}', values: '0+58x60' }

      - { series: 'process_open_fds{job="FilesShort", instance="a"}', values: '90x60' }
      - { series: 'process_max_fds{job="FilesShort", instance="a"}', values: '100x60' }
      - { series: 'raftmq_node_info{job="FilesShort", instance="a"}', values: '1x60' }

      - { series: 'raftmq_is_leader{job="QueueBacklogOld", instance="a"}', values: '1x60' }
      - { series: 'raftmq_queue_oldest_age_seconds{job="QueueBacklogOld", instance="a", queue="old"}', values: '0+60x60' }
      - { series: 'raftmq_queue_oldest_age_seconds{job="QueueBacklogOld", instance="a", queue="busy"}', values: '600x60' }
      - { series: 'raftmq_other_queues_oldest_age_seconds{job="QueueBacklogOld", instance="a"}', values: '0x60' }
      # This follower is cut off, and still has a job that has long been acknowledged.
      - { series: 'raftmq_is_leader{job="QueueBacklogOld", instance="b"}', values: '0x60' }
      - { series: 'raftmq_queue_oldest_age_seconds{job="QueueBacklogOld", instance="b", queue="busy"}', values: '2000x60' }
      # The queue has no time series of its own.
      - { series: 'raftmq_is_leader{job="QueueBacklogOld2", instance="a"}', values: '1x60' }
      - { series: 'raftmq_queue_oldest_age_seconds{job="QueueBacklogOld2", instance="a", queue="idle"}', values: '0x60' }
      - { series: 'raftmq_other_queues_oldest_age_seconds{job="QueueBacklogOld2", instance="a"}', values: '0+60x60' }
      - { series: 'raftmq_is_leader{job="QueueBacklogOld3", instance="a"}', values: '1x60' }
      - { series: 'raftmq_queue_oldest_age_seconds{job="QueueBacklogOld3", instance="a", queue="q"}', values: '0+60x60' }
      - { series: 'raftmq_queue_startable_jobs{job="QueueBacklogOld3", instance="a", queue="q"}', values: '5x60' }
      # One group is paused, and the workers keep up with the others.
      - { series: 'raftmq_is_leader{job="QueueBlocked", instance="a"}', values: '1x60' }
      - { series: 'raftmq_queue_oldest_age_seconds{job="QueueBlocked", instance="a", queue="q"}', values: '0+60x60' }
      - { series: 'raftmq_queue_startable_jobs{job="QueueBlocked", instance="a", queue="q"}', values: '0x16 3 0 2 1 0 4x2 0 1 0x35' }
      - { series: 'raftmq_is_leader{job="QueueBlocked", instance="b"}', values: '0x60' }
      - { series: 'raftmq_queue_oldest_age_seconds{job="QueueBlocked", instance="b", queue="q"}', values: '0+60x60' }
      - { series: 'raftmq_queue_startable_jobs{job="QueueBlocked", instance="b", queue="q"}', values: '9x60' }
      - { series: 'raftmq_is_leader{job="QueueNearlyFull", instance="a"}', values: '1x60' }
      - { series: 'raftmq_queue_bytes{job="QueueNearlyFull", instance="a", queue="full"}', values: '90x60' }
      - { series: 'raftmq_queue_limit_bytes{job="QueueNearlyFull", instance="a", queue="full"}', values: '100x60' }
      - { series: 'raftmq_queue_bytes{job="QueueNearlyFull", instance="a", queue="large"}', values: '90x60' }
      - { series: 'raftmq_queue_limit_bytes{job="QueueNearlyFull", instance="a", queue="large"}', values: '1000x60' }
      # The queue has no time series of its own.
      - { series: 'raftmq_is_leader{job="QueueNearlyFull2", instance="a"}', values: '1x60' }
      - { series: 'raftmq_other_queues_usage_ratio{job="QueueNearlyFull2", instance="a"}', values: '0.9x60' }

      - { series: 'raftmq_handshakes_refused_total{job="NodesRefused", port="peer"}', values: '0+1x60' }
      - { series: 'raftmq_handshakes_refused_total{job="NodesRefused", port="client"}', values: '0+9x60' }
      - { series: 'raftmq_key_problems{job="KeysUnusable"}', values: '1x60' }
      - { series: 'raftmq_cluster_version_spoken{job="UpgradeUnfinished", instance="a"}', values: '3x60' }
      - { series: 'raftmq_cluster_version{job="UpgradeUnfinished"}', values: '2x60' }
      - { series: 'raftmq_log_messages_total{job="ErrorsLogged", level="error"}', values: '0x50 1x10' }
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="RaftmqNoLeader", job="NoLeader"}', value: 1 }
          - { labels: '{alertname="RaftmqNoLeader", job="NoLeader2"}', value: 1 }
          - { labels: '{alertname="RaftmqRequestsFail", job="RequestsFail"}', value: 1 }
          - { labels: '{alertname="RaftmqLeaderChanges", job="LeaderChanges"}', value: 1 }
          - { labels: '{alertname="RaftmqNodeDown", job="NodeDown"}', value: 1 }
          - { labels: '{alertname="RaftmqNodeRestarts", job="NodeRestarts"}', value: 1 }
          - { labels: '{alertname="RaftmqMajorityAtRisk", job="MajorityAtRisk"}', value: 1 }
          - { labels: '{alertname="RaftmqNodeCutOff", job="NodeCutOff"}', value: 1 }
          - { labels: '{alertname="RaftmqLinkDown", job="LinkDown"}', value: 1 }
          - { labels: '{alertname="RaftmqNodeBehind", job="NodeBehind"}', value: 1 }
          - { labels: '{alertname="RaftmqSnapshotsRepeated", job="SnapshotsRepeated"}', value: 1 }
          - { labels: '{alertname="RaftmqSplitCluster", job="SplitCluster"}', value: 1 }
          - { labels: '{alertname="RaftmqNodeRejected", job="NodeRejected"}', value: 1 }
          - { labels: '{alertname="RaftmqDatabasesDiffer", job="DatabasesDiffer"}', value: 1 }
          - { labels: '{alertname="RaftmqDatabaseDamaged", job="DatabaseDamaged"}', value: 1 }
          - { labels: '{alertname="RaftmqSlowConsumers", job="SlowConsumers"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueDeadLetters", job="QueueDeadLetters"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueDeadLetters", job="QueueDeadLetters2"}', value: 1 }
          - { labels: '{alertname="RaftmqSnapshotsFail", job="SnapshotsFail"}', value: 1 }
          - { labels: '{alertname="RaftmqDiskStalled", job="DiskStalled"}', value: 1 }
          - { labels: '{alertname="RaftmqDiskFilling", job="DiskFilling"}', value: 1 }
          - { labels: '{alertname="RaftmqDiskFull", job="DiskFull"}', value: 1 }
          - { labels: '{alertname="RaftmqDiskFilling", job="DiskFilling2"}', value: 1 }
          - { labels: '{alertname="RaftmqDiskFull", job="DiskFull2"}', value: 1 }
          - { labels: '{alertname="RaftmqNoSpace", job="DiskFull"}', value: 1 }
          - { labels: '{alertname="RaftmqNoSpace", job="DiskFull2"}', value: 1 }
          - { labels: '{alertname="RaftmqNoSpace", job="NoSpace2"}', value: 1 }
          - { labels: '{alertname="RaftmqSpaceLow", job="SpaceLow2"}', value: 1 }
          - { labels: '{alertname="RaftmqNoSpace", job="NoSpace"}', value: 1 }
          - { labels: '{alertname="RaftmqSpaceLow", job="SpaceLow"}', value: 1 }
          - { labels: '{alertname="RaftmqSlowSyncs", job="SlowSyncs"}', value: 1 }
          - { labels: '{alertname="RaftmqLoopStalls", job="LoopStalls"}', value: 1 }
          - { labels: '{alertname="RaftmqLoopBusy", job="LoopBusy"}', value: 1 }
          - { labels: '{alertname="RaftmqFilesShort", job="FilesShort"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueBacklogOld", job="QueueBacklogOld"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueBacklogOld", job="QueueBacklogOld2"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueBacklogOld", job="QueueBacklogOld3"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueBlocked", job="QueueBlocked"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueNearlyFull", job="QueueNearlyFull"}', value: 1 }
          - { labels: '{alertname="RaftmqQueueNearlyFull", job="QueueNearlyFull2"}', value: 1 }
          - { labels: '{alertname="RaftmqNodesRefused", job="NodesRefused"}', value: 1 }
          - { labels: '{alertname="RaftmqKeysUnusable", job="KeysUnusable"}', value: 1 }
          - { labels: '{alertname="RaftmqErrorsLogged", job="ErrorsLogged"}', value: 1 }
      # The upgrade alert stays pending for a day.
      - expr: count by (alertname, job) (ALERTS{alertstate="pending"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="RaftmqUpgradeUnfinished", job="UpgradeUnfinished"}', value: 1 }

  # No alert fires when three nodes are each stopped for two minutes in turn while they are the leader.
  # No alert fires for a single-node cluster either, although it tolerates no failure.
  - interval: 1m
    input_series:
      - { series: 'up{job="r", instance="a"}', values: '1x9 0 0 1x50' }
      - { series: 'up{job="r", instance="b"}', values: '1x13 0 0 1x46' }
      - { series: 'up{job="r", instance="c"}', values: '1x17 0 0 1x42' }
      - { series: 'raftmq_node_info{job="r", instance="a", node="1"}', values: '1x9 stale _ 1x50' }
      - { series: 'raftmq_node_info{job="r", instance="b", node="2"}', values: '1x13 stale _ 1x46' }
      - { series: 'raftmq_node_info{job="r", instance="c", node="3"}', values: '1x17 stale _ 1x42' }
      - { series: 'raftmq_voters{job="r", instance="a"}', values: '3x9 stale _ 3x50' }
      - { series: 'raftmq_voters{job="r", instance="b"}', values: '3x13 stale _ 3x46' }
      - { series: 'raftmq_members{job="r", instance="b"}', values: '3x13 stale _ 3x46' }
      - { series: 'raftmq_is_leader{job="r", instance="a"}', values: '1x9 stale _ 0x50' }
      - { series: 'raftmq_is_leader{job="r", instance="b"}', values: '0x10 1x2 stale _ 0x46' }
      - { series: 'raftmq_is_leader{job="r", instance="c"}', values: '0x14 1x2 stale _ 0x42' }
      - { series: 'raftmq_is_leader{job="r", instance="d"}', values: '0x18 1x42' }
      - { series: 'raftmq_failures_tolerated{job="r", instance="b"}', values: '_x10 0 1 1 stale' }
      - { series: 'raftmq_failures_tolerated{job="r", instance="c"}', values: '_x14 0 1 1 stale' }
      - { series: 'raftmq_leader_changes_total{job="r", instance="a"}', values: '1x9 stale _ 1 1 2 2 2 2 3x46' }
      - { series: 'raftmq_ready_check{job="r", instance="a", check="leader"}', values: '1x9 stale _ 0 1x50' }
      - { series: 'raftmq_ready_check{job="r", instance="a", check="database"}', values: '1x9 stale _ 0 0 0 1x50' }
      - { series: 'raftmq_link_up{job="r", instance="b", peer="1"}', values: '1x9 0 0 1x50' }
      - { series: 'process_start_time_seconds{job="r", instance="a"}', values: '1x9 stale _ 700x50' }
      - { series: 'raftmq_log_messages_total{job="r", instance="a", level="error"}', values: '0x9 stale _ 0x50' }
      - { series: 'raftmq_requests_total{job="r", op="put", result="ok"}', values: '0+600x60' }
      - { series: 'raftmq_requests_refused_total{job="r", code="LEADERSHIP_LOST"}', values: '0x9 20x4 40x4 60x43' }
      - { series: 'raftmq_cluster_version_spoken{job="r", instance="a"}', values: '2x9 stale _ 3x50' }
      - { series: 'raftmq_cluster_version{job="r", instance="b"}', values: '2x20 3x40' }
      - { series: 'raftmq_failures_tolerated{job="one"}', values: '0x60' }
      - { series: 'raftmq_voters{job="one"}', values: '1x60' }
      - { series: 'raftmq_is_leader{job="one"}', values: '1x60' }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: [] }

  # No alert fires for a key rotation with five minutes between restarts, or for a node that receives a snapshot
  # for ten minutes when the data takes half of its limit. One fires for two voters, and for a node that was never added.
  - interval: 1m
    input_series:
      - { series: 'raftmq_handshakes_refused_total{job="rotation", port="peer"}', values: '0x4 2x4 4x4 6x4 8x4 10x35' }
      - { series: 'raftmq_is_leader{job="join", instance="a"}', values: '1x60' }
      - { series: 'raftmq_disk_data_bytes{job="join", instance="a"}', values: '500x60' }
      - { series: 'raftmq_ready_check{job="join", instance="b", check="member"}', values: '0x10 1x49' }
      - { series: 'raftmq_ready_check{job="join", instance="b", check="database"}', values: '0x10 1x49' }
      - { series: 'raftmq_disk_data_bytes{job="join", instance="b"}', values: '0x10 500x49' }
      - { series: 'raftmq_disk_data_limit_bytes{job="join", instance="b"}', values: '1000x60' }
      - { series: 'raftmq_is_leader{job="two", instance="a"}', values: '1x60' }
      - { series: 'raftmq_voters{job="two", instance="a"}', values: '2x60' }
      - { series: 'raftmq_failures_tolerated{job="two", instance="a"}', values: '0x60' }
      - { series: 'raftmq_ready_check{job="two", instance="b", check="member"}', values: '0x60' }
      - { series: 'raftmq_ready_check{job="two", instance="b", check="database"}', values: '1x60' }
    promql_expr_test:
      - expr: count by (alertname, job) (count_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="RaftmqMajorityAtRisk", job="two"}', value: 1 }
          - { labels: '{alertname="RaftmqNodeCutOff", job="two"}', value: 1 }
