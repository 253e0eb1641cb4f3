# Alerts for a Warren cluster. Load them with rule_files in prometheus.yml; all nodes are scraped on port 15692.
# Each runbook_url is a page of the manual: put the address of your copy in front of it.
groups:
  - name: warren
    rules:
      # One Prometheus may scrape several clusters, and RabbitMQ too. These rules give the series of Warren's nodes their clusters' labels.
      - record: warren:node:info
        expr: >-
          max without (rabbitmq_endpoint, rabbitmq_node) (rabbitmq_identity_info)
          and ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) warren_metadata_leader
      - record: warren:node:leader
        expr: >-
          sum without (queue, vhost) (warren_metadata_leader)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:members
        expr: >-
          sum without (queue, vhost) (warren_cluster_nodes)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:configured
        expr: >-
          sum without (queue, vhost) (warren_cluster_nodes_configured)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:queues_down
        expr: >-
          sum without (queue, vhost) (warren_queues_down)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:queues_mirrored
        expr: >-
          sum without (queue, vhost) (warren_queues_mirrored)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:queues_short_of_copies
        expr: >-
          sum without (queue, vhost) (warren_queues_short_of_copies)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:syncs_running
        expr: >-
          sum without (queue, vhost) (warren_syncs_running)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:last_backup
        expr: >-
          sum without (queue, vhost) (warren_backup_last_success_timestamp_seconds)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:standby_age
        expr: >-
          sum without (queue, vhost) (warren_standby_age_seconds)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:standby_unfit
        expr: >-
          sum without (queue, vhost) (warren_standby_unfit)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:node:sealed
        expr: >-
          sum without (queue, vhost) (warren_sealed)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id) group_right warren:node:info
      - record: warren:cluster:nodes_scraped
        expr: count by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:info)

      - alert: WarrenNodeDown
        expr: >-
          up == 0 and on (instance, job, namespace) last_over_time(warren_metadata_leader[1d])
          or up{instance=~".*:1569[12]"} == 0 and on (job, namespace) warren:node:info
          or up{job=~"(?i).*warren.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          todo: Start the node. If it runs, look at its log and at "rabbitmqctl cluster_status" of another node.
          runbook_url: docs/troubleshooting.md#node_down
      - alert: WarrenNoMajority
        expr: warren:cluster:nodes_scraped unless on (rabbitmq_cluster_permanent_id) warren:node:leader == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.rabbitmq_cluster }} has no majority and serves no clients
          todo: Bring nodes back until more than half of them run. If they are lost for good, see "warren recover" in docs/operating/recovery.md.
          runbook_url: docs/troubleshooting.md#no_majority
      - alert: WarrenNodeMissing
        expr: >-
          max by (rabbitmq_cluster_permanent_id) (warren:node:members > warren:node:configured or warren:node:configured or warren:node:members)
          > on (rabbitmq_cluster_permanent_id) group_right
          warren:cluster:nodes_scraped * 0 + on (rabbitmq_cluster_permanent_id) group_left sum by (rabbitmq_cluster_permanent_id) (warren:cluster:nodes_scraped)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.rabbitmq_cluster }} should have {{ $value }} nodes, and Prometheus gets the metrics of fewer
          todo: Start the node, or add it to the targets. If it has left the cluster, take it out of the list of peers in the configuration.
          runbook_url: docs/troubleshooting.md#node_down
      - alert: WarrenClusterGone
        expr: >-
          last_over_time(warren:cluster:nodes_scraped{rabbitmq_cluster_permanent_id!="", rabbitmq_cluster!=""}[6h])
          unless on (rabbitmq_cluster_permanent_id) warren:cluster:nodes_scraped
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus gets no metrics of cluster {{ $labels.rabbitmq_cluster }}"
          todo: Start the nodes, or fix the targets. For a cluster that was replaced, the alert ends after six hours.
          runbook_url: docs/troubleshooting.md#node_unavailable
      - alert: WarrenNoMetrics
        expr: absent(warren_metadata_leader)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Prometheus gets the metrics of no node of Warren
          todo: Start the nodes, and have Prometheus scrape /metrics on their port 15692.
          runbook_url: docs/operating/monitoring.md#set-up-alerts
      - alert: WarrenNodePaused
        expr: warren_paused == 1 or warren_metadata_stale == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no majority and serves no clients, and its other metrics are missing or old"
          todo: '"warren doctor" on that node says whom it does not hear.'
          runbook_url: docs/troubleshooting.md#node_paused
      - alert: WarrenLongMaintenance
        expr: warren_maintenance == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been in maintenance for over an hour"
          todo: Finish the work on the node, and restart it or run "rabbitmq-upgrade revive".
          runbook_url: docs/troubleshooting.md#node_maintenance
      - alert: WarrenQueueDown
        expr: sum by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:queues_down) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queues of {{ $labels.rabbitmq_cluster }} have no master"
          todo: Start the node that had the master or a synchronised mirror. "warren ctl why QUEUE" names it, and says what "warren ctl promote" would lose.
          runbook_url: docs/troubleshooting.md#queues_down
      - alert: WarrenMessagesLost
        expr: >-
          increase(warren_messages_lost_total[1h]) > 0 or increase(warren_lossy_promotions_total[1h]) > 0
          or warren_messages_lost_total > 0 and rabbitmq_erlang_uptime_seconds < 3600
          or time() - (warren_last_loss_timestamp_seconds > 0) < 3600
        labels: {severity: critical}
        annotations:
          summary: Messages were lost on {{ $labels.instance }}, or may be, with a disk or when a mirror that was not synchronised became master
          todo: '"rabbitmqctl list_queues name messages_lost messages_lost_unknown" names the queues. Start the old master''s node, and the messages on its disk return by themselves; "warren doctor" names it.'
          runbook_url: docs/troubleshooting.md#messages_lost
      - alert: WarrenQueuesAtRisk
        expr: warren_queues_at_risk > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} mirrored queues would lack their backlog if {{ $labels.instance }} went down now"
          todo: Do not stop this node. Start the nodes of the mirrors, or have new mirrors synchronised with "rabbitmqctl sync_queue QUEUE".
          runbook_url: docs/troubleshooting.md#queues_one_disk
      - alert: WarrenConfirmsOnOneDisk
        expr: warren_queues_on_one_disk > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} mirrored queues confirm messages that only the disk of {{ $labels.instance }} has"
          todo: Start the nodes of the mirrors, which then copy those messages by themselves.
          runbook_url: docs/troubleshooting.md#queues_one_disk
      - alert: WarrenQueuesNotConfirming
        expr: warren_queues_not_confirming > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queues on {{ $labels.instance }} hold back or refuse publishes, because too few copies are synchronised"
          todo: '"rabbitmqctl list_queues name confirms" names the queues. Start the nodes of their other copies.'
          runbook_url: docs/troubleshooting.md#queues_not_confirming
      - alert: WarrenTooFewCopies
        expr: >-
          sum by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:queues_short_of_copies) > 0
          unless on (rabbitmq_cluster_permanent_id) warren:node:syncs_running > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queues of {{ $labels.rabbitmq_cluster }} have fewer synchronised copies than their policies ask for, and nothing is being copied"
          todo: Start the nodes that are down. Their mirrors are filled again by themselves, but a new mirror waits for "rabbitmqctl sync_queue QUEUE".
          runbook_url: docs/troubleshooting.md#queues_short_of_copies
      - alert: WarrenSlowMirror
        expr: warren_mirror_window_ratio > 0.8
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A mirror of a queue on {{ $labels.instance }} is so far behind that publishers have to wait for it
          todo: '"warren ctl ring QUEUE" shows the slow mirror; look at the disk and the network of its node.'
          runbook_url: docs/operating/distance.md#keep-or-drop-a-slow-mirror
      # A disk that writes much is busy, not slow, so a large commit may take twice as long, and its bytes' time at 40 MB/s.
      - record: warren:disk:commit_bytes
        expr: rate(warren_disk_commit_bytes_total[3m]) / (rate(warren_disk_commit_seconds_count[3m]) > 0)
      - alert: WarrenDiskSlow
        expr: >-
          rate(warren_disk_commit_seconds_sum[3m]) / (rate(warren_disk_commit_seconds_count[3m]) > 0)
          > 0.025 * (1 + clamp_max(warren:disk:commit_bytes / 16e3, 1)) + warren:disk:commit_bytes / 40e6
          + 0.1 * rate(warren_cpu_throttled_seconds_total[3m])
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow: a commit takes {{ $value | humanizeDuration }}"
          todo: See whether the volume has used up its IOPS, bandwidth or burst credit. "warren doctor" names the queues that wait for it.
          runbook_url: docs/troubleshooting.md#disk_slow

      - record: warren:link:round_trip
        expr: rate(warren_link_round_trip_seconds_sum[3m]) / (rate(warren_link_round_trip_seconds_count[3m]) > 0)
      - alert: WarrenLinkSlow
        expr: >-
          warren:link:round_trip > 0.02 and warren:link:round_trip > 4 * min_over_time(warren:link:round_trip[1d])
          or warren:link:round_trip > 1.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A round trip from {{ $labels.instance }} to {{ $labels.peer }} takes {{ $value | humanizeDuration }}"
          todo: Check the network for lost packets and its bandwidth, unless "warren doctor" blames the processor of one of the two.
          runbook_url: docs/troubleshooting.md#link_slow

      - alert: WarrenClockWrong
        expr: warren_clock_offset_seconds > 2 or warren_clock_offset_seconds < -2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}"
          todo: Run NTP on all hosts. Set the clock while its node runs.
          runbook_url: docs/troubleshooting.md#clock_wrong

      - alert: WarrenProcessorThrottled
        expr: rate(warren_cpu_throttled_seconds_total[3m]) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The processor limit of {{ $labels.instance }} stops it for {{ $value | humanizePercentage }} of the time"
          todo: Raise or remove the limit of its container or service.
          runbook_url: docs/troubleshooting.md#processor_throttled

      - alert: WarrenConfirmsSlow
        expr: rate(warren_confirm_seconds_sum[3m]) / (rate(warren_confirm_seconds_count[3m]) > 0) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Confirms at {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          todo: Run "warren doctor", which names the queues and the cause.
          runbook_url: docs/troubleshooting.md#confirms_slow

      - alert: WarrenMetadataSlow
        expr: rate(warren_metadata_commit_seconds_sum[3m]) / (rate(warren_metadata_commit_seconds_count[3m]) > 0) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A change of the metadata at {{ $labels.instance }}, such as a declaration, takes {{ $value | humanizeDuration }}"
          todo: Run "warren doctor". A change waits for the disks of most nodes, and for the links between them.
          runbook_url: docs/troubleshooting.md#disk_slow

      - alert: WarrenFrequentElections
        expr: delta(warren_metadata_elections_total[15m]) > 5 and rabbitmq_erlang_uptime_seconds > 1200
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen more than five elections in 15 minutes"
          todo: Unless nodes are being restarted, look for a slow link, disk or processor with "warren doctor".
          runbook_url: docs/troubleshooting.md#link_slow

      - alert: WarrenConsumersFailing
        expr: warren_queue_rejecting_since_timestamp_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.queue }} in vhost {{ $labels.vhost }} has consumers that fail on every message, or nearly, since {{ $value | humanizeTimestamp }}"
          todo: Read the logs of its consumers. Until they are fixed, "rabbitmqctl pause_queue" keeps the messages.
          runbook_url: docs/troubleshooting.md#consumers_failing

      - alert: WarrenDeadLettersDropped
        expr: warren_queue_dead_letters_dropping
        labels: {severity: warning}
        annotations:
          summary: "The dead letters of {{ $labels.queue }} in vhost {{ $labels.vhost }} have no route or are refused, and {{ $value }} were dropped"
          todo: Run "rabbitmqctl why QUEUE", which names the exchange or queue that is missing.
          runbook_url: docs/troubleshooting.md#dead_letters_dropped

      # The count stays for good if a quarantined set was deleted, so the alert ends after seven days. "warren doctor" goes on reporting it.
      - alert: WarrenMessagesInDoubt
        expr: >-
          warren_queue_messages_in_doubt > 0
          unless (warren_queue_messages_in_doubt <= min_over_time(warren_queue_messages_in_doubt[7d]) and warren_queue_messages_in_doubt offset 7d)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Queues on {{ $labels.instance }} lack {{ $value }} messages that were possibly confirmed, and are in quarantine"
          todo: Run "warren doctor", which says what their node waits for before it gives them back, or has the command that publishes them.
          runbook_url: docs/troubleshooting.md#messages_in_doubt

      - alert: WarrenMastersLopsided
        expr: >-
          max by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:queues_mirrored)
          > 2 * avg by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:queues_mirrored) + 10
        for: 1h
        labels: {severity: info}
        annotations:
          summary: One node of {{ $labels.rabbitmq_cluster }} has far more masters than the others
          todo: Spread them with "rabbitmq-queues rebalance all".
          runbook_url: docs/operating/distance.md#spread-queues-over-zones
      - alert: WarrenBridgeDown
        expr: warren_bridge_running == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} in vhost {{ $labels.vhost }} moves no messages"
          todo: '"rabbitmqctl shovel_status" or "federation_status" on {{ $labels.instance }} says why.'
          runbook_url: docs/troubleshooting.md#shovels_failing
      - alert: WarrenAdoptionFailing
        expr: warren_adoption_failing == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Messages of vhost {{ $labels.vhost }} cannot be moved between the old cluster and Warren
          todo: '"warren adopt status" says why.'
          runbook_url: docs/migrating/adopt.md
      - alert: WarrenAdoptionRefusesClients
        expr: warren_adoption_refusing_clients == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses the clients of vhost {{ $labels.vhost }}: it cannot reach the old cluster"
          todo: Bring the old cluster back, name its nodes with "warren adopt start", or switch with --force.
          runbook_url: docs/troubleshooting.md#adoption_refusing
      - alert: WarrenRefusesClients
        expr: warren_refusing_clients == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} turns new clients away"
          todo: '"warren doctor" names the cause.'
          runbook_url: docs/troubleshooting.md#clients_refused
      - alert: WarrenLoginServiceDown
        expr: warren_login_services_down > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use a login service"
          todo: Bring the service back before warren.auth_outage_grace is over. "warren doctor" has the error.
          runbook_url: docs/troubleshooting.md#login_service
      - alert: WarrenMemoryAlarm
        expr: rabbitmq_alarms_memory_used_watermark == 1 and warren_metadata_leader
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of memory: publishers are blocked on all nodes"
          todo: Let consumers catch up, or raise vm_memory_high_watermark.
          runbook_url: docs/troubleshooting.md#alarm
      - alert: WarrenDiskAlarm
        expr: rabbitmq_alarms_free_disk_space_watermark == 1 and warren_metadata_leader
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of disk space: publishers are blocked on all nodes"
          todo: Free disk space, or let consumers catch up.
          runbook_url: docs/troubleshooting.md#alarm
      - alert: WarrenDiskFilling
        expr: warren_disk_alarm_forecast_seconds
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will block all publishers in {{ $value | humanizeDuration }}; it is filled by {{ $labels.filled_by }}"
          todo: If Warren fills it, let consumers catch up. Otherwise find the program that does, or enlarge the disk.
          runbook_url: docs/troubleshooting.md#disk_filling
      - alert: WarrenBackupOld
        expr: time() - max by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:last_backup > 0) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: The last complete backup of {{ $labels.rabbitmq_cluster }} is {{ $value | humanizeDuration }} old
          todo: Run "warren backup create" and read its output. If backups have ended for good, remove this alert.
          runbook_url: docs/troubleshooting.md#backup_old
      - alert: WarrenNoBackup
        expr: warren:cluster:nodes_scraped * 0 unless on (rabbitmq_cluster_permanent_id) warren:node:last_backup > 0
        for: 26h
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.rabbitmq_cluster }} has never had a complete backup
          todo: Run "warren backup create" and read its output. If the cluster needs no backups, silence this alert.
          runbook_url: docs/troubleshooting.md#no_backup
      - alert: WarrenStandbyBehind
        expr: min by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:standby_age) > 120
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A standby of {{ $labels.rabbitmq_cluster }} is more than two minutes behind
          todo: Run "warren standby status" at the second site, and start its follower if that does not run.
          runbook_url: docs/troubleshooting.md#standby_behind
      - alert: WarrenStandbyUnfit
        expr: min by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:standby_unfit) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A take-over by a standby of {{ $labels.rabbitmq_cluster }} would fail or lack messages
          todo: Run "warren standby status" at the second site; it names the problem.
          runbook_url: docs/troubleshooting.md#standby_unfit
      - alert: WarrenSealed
        expr: max by (rabbitmq_cluster, rabbitmq_cluster_permanent_id) (warren:node:sealed) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.rabbitmq_cluster }} is sealed, and serves no client
          todo: Finish the switch with "warren standby promote". If the other site has taken over, back this cluster up and empty it.
          runbook_url: docs/troubleshooting.md#sealed
      - alert: WarrenBacklogOld
        expr: avg_over_time((warren_queue_backlog_age_seconds > bool 900)[5m:30s]) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A queue on {{ $labels.instance }} has had a backlog for over 15 minutes, and it does not shrink
          todo: Run "warren doctor", which names the queue and the cause.
          runbook_url: docs/troubleshooting.md#queues_growing
      - alert: WarrenConsumerStuck
        expr: warren_queue_consumers_stuck > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A consumer of a queue on {{ $labels.instance }} holds messages, and settles none
          todo: Run "warren doctor", which names the consumer. Restart it, or close its connection.
          runbook_url: docs/troubleshooting.md#consumers_stuck
      - alert: WarrenVHostQuota
        expr: >-
          max by (rabbitmq_cluster, rabbitmq_cluster_permanent_id, vhost) (
          (warren_vhost_quota_used_bytes > 0.8 * warren_vhost_quota_bytes)
          * ignoring (rabbitmq_cluster, rabbitmq_cluster_permanent_id, vhost)
          group_left (rabbitmq_cluster, rabbitmq_cluster_permanent_id) warren:node:info)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Virtual host {{ $labels.vhost }} of {{ $labels.rabbitmq_cluster }} is near or over its quota
          todo: Run "warren doctor", which names its largest queues. Consume or purge them, or raise max-bytes.
          runbook_url: docs/troubleshooting.md#vhost_quota
      - alert: WarrenCertificateExpires
        expr: >-
          warren_certificate_renewal_timestamp_seconds < time()
          or (warren_certificate_expiry_timestamp_seconds - time() < 14 * 86400 unless warren_certificate_renewal_timestamp_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A certificate in {{ $labels.file }} on {{ $labels.instance }} is near the end of its life, or cannot be used"
          todo: Replace the file. "warren doctor" names the certificate.
          runbook_url: docs/troubleshooting.md#certificate
      - alert: WarrenFileDescriptors
        expr: rabbitmq_process_open_fds > 0.8 * rabbitmq_process_max_tcp_sockets and warren_metadata_leader
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse connections"
          todo: Raise the limit (LimitNOFILE in the systemd unit), or find the client that opens too many connections.
          runbook_url: docs/troubleshooting.md#clients_refused
