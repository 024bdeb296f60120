# Alerts for a cluster of Dure. In prometheus.yml: rule_files: [prometheus-rules.yml], and a job "dure" that scrapes /metrics of each node.
# Every node tells the same of locks, queues, topics and sagas, so these take the largest.
groups:
  - name: dure-cluster
    rules:
      - alert: DureNodeDown
        expr: up{job="dure"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} does not answer"
          description: The others go on as long as they are a majority. Its log says why it ended.
      - alert: DureNoLeader
        expr: dure_raft_leader_known == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.instance }} knows no leader"
          description: It accepts nothing. When all nodes say so, a majority is gone or cannot reach each other.
      - alert: DurePartitionsWithoutLeader
        expr: max(dure_partitions) - sum(dure_partitions_led) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader that answers"
          description: Their keys can be neither read nor written. dure status names them.
      - alert: DureMembersOutOfReach
        expr: dure_unreachable_members > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} cannot reach {{ $value }} members"
          description: Look at the network between them, and at the nodes that it names in /v1/cluster.
      - alert: DureCopiesDiffer
        expr: dure_copies_differ == 1
        labels: { severity: critical }
        annotations:
          summary: "Members hold different rows ({{ $labels.instance }})"
          description: No majority says which are right. Take a backup of each node before you change anything.
      - alert: DureNodeBehind
        expr: dure_raft_commit_index - dure_raft_applied_index > 10000
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} is {{ $value }} entries behind"
          description: Its disk or its processor is too slow, or it was away for long.
      - alert: DureEventLoopSlow
        expr: dure_event_loop_delay_seconds{quantile="0.99"} > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} answers late"
          description: Its processor is busy. A leader that is late for long loses its leadership.
      - alert: DureRequestsFail
        expr: sum by (instance) (rate(dure_http_requests_total{status=~"5.."}[5m])) > 0.05 * sum by (instance) (rate(dure_http_requests_total[5m]))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 5 % of the requests to {{ $labels.instance }} fail"
          description: The answers say why. dure status tells how the cluster is.

  - name: dure-blocks
    rules:
      - alert: DureDeadJobs
        expr: max by (queue) (dure_queue_dead_letters) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} jobs of the queue {{ $labels.queue }} were given up"
          description: "dure dead-letter list {{ $labels.queue }} says why, and dure dead-letter replay tries them again."
      - alert: DureDeadEvents
        expr: max by (topic, group) (dure_group_dead_letters) > 0
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} has given up {{ $value }} events of {{ $labels.topic }}"
          description: "dure dead-letter list {{ $labels.group }} says why, and dure dead-letter replay tries them again."
      - alert: DureQueueWaits
        expr: max by (queue) (dure_queue_oldest_wait_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job of the queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}"
          description: There are too few workers, or none, or the queue is paused.
      - alert: DureGroupBehind
        expr: max by (topic, group) (dure_group_lag_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}"
          description: Its members are too slow, rest because a service is down, or are gone.
      - alert: DureSagaStuck
        expr: max by (saga) (dure_sagas{state="stuck"}) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} sagas {{ $labels.saga }} cannot go on"
          description: "dure saga list {{ $labels.saga }} --state stuck names them; dure saga retry, skip and undo help them."
      - alert: DureTwoPhaseUnfinished
        expr: max(dure_two_phase_oldest_seconds) > 60
        labels: { severity: critical }
        annotations:
          summary: "A transaction over several databases is unfinished, and may hold locks"
          description: "dure database pending names it, and ends it with --finish."
      - alert: DureLockWait
        expr: max(dure_lock_longest_wait_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A process has waited for a lock for {{ $value | humanizeDuration }}"
          description: dure lock list tells who holds it.
      - alert: DureTracesLost
        expr: increase(dure_trace_spans_lost_total[10m]) > 0
        labels: { severity: info }
        annotations:
          summary: "Node {{ $labels.instance }} could not pass on {{ $value }} spans"
          description: The collector in --traces-to refuses them, or is too slow. The log of the node says what it answers.
