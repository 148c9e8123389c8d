# Alert rules for Prometheus. docs/operate/monitor.md, "When an alert fires", says what to do.
groups:
  - name: railgun
    rules:
      - alert: RailgunDown
        expr: up{job="railgun"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The daemon at {{ $labels.instance }} does not answer"

      # A node need not have a gateway, so only one that has answered in the last day counts.
      - alert: RailgunGatewayDown
        expr: up{job="railgun-gateway"} == 0 and max_over_time(up{job="railgun-gateway"}[1d]) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The gateway at {{ $labels.instance }} does not answer"

      - alert: RailgunDetailsMissing
        expr: up{job="railgun-detailed"} == 0 and on (instance) up{job="railgun"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The logd at {{ $labels.instance }} refuses the metrics of its streams"

      - alert: RailgunNotReady
        expr: railgun_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The daemon at {{ $labels.instance }} runs, but is not ready"

      # Each raftd reports the state of the whole cluster.
      - alert: RailgunNoQuorum
        expr: max without (instance) (railgun_health) == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A stream or the catalogue has no leader: see adminctl cluster status"

      - alert: RailgunDegraded
        expr: max without (instance) (railgun_health) >= 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is not healthy: see adminctl cluster status"

      # Balancing that is stuck is no reason for `degraded`, but a disk may fill up.
      - alert: RailgunMovesStuck
        expr: max without (instance) (railgun_plan_waiting{reason=~"disk_full|link_cut|no_target|stalled"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Replicas should move, but no node can take them: see adminctl cluster plan"

      # The cluster renews its own certificates long before this, if tls.lifetime is at least a week.
      - alert: RailgunCertificateExpires
        expr: >
          (railgun_certificate_own_expiry_seconds > 0) - time() < 14 * 86400
          or (railgun_certificate_expiry_seconds > 0) - time() < 2 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires soon"

      - alert: RailgunCertificateUnusable
        expr: railgun_certificate_own_unusable == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use its certificate: see adminctl cluster status"

      - alert: RailgunRestarts
        expr: changes(railgun_start_time_seconds[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "The daemon at {{ $labels.instance }} ends again and again"

      - alert: RailgunDiskFull
        expr: railgun_journal_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full: publishes are refused"

      # Less than 15 % is free, or the disk will be full in 4 hours at the rate of the last hour.
      - alert: RailgunDiskFillsUp
        expr: >
          railgun_disk_free_bytes / railgun_disk_size_bytes < 0.15
          or predict_linear(railgun_disk_free_bytes[1h], 4 * 3600) < 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} will soon be full"

      - alert: RailgunDiskSlow
        expr: histogram_quantile(0.99, rate(railgun_journal_sync_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} needs more than 100 ms for a sync"

      - alert: RailgunSealBehind
        expr: railgun_seal_behind_seconds >= 300
        labels: {severity: warning}
        annotations:
          summary: "The journal of {{ $labels.instance }} stays above twice its goal"

      - alert: RailgunDataDamaged
        expr: railgun_corrupt_ranges > 0
        labels: {severity: critical}
        annotations:
          summary: "Stored records of {{ $labels.instance }} are damaged"

      - alert: RailgunTransactionHangs
        expr: railgun_hanging_transactions > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A Kafka transaction holds readers back on {{ $labels.instance }}"

      - alert: RailgunTimersLate
        expr: max without (instance) (railgun_health_reason{reason="timers_late"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Timers do not fire in time: see adminctl cluster status"

      - alert: RailgunErasureOverdue
        expr: max without (instance) (railgun_erasure_overdue) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Erased records are still on a disk: see adminctl erasure status"

      - alert: RailgunPublishersBlocked
        expr: max without (instance) (railgun_health_reason{reason="publishers_blocked"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "AMQP publishers are blocked: see adminctl cluster status"

      # Also fires if no gateway runs at all.
      - alert: RailgunRelayLate
        expr: max without (instance) (railgun_health_reason{reason="relay_late"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Dead letters do not reach their AMQP queues: see adminctl cluster status"

      - alert: RailgunStoreLostRecords
        expr: railgun_ship_missing_records > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The object store has lost records of {{ $labels.instance }}"

      - alert: RailgunStoreLosesObjects
        expr: increase(railgun_ship_reuploads_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had to upload lost objects again"

      - alert: RailgunStoreDown
        expr: railgun_store_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the object store"

      - alert: RailgunStoreBehind
        expr: railgun_store_lag_seconds > railgun_store_max_lag_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has changes older than store.max_lag that are not uploaded"

      # A store that is full can still be read, so it does not count as down.
      - alert: RailgunUploadsFail
        expr: >-
          increase(railgun_ship_upload_errors_total[30m]) > 5
          and increase(railgun_ship_uploads_total[30m]) == 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot store old records in the object store"

      - alert: RailgunCompactionFails
        expr: increase(railgun_compaction_errors_total[2d]) > 1.5
        labels: {severity: warning}
        annotations:
          summary: "Compactions on {{ $labels.instance }} have failed more than once"

      # The lowest lag of the last 10 minutes is not below the highest lag 15 minutes earlier.
      # If a group's filter matches none of the records in its lag, the age is 0.
      - alert: RailgunGroupBehind
        expr: >
          min_over_time(railgun_group_lag_records[10m]) > 0
          and min_over_time(railgun_group_lag_records[10m])
          >= max_over_time(railgun_group_lag_records[10m] offset 15m)
          unless on (stream, group) railgun_group_oldest_age_seconds == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of stream {{ $labels.stream }} does not catch up"

      # logd decides this, after groups.stalled_after. The partitions of a topic give one alert.
      # There is no `for`, which would begin again whenever the cause changes.
      - alert: RailgunGroupStalled
        expr: >
          max by (stream, group, cause) (label_replace(
          railgun_group_stalled == 1, "stream", "$1", "stream", "(.*)[.]_p[0-9]+"))
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of stream {{ $labels.stream }} is stalled: {{ $labels.cause }}"

      - alert: RailgunRecordsMissed
        expr: increase(railgun_group_gap_records_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Records were removed on {{ $labels.instance }} before a group had consumed them"

      - alert: RailgunDeadLetters
        expr: railgun_group_dead_letters > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of stream {{ $labels.stream }} has dead letters"

      - alert: RailgunPushFails
        expr: sum without (instance) (railgun_push_failing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The receiver of a push does not take its records: see adminctl push ls"

      # Also fires if no pushd runs at all.
      - alert: RailgunPushUnserved
        expr: >-
          max without (instance) (railgun_catalog_pushes) > 0
          unless max without (instance) (railgun_catalog_pushes)
          <= sum without (instance) (railgun_push_active)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No pushd serves a push: see adminctl push ls"

      - alert: RailgunMirrorFails
        expr: max without (instance) (railgun_health_reason{reason=~"mirror_.*"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A mirror reports {{ $labels.reason }}: see adminctl mirror ls"
