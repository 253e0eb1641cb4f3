# Alerts for a Warren cluster. Load them with rule_files in prometheus.yml; all nodes are scraped on port 15692.
groups:
  - name: warren
    rules:
      - alert: WarrenNodeDown
        expr: up == 0 and on (instance, job) last_over_time(rabbitmq_identity_info[1d])
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          todo: Start the node. If it runs, look at its log and at "rabbitmqctl cluster_status" of another node.
      - alert: WarrenNoMajority
        expr: max(warren_metadata_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The cluster has no majority and serves no clients
          todo: Bring nodes back until more than half of them run. If they are lost for good, see "warren recover" in docs/operations.md.
      - alert: WarrenQueueDown
        expr: sum(warren_queues_down) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queues have no master"
          todo: Start the node that had the master or a synchronised mirror. "warren ctl why QUEUE" names it, and says what "warren ctl promote" would lose.
      - alert: WarrenMessagesLost
        expr: increase(warren_messages_lost_total[1h]) > 0 or increase(warren_lossy_promotions_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: Messages were lost on {{ $labels.instance }}, or may be, when a mirror that was not synchronised became master
          todo: '"rabbitmqctl list_queues name messages_lost" names the queues; "warren ctl salvage" on the old master finds what it had set aside.'
      - alert: WarrenQueuesAtRisk
        expr: warren_queues_at_risk > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} mirrored queues would lose messages if {{ $labels.instance }} went down now"
          todo: Do not stop this node. Start the nodes of the mirrors, or have them synchronised with "rabbitmqctl sync_queue QUEUE".
      - alert: WarrenConfirmsOnOneDisk
        expr: warren_queues_on_one_disk > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} mirrored queues confirm messages that only the disk of {{ $labels.instance }} has"
          todo: Start the nodes of the mirrors. To refuse publishes in this state, set ha-min-in-sync to 2 in the queues' policy.
      - alert: WarrenQueuesNotConfirming
        expr: warren_queues_not_confirming > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queues on {{ $labels.instance }} hold back or refuse publishes, because too few copies are synchronised"
          todo: '"rabbitmqctl list_queues name confirms" names the queues. Start the nodes of their other copies.'
      - alert: WarrenTooFewCopies
        expr: sum(warren_queues_short_of_copies) > 0 and sum(warren_syncs_running) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues have fewer synchronised copies than their policies ask for, and nothing is being copied"
          todo: Start the nodes that are down. "rabbitmqctl sync_queue QUEUE" copies what mirrors lack; ha-sync-mode automatic does it always.
      - alert: WarrenSlowMirror
        expr: warren_mirror_window_ratio > 0.8
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A mirror of a queue on {{ $labels.instance }} is so far behind that publishers have to wait for it
          todo: '"warren ctl ring QUEUE" shows the slow mirror; look at the disk and the network of its node.'
      - alert: WarrenMastersLopsided
        expr: max(warren_queues_mirrored) > 2 * avg(warren_queues_mirrored) + 10
        for: 1h
        labels: {severity: info}
        annotations:
          summary: One node has far more masters than the others
          todo: Spread them with "rabbitmq-queues rebalance all".
      - alert: WarrenBridgeDown
        expr: warren_bridge_running == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} in vhost {{ $labels.vhost }} moves no messages"
          todo: '"rabbitmqctl shovel_status" or "federation_status" on {{ $labels.instance }} says why.'
      - alert: WarrenAdoptionFailing
        expr: warren_adoption_failing == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Messages of vhost {{ $labels.vhost }} cannot be moved between the old cluster and Warren
          todo: '"warren adopt status" says why.'
      - alert: WarrenAdoptionRefusesClients
        expr: warren_adoption_refusing_clients == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses the clients of vhost {{ $labels.vhost }}: it cannot reach the old cluster"
          todo: Bring the old cluster back, name its nodes with "warren adopt start", or switch with --force.
      - alert: WarrenRefusesClients
        expr: warren_refusing_clients == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} turns new clients away"
          todo: '"warren doctor" says which limit is reached.'
      - alert: WarrenMemoryAlarm
        expr: rabbitmq_alarms_memory_used_watermark == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of memory: publishers are blocked on all nodes"
          todo: Let consumers catch up, or raise vm_memory_high_watermark.
      - alert: WarrenDiskAlarm
        expr: rabbitmq_alarms_free_disk_space_watermark == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of disk space: publishers are blocked on all nodes"
          todo: Free disk space, or let consumers catch up.
      - alert: WarrenBackupOld
        expr: time() - max(warren_backup_last_success_timestamp_seconds > 0) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: The last complete backup is {{ $value | humanizeDuration }} old
          todo: Run "warren backup create" and read its output. If backups have ended for good, remove this alert.
      - alert: WarrenFileDescriptors
        expr: rabbitmq_process_open_fds > 0.8 * rabbitmq_process_max_tcp_sockets
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse connections"
          todo: Raise the limit (LimitNOFILE in the systemd unit), or find the client that opens too many connections.
