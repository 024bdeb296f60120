# Alerts for Dure on any engine. In prometheus.yml, add rule_files: [prometheus-rules.yml], a job "dure-app" that scrapes dure.metrics() of
# each application process, and for a cluster a job "dure" that scrapes each node's /metrics.
# Every process and node reports the same metrics for locks, queues, topics and sagas, so those rules take the maximum.
# stores.metrics() of openStores adds the label store. The rules keep it, so each store has its own alerts.
# If one Prometheus scrapes several clusters or applications, give their targets the label cluster. The rules keep it too.
groups:
  - name: dure-cluster
    rules:
      - alert: DureNodeDown
        expr: up{job="dure"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} is not responding"
          description: The cluster keeps working while a majority of nodes is up. Check this node's log for the cause.
      - alert: DureNoLeader
        expr: dure_raft_leader_known == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.instance }} has no leader"
          description: The node rejects requests. If all nodes report this, a majority is down or partitioned.
      - alert: DurePartitionsWithoutLeader
        expr: max by (cluster) (dure_partitions) - sum by (cluster) (dure_partitions_led) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no reachable leader"
          description: Their keys can be neither read nor written. dure status lists them.
      # A node that is cut off sees only its own side, so these rules prefer the leader's view.
      - alert: DureKeyspaceUnavailable
        expr: (max by (keyspace, cluster) (dure_keyspace_available and on (instance, cluster) dure_raft_state{state="leader"} == 1) or max by (keyspace, cluster) (dure_keyspace_available)) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The keyspace {{ $labels.keyspace }} is unavailable"
          description: Some or all of its keys cannot be read or written. dure status names the nodes to start, and the command for a permanent loss.
      - alert: DureKeyspaceUnderReplicated
        expr: max by (keyspace, cluster) (dure_keyspace_configured_replicas - dure_keyspace_live_replicas and on (instance, cluster) dure_raft_state{state="leader"} == 1) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The keyspace {{ $labels.keyspace }} lacks {{ $value }} of its replicas"
          description: dure status shows whether they are catching up or being rebuilt, or the cluster needs another node.
      - alert: DureHintsNotDelivered
        expr: dure_keyspace_hints > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} still holds {{ $value }} keys of {{ $labels.keyspace }} for other nodes"
          description: Reads may miss these writes until their owners have them. dure status shows the handoff, and the nodes to start or reconnect.
      - alert: DureKeyspaceDependsOnOneZone
        expr: max by (keyspace, cluster) (dure_keyspace_survives_zone_loss and on (instance, cluster) dure_raft_state{state="leader"} == 1) == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The keyspace {{ $labels.keyspace }} would not survive the loss of a zone"
          description: Spread the nodes evenly over at least three zones, and give the keyspace more replicas than its quorums need.
      - alert: DureMaintenanceLeftOn
        expr: max by (cluster) (dure_maintenance) == 1
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "Self-healing has been suspended for four hours"
          description: dure member maintenance off resumes it.
      - alert: DureMembersOutOfReach
        expr: dure_unreachable_members > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} cannot reach {{ $value }} members"
          description: Check the network, and the members that this node reports as unreachable in /v1/cluster.
      - alert: DureCopiesDiffer
        expr: dure_copies_differ == 1
        labels: { severity: critical }
        annotations:
          summary: "Replicas have diverged ({{ $labels.instance }})"
          description: No majority agrees on the correct data. Back up each node before you change anything.
      - alert: DureNodeBehind
        expr: dure_raft_commit_index - dure_raft_applied_index > 10000
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} is {{ $value }} entries behind"
          description: It applies entries more slowly than it receives them. Check its disk and CPU.
      - alert: DureReplicaBehind
        # A node that is behind may be hard to scrape, so any node's report counts.
        expr: max by (node, keyspace, unit, cluster) (dure_replica_behind)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} is {{ $value }} {{ $labels.unit }} behind in {{ $labels.keyspace }}"
          description: Stop no other node. dure status shows the progress. If the lag does not shrink, check the node's network, disk and CPU.
      - alert: DureMigrationDue
        # A new node reports 1 until it has caught up, so one node that reports 0 is enough.
        expr: min by (cluster) (dure_store_needs_migration) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The cluster's nodes are upgraded, but its store is not migrated
          description: Topic retention and the metrics of the blocks stand still meanwhile. Stop the applications, take a backup, and run dure migrate.
      - alert: DureEventLoopSlow
        expr: dure_event_loop_delay_seconds{quantile="0.99"} > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has a high event-loop delay"
          description: Its CPU is overloaded. A leader that is delayed for too long loses its leadership.
      - alert: DureRequestsFail
        expr: sum by (instance, cluster) (rate(dure_http_requests_total{status=~"5.."}[5m])) > 0.05 * sum by (instance, cluster) (rate(dure_http_requests_total[5m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 5 % of the requests to {{ $labels.instance }} fail"
          description: The error responses give the cause. dure status shows the state of the cluster.

  # The nodes apply the thresholds, so these rules fire together with dure status, the webhook and the dashboard.
  - name: dure-warnings
    rules:
      - alert: DureCertificateExpiring
        expr: max without (instance) (dure_warning{kind="certificate-expiring"})
        labels: { severity: warning }
        annotations:
          summary: "The certificate {{ $labels.subject }} on node {{ $labels.node }} expires within 30 days"
          description: Renew with dure certificates create, and copy the files to nodes and clients.
      - alert: DureDiskFilling
        expr: max without (instance) (dure_warning{kind="disk-filling"})
        labels: { severity: warning }
        annotations:
          summary: "The disk of node {{ $labels.node }} is filling up"
          description: Add space or delete data, before writes are refused.
      - alert: DureDiskFull
        expr: max without (instance) (dure_warning{kind="disk-full"})
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.node }} is nearly full"
          description: Add space or delete data. New data is refused unless a majority has room.
      - alert: DureLinkDown
        expr: max without (instance) (dure_warning{kind="link-down"})
        labels: { severity: warning }
        annotations:
          summary: "The link {{ $labels.subject }} is down"
          description: dure link list shows the error.
      - alert: DureLinkBehind
        expr: max without (instance) (dure_warning{kind="link-behind"})
        labels: { severity: warning }
        annotations:
          summary: "The link {{ $labels.subject }} is more than a minute behind"
          description: Check the network between the clusters, and their load.
      - alert: DureBackupOld
        expr: max without (instance) (dure_warning{kind="backup-old"})
        labels: { severity: warning }
        annotations:
          summary: "The last backup is too old"
          description: Check the job that runs dure backup, and the space for its files.
      - alert: DureFrequentElections
        expr: max without (instance) (dure_warning{kind="frequent-elections"})
        labels: { severity: warning }
        annotations:
          summary: "The cluster holds frequent elections"
          description: Check CPU, disks and network, or raise --election-timeout.
      - alert: DureLearnerStalled
        expr: max without (instance) (dure_warning{kind="learner-stalled"})
        labels: { severity: warning }
        annotations:
          summary: "The learner {{ $labels.node }} makes no progress"
          description: Check its log, disk and network.

  - name: dure-application
    rules:
      - alert: DureProcessDown
        expr: up{job="dure-app"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The process {{ $labels.instance }} serves no metrics"
          description: It is down, or it refuses the scrape. The targets page of Prometheus shows the error.
      - alert: DureStoreDown
        expr: count by (store, job, cluster) (dure_store_up == 0)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} processes of {{ $labels.job }} cannot reach {{ with $labels.store }}store {{ . }}{{ else }}the store{{ end }}"
          description: "They run no jobs or sagas, and report no metrics for them. dure.health() has the error.{{ with $labels.store }} dure stores status says whether the store is moving or its server is down.{{ end }}"
      - alert: DureStoreFilling
        expr: max without (instance) (dure_store_size_bytes / dure_store_quota_bytes) >= 0.8
        labels: { severity: warning }
        annotations:
          summary: "The etcd of {{ $labels.job }} has used {{ $value | humanizePercentage }} of its storage quota"
          description: Free space with etcdctl compact and etcdctl defrag, or raise --quota-backend-bytes, before writes are refused.
      - alert: DureStoreFull
        expr: max without (instance) (dure_store_full) == 1
        labels: { severity: critical }
        annotations:
          summary: "The etcd of {{ $labels.job }} is full, and refuses new data"
          description: Free space with etcdctl compact and etcdctl defrag, or raise --quota-backend-bytes. Then run etcdctl alarm disarm.
      - alert: DureNotificationQueueFilling
        expr: max by (store, job, cluster) (dure_notification_queue_usage_ratio) >= 0.25
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "PostgreSQL's notification queue is {{ $value | humanizePercentage }} full ({{ $labels.job }}{{ with $labels.store }}, store {{ . }}{{ end }})"
          description: From 50%, workers and watches poll instead. A session that has run LISTEN is staying in a transaction, or is not reading its notifications. Find it in pg_stat_activity, and end it with pg_terminate_backend.
      - alert: DureWorkerFailed
        expr: sum by (store, kind, name, cluster) (dure_workers{state="failed"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} workers of the {{ $labels.kind }} {{ $labels.name }} have a permanent error{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: The application's log and dure.health() have the error, such as a missing role.
      - alert: DureWorkerDegraded
        expr: sum by (store, kind, name, cluster) (dure_workers{state="degraded"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The handler of the {{ $labels.kind }} {{ $labels.name }} keeps failing{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: The application's log and dure.health() have the error. The work is still being retried.

  - name: dure-blocks
    rules:
      - alert: DureMetricsMissing
        expr: max by (store, collector, cluster) (dure_collector_success) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No process can read the metrics of {{ $labels.collector }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: Their alerts cannot fire. The application logs the cause as metrics-incomplete.
      - alert: DureDeadJobs
        expr: max by (store, queue, cluster) (dure_queue_dead_letters) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} jobs of the queue {{ $labels.queue }} were dead-lettered{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure dead-letter list {{ $labels.queue }}{{ with $labels.store }} --store {{ . }}{{ end }} shows the errors, and dure dead-letter replay{{ with $labels.store }} --store {{ . }}{{ end }} retries them."
      - alert: DureJobsRetrying
        expr: max by (store, queue, cluster) (dure_queue_retrying_jobs) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} jobs of the queue {{ $labels.queue }} are waiting for a retry{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure job list {{ $labels.queue }} --state delayed{{ with $labels.store }} --store {{ . }}{{ end }} shows the errors. By default they are retried for 23 hours."
      - alert: DureDeadEvents
        expr: max by (store, topic, group, cluster) (dure_group_dead_letters) > 0
        labels: { severity: warning }
        annotations:
          summary: "The consumer group {{ $labels.group }} has dead-lettered {{ $value }} events of {{ $labels.topic }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure dead-letter list {{ $labels.group }}{{ with $labels.store }} --store {{ . }}{{ end }} shows the errors, and dure dead-letter replay{{ with $labels.store }} --store {{ . }}{{ end }} retries them."
      - alert: DureQueueWaits
        expr: max by (store, queue, cluster) (dure_queue_oldest_wait_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job of the queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "There are too few workers, or none, or the queue is paused. dure queue list{{ with $labels.store }} --store {{ . }}{{ end }} shows which."
      - alert: DureStoredScheduleMissed
        expr: max by (store, queue, cluster) (dure_queue_schedule_overdue_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A schedule of the queue {{ $labels.queue }} is {{ $value | humanizeDuration }} overdue{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: The queue has no worker, and only workers fire its schedules.
      - alert: DureScheduleMissed
        expr: max by (store, schedule, cluster) (dure_schedule_overdue_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The schedule {{ $labels.schedule }} is {{ $value | humanizeDuration }} overdue{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "No process declares it. If it is no longer needed, run dure schedule remove {{ $labels.schedule }}{{ with $labels.store }} --store {{ . }}{{ end }}."
      - alert: DureScheduleFailed
        expr: max by (store, schedule, cluster) (dure_schedule_last_run_failed) == 1
        labels: { severity: warning }
        annotations:
          summary: "The last run of the schedule {{ $labels.schedule }} failed{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure schedule list {{ $labels.schedule }}{{ with $labels.store }} --store {{ . }}{{ end }} shows the error."
      - alert: DureGroupBehind
        expr: max by (store, topic, group, cluster) (dure_group_lag_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The consumer group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: Its members are too slow, paused because a dependency is down, or not running.
      - alert: DureProjectionBehind
        # A running rebuild works through old events, so their age is no fault.
        expr: max by (store, projection, version, cluster) (dure_projection_lag_seconds and (dure_projection_live == 1 or dure_projection_processes == 0)) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Version {{ $labels.version }} of the projection {{ $labels.projection }} is {{ $value | humanizeDuration }} behind{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "It is too slow, stuck, or run by no process, and its source retains the events. dure projection list{{ with $labels.store }} --store {{ . }}{{ end }} says which."
      - alert: DureProjectionStuck
        expr: max by (store, projection, version, cluster) (dure_projection_stuck) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Version {{ $labels.version }} of the projection {{ $labels.projection }} is stuck{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure projection list{{ with $labels.store }} --store {{ . }}{{ end }} shows the error and its repair."
      - alert: DureOutboxBehind
        expr: max by (store, topic, cluster) (dure_outbox_oldest_wait_seconds) > 60
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An event of {{ $labels.topic }} has waited in the outbox for {{ $value | humanizeDuration }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: Kafka is unreachable, no running process may relay the topic, or the relay is paused after a restore. The log of the application says which.
      - alert: DureOutboxDeadLetters
        expr: max by (store, topic, cluster) (dure_outbox_dead_letters) > 0
        labels: { severity: warning }
        annotations:
          summary: "Kafka has refused {{ $value }} events of {{ $labels.topic }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure dead-letter list +outbox{{ with $labels.store }} --store {{ . }}{{ end }} shows the errors, and dure dead-letter replay{{ with $labels.store }} --store {{ . }}{{ end }} retries them."
      - alert: DureSagaStuck
        expr: max by (store, saga, cluster) (dure_sagas{state="stuck"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} {{ $labels.saga }} sagas are stuck{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure saga list {{ $labels.saga }} --state stuck{{ with $labels.store }} --store {{ . }}{{ end }} says what each one needs. A run that retries by itself only needs its cause fixed; resolve the others with a rollback, or with dure saga retry, skip, undo or stop{{ with $labels.store }} --store {{ . }}{{ end }}."
      - alert: DureSagaFailed
        expr: max by (store, saga, cluster) (dure_saga_recent_failures) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} {{ $labels.saga }} sagas failed and were compensated in the last hour{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure saga list {{ $labels.saga }} --state undone --newest-first{{ with $labels.store }} --store {{ . }}{{ end }} shows the errors, and dure saga restart{{ with $labels.store }} --store {{ . }}{{ end }} starts one again."
      - alert: DureSagaWaits
        expr: max by (store, saga, cluster) (dure_saga_oldest_wait_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A {{ $labels.saga }} saga has waited for a worker for {{ $value | humanizeDuration }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "There are too few workers, or none for its version, or the saga is paused. dure saga list {{ $labels.saga }}{{ with $labels.store }} --store {{ . }}{{ end }} marks the paused runs."
      - alert: DureTwoPhaseUnfinished
        expr: max by (store, cluster) (dure_two_phase_oldest_seconds) > 60
        labels: { severity: critical }
        annotations:
          summary: "A transaction over several databases is unfinished, and may hold locks{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure database pending{{ with $labels.store }} --store {{ . }}{{ end }} lists it, and resolves it with --finish."
      - alert: DureLockWait
        expr: max by (store, cluster) (dure_lock_longest_wait_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A process has waited for a lock for {{ $value | humanizeDuration }}{{ with $labels.store }} (store {{ . }}){{ end }}"
          description: "dure lock list{{ with $labels.store }} --store {{ . }}{{ end }} shows the holder."
      - alert: DureStoreCopyOutdated
        expr: max by (store, cluster) (dure_store_outdated_copies) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A restore or a failover has brought back an outdated copy of store {{ $labels.store }}"
          description: dure stores status says where it is, and how to remove it.
      - alert: DureStoreCopyKept
        expr: max by (store, cluster) (dure_store_kept_copies) > 0
        for: 7d
        labels: { severity: info }
        annotations:
          summary: "A sealed copy of store {{ $labels.store }} has been kept for a week"
          description: It takes space, and has rows that may have been deleted since. Run dure stores prune after a backup.
      - alert: DureTracesLost
        expr: increase(dure_trace_spans_lost_total[10m]) > 0
        labels: { severity: info }
        annotations:
          summary: "Node {{ $labels.instance }} could not forward {{ $value }} spans"
          description: The collector in --traces-to rejects them or is too slow. The node's log has its response.
