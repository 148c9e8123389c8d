# When each alert of monitoring/alerts.yml fires, and when it does not. Run by monitoring_test.c.
rule_files:
  - ../../../monitoring/alerts.yml
evaluation_interval: 1m

tests:
  - name: a daemon that is away for two minutes is down, one that restarts is not
    interval: 1m
    input_series:
      - series: 'up{job="railgun",instance="a:8471"}'
        values: '1x4 0x5 1x5'
      - series: 'up{job="railgun",instance="b:8471"}'
        values: '1 0 1x12'
    alert_rule_test:
      - eval_time: 6m
        alertname: RailgunDown
      - eval_time: 8m
        alertname: RailgunDown
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "The daemon at a:8471 does not answer"
      - eval_time: 11m
        alertname: RailgunDown

  - name: a logd that runs but refuses its details is reported, one that is down only as down
    interval: 1m
    input_series:
      - series: 'up{job="railgun",instance="a:8471"}'
        values: '1x10'
      - series: 'up{job="railgun-detailed",instance="a:8471"}'
        values: '0x10'
      - series: 'up{job="railgun",instance="b:8471"}'
        values: '0x10'
      - series: 'up{job="railgun-detailed",instance="b:8471"}'
        values: '0x10'
    alert_rule_test:
      - eval_time: 4m
        alertname: RailgunDetailsMissing
      - eval_time: 6m
        alertname: RailgunDetailsMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun-detailed, instance: "a:8471"}
            exp_annotations:
              summary: "The logd at a:8471 refuses the metrics of its streams"

  - name: a daemon that waits for another one for five minutes is not ready
    interval: 1m
    input_series:
      - series: 'railgun_ready{job="railgun",instance="a:8471"}'
        values: '1 0x9 1x5'
      - series: 'railgun_ready{job="railgun",instance="b:8471"}'
        values: '1 0x3 1x11'
    alert_rule_test:
      - eval_time: 5m
        alertname: RailgunNotReady
      - eval_time: 7m
        alertname: RailgunNotReady
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "The daemon at a:8471 runs, but is not ready"
      - eval_time: 12m
        alertname: RailgunNotReady

  - name: three restarts in a quarter of an hour are too many, two are not
    interval: 1m
    input_series:
      - series: 'railgun_start_time_seconds{job="railgun",instance="a:8471"}'
        values: '1000x3 1200 1260 1320x20'
      - series: 'railgun_start_time_seconds{job="railgun",instance="b:8471"}'
        values: '1000x3 1200 1260x21'
    alert_rule_test:
      - eval_time: 5m
        alertname: RailgunRestarts
      - eval_time: 6m
        alertname: RailgunRestarts
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "The daemon at a:8471 ends again and again"
      - eval_time: 21m
        alertname: RailgunRestarts

  - name: a full disk is reported at once, and until it has room again
    interval: 1m
    input_series:
      - series: 'railgun_journal_full{job="railgun",instance="a:8471"}'
        values: '0 1 1 0'
    alert_rule_test:
      - eval_time: 0m
        alertname: RailgunDiskFull
      - eval_time: 1m
        alertname: RailgunDiskFull
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "The disk of a:8471 is full: publishes are refused"
      - eval_time: 3m
        alertname: RailgunDiskFull

  - name: less than 15 % of free space is little
    interval: 1m
    input_series:
      - series: 'railgun_disk_size_bytes{job="railgun",instance="a:8471"}'
        values: '1000x60'
      - series: 'railgun_disk_free_bytes{job="railgun",instance="a:8471"}'
        values: '150x20 149x40'
    alert_rule_test:
      - eval_time: 34m
        alertname: RailgunDiskFillsUp
      - eval_time: 36m
        alertname: RailgunDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "The disk of a:8471 will soon be full"

  - name: a disk that will be full in four hours is reported, one that lasts longer is not
    interval: 1m
    input_series:
      - series: 'railgun_disk_size_bytes{job="railgun",instance="a:8471"}'
        values: '1000x90'
      - series: 'railgun_disk_free_bytes{job="railgun",instance="a:8471"}'
        values: '900-3x90'
      - series: 'railgun_disk_size_bytes{job="railgun",instance="b:8471"}'
        values: '1000x90'
      - series: 'railgun_disk_free_bytes{job="railgun",instance="b:8471"}'
        values: '900-1x90'
    alert_rule_test:
      - eval_time: 90m
        alertname: RailgunDiskFillsUp
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "The disk of a:8471 will soon be full"

  - name: syncs above 100 ms are slow if one in a hundred is, not if one in a thousand is
    interval: 1m
    input_series:
      - series: 'railgun_journal_sync_seconds_bucket{job="railgun",instance="a:8471",le="0.1"}'
        values: '0+980x30'
      - series: 'railgun_journal_sync_seconds_bucket{job="railgun",instance="a:8471",le="0.25"}'
        values: '0+1000x30'
      - series: 'railgun_journal_sync_seconds_bucket{job="railgun",instance="a:8471",le="+Inf"}'
        values: '0+1000x30'
      - series: 'railgun_journal_sync_seconds_bucket{job="railgun",instance="b:8471",le="0.1"}'
        values: '0+999x30'
      - series: 'railgun_journal_sync_seconds_bucket{job="railgun",instance="b:8471",le="0.25"}'
        values: '0+1000x30'
      - series: 'railgun_journal_sync_seconds_bucket{job="railgun",instance="b:8471",le="+Inf"}'
        values: '0+1000x30'
    alert_rule_test:
      - eval_time: 5m
        alertname: RailgunDiskSlow
      - eval_time: 20m
        alertname: RailgunDiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "The disk of a:8471 needs more than 100 ms for a sync"

  - name: sealing may fall behind for five minutes
    interval: 1m
    input_series:
      - series: 'railgun_seal_behind_seconds{instance="a:8471"}'
        values: '0+60x6'
    alert_rule_test:
      - eval_time: 4m
        alertname: RailgunSealBehind
      - eval_time: 6m
        alertname: RailgunSealBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:8471"}
            exp_annotations:
              summary: "The journal of a:8471 stays above twice its goal"

  - name: damaged records are reported at once
    interval: 1m
    input_series:
      - series: 'railgun_corrupt_ranges{job="railgun",instance="a:8471"}'
        values: '0 1'
    alert_rule_test:
      - eval_time: 0m
        alertname: RailgunDataDamaged
      - eval_time: 1m
        alertname: RailgunDataDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "Stored records of a:8471 are damaged"

  - name: a transaction hangs if it stays open past its timeout
    interval: 1m
    input_series:
      - series: 'railgun_hanging_transactions{instance="a:8471"}'
        values: '0 1x5'
    alert_rule_test:
      - eval_time: 3m
        alertname: RailgunTransactionHangs
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:8471"}
            exp_annotations:
              summary: "A Kafka transaction holds readers back on a:8471"

  - name: late timers are reported
    interval: 1m
    input_series:
      - series: railgun_health_reason{instance="a", reason="timers_late"}
        values: 0 1x5
    alert_rule_test:
      - eval_time: 3m
        alertname: RailgunTimersLate
        exp_alerts:
          - exp_labels: {severity: warning, reason: timers_late}
            exp_annotations:
              summary: "Timers do not fire in time: see adminctl cluster status"

  - name: an overdue erasure is reported
    interval: 1m
    input_series:
      - series: railgun_erasure_overdue{instance="a"}
        values: 0 1x5
    alert_rule_test:
      - eval_time: 3m
        alertname: RailgunErasureOverdue
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Erased records are still on a disk: see adminctl erasure status"

  - name: blocked publishers and waiting dead letters are reported if they last
    interval: 1m
    input_series:
      - series: railgun_health_reason{instance="a", reason="publishers_blocked"}
        values: 0 1x5
      - series: railgun_health_reason{instance="a", reason="relay_late"}
        values: 0 1x5
    alert_rule_test:
      - eval_time: 2m
        alertname: RailgunPublishersBlocked
      - eval_time: 4m
        alertname: RailgunPublishersBlocked
        exp_alerts:
          - exp_labels: {severity: critical, reason: publishers_blocked}
            exp_annotations:
              summary: "AMQP publishers are blocked: see adminctl cluster status"
      - eval_time: 4m
        alertname: RailgunRelayLate
        exp_alerts:
          - exp_labels: {severity: warning, reason: relay_late}
            exp_annotations:
              summary: "Dead letters do not reach their AMQP queues: see adminctl cluster status"

  - name: lost objects are reported, also if they were uploaded again
    interval: 1m
    input_series:
      - series: 'railgun_ship_missing_records{instance="a:8471"}'
        values: '0 100x10'
      - series: 'railgun_ship_missing_records{instance="b:8471"}'
        values: '0 100 0x9'
      - series: 'railgun_ship_reuploads_total{instance="b:8471"}'
        values: '0 0 1x9'
    alert_rule_test:
      - eval_time: 8m
        alertname: RailgunStoreLostRecords
        exp_alerts:
          - exp_labels: {severity: critical, instance: "a:8471"}
            exp_annotations:
              summary: "The object store has lost records of a:8471"
      - eval_time: 8m
        alertname: RailgunStoreLosesObjects
        exp_alerts:
          - exp_labels: {severity: warning, instance: "b:8471"}
            exp_annotations:
              summary: "b:8471 had to upload lost objects again"

  - name: a group is behind if its lag rises or stays, not if it works
    interval: 1m
    input_series:
      - series: 'railgun_group_lag_records{stream="orders",group="rises"}'
        values: '0x10 0+5x60'
      - series: 'railgun_group_lag_records{stream="orders",group="stands"}'
        values: '0x10 7x60'
      - series: 'railgun_group_lag_records{stream="orders",group="sinks"}'
        values: '9000-10x70'
      - series: 'railgun_group_lag_records{stream="orders",group="done"}'
        values: '0x70'
      - series: 'railgun_group_lag_records{stream="orders",group="works"}'
        values: '9-1x9 9-1x9 9-1x9 9-1x9 9-1x9'
      - series: 'railgun_group_lag_records{stream="orders",group="busier"}'
        values: '9-1x9 9-1x9 99-1x9 99-1x9 99-1x9'
      - series: 'railgun_group_lag_records{stream="orders",group="unmatched"}'
        values: '0x10 0+5x60'
      - series: 'railgun_group_oldest_age_seconds{stream="orders",group="unmatched"}'
        values: '0x70'
      - series: 'railgun_group_oldest_age_seconds{stream="orders",group="stands"}'
        values: '0x10 0+60x60'
    alert_rule_test:
      - eval_time: 18m
        alertname: RailgunGroupBehind
      - eval_time: 34m
        alertname: RailgunGroupBehind
        exp_alerts: &behind
          - exp_labels: {severity: warning, stream: orders, group: rises}
            exp_annotations:
              summary: "Group rises of stream orders does not catch up"
          - exp_labels: {severity: warning, stream: orders, group: stands}
            exp_annotations:
              summary: "Group stands of stream orders does not catch up"
      - eval_time: 40m
        alertname: RailgunGroupBehind
        exp_alerts: *behind

  - name: records that a group has missed are reported for a quarter of an hour
    interval: 1m
    input_series:
      - series: 'railgun_group_gap_records_total{job="railgun",instance="a:8471"}'
        values: '0x5 30x30'
    alert_rule_test:
      - eval_time: 5m
        alertname: RailgunRecordsMissed
      - eval_time: 8m
        alertname: RailgunRecordsMissed
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun, instance: "a:8471"}
            exp_annotations:
              summary: "Records were removed on a:8471 before a group had consumed them"
      - eval_time: 25m
        alertname: RailgunRecordsMissed

  - name: an object store that is down is reported after ten minutes
    interval: 1m
    input_series:
      - series: 'railgun_store_failing{job="railgun",instance="a:8474"}'
        values: '0 1x15 0'
    alert_rule_test:
      - eval_time: 10m
        alertname: RailgunStoreDown
      - eval_time: 12m
        alertname: RailgunStoreDown
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, instance: "a:8474"}
            exp_annotations:
              summary: "a:8474 cannot use the object store"
      - eval_time: 17m
        alertname: RailgunStoreDown

  - name: changes that wait for longer than store.max_lag are reported
    interval: 1m
    input_series:
      - series: 'railgun_store_lag_seconds{instance="a:8471"}'
        values: '0+60x8 0'
      - series: 'railgun_store_max_lag_seconds{instance="a:8471"}'
        values: '300x9'
    alert_rule_test:
      - eval_time: 5m
        alertname: RailgunStoreBehind
      - eval_time: 8m
        alertname: RailgunStoreBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:8471"}
            exp_annotations:
              summary: "a:8471 has changes older than store.max_lag that are not uploaded"
      - eval_time: 9m
        alertname: RailgunStoreBehind

  - name: uploads that all fail are reported, a few failures are not
    interval: 1m
    input_series:
      - series: 'railgun_ship_upload_errors_total{instance="a:8471"}'
        values: '0+1x30'
      - series: 'railgun_ship_uploads_total{instance="a:8471"}'
        values: '7x30'
      - series: 'railgun_ship_upload_errors_total{instance="b:8471"}'
        values: '0+1x30'
      - series: 'railgun_ship_uploads_total{instance="b:8471"}'
        values: '0+1x30'
    alert_rule_test:
      - eval_time: 2m
        alertname: RailgunUploadsFail
      - eval_time: 30m
        alertname: RailgunUploadsFail
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:8471"}
            exp_annotations:
              summary: "a:8471 cannot store old records in the object store"

  - name: the second failed compaction is reported
    interval: 1m
    input_series:
      - series: 'railgun_compaction_errors_total{instance="a:8471"}'
        values: '0 1 1 2'
    alert_rule_test:
      - eval_time: 2m
        alertname: RailgunCompactionFails
      - eval_time: 3m
        alertname: RailgunCompactionFails
        exp_alerts:
          - exp_labels: {severity: warning, instance: "a:8471"}
            exp_annotations:
              summary: "Compactions on a:8471 have failed more than once"

  - name: a stalled group is reported once for its topic, with the cause, until it goes on
    interval: 1m
    input_series:
      - series: 'railgun_group_stalled{stream="orders",group="shop",partition="0",cause="no_commit"}'
        values: '1 1 1 stale'
      - series: 'railgun_group_stalled{stream="orders._p1",group="shop",partition="1",cause="no_commit"}'
        values: '1 1 1 stale'
      - series: 'railgun_group_stalled{stream="orders",group="mail"}'
        values: '0 0 0 0'
    alert_rule_test:
      - eval_time: 0m
        alertname: RailgunGroupStalled
        exp_alerts:
          - exp_labels: {severity: warning, stream: orders, group: shop, cause: no_commit}
            exp_annotations:
              summary: "Group shop of stream orders is stalled: no_commit"
      - eval_time: 3m
        alertname: RailgunGroupStalled

  - name: a gateway that has gone is reported, a node that never had one is not
    interval: 1m
    input_series:
      - series: 'up{job="railgun-gateway",instance="a:8620"}'
        values: '1 0x5'
      - series: 'up{job="railgun-gateway",instance="b:8620"}'
        values: '0x6'
    alert_rule_test:
      - eval_time: 2m
        alertname: RailgunGatewayDown
      - eval_time: 4m
        alertname: RailgunGatewayDown
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun-gateway, instance: "a:8620"}
            exp_annotations:
              summary: "The gateway at a:8620 does not answer"

  - name: dead letters are reported until they are replayed or dropped
    interval: 1m
    input_series:
      - series: 'railgun_group_dead_letters{stream="orders",group="shop"}'
        values: '0 2 0'
      - series: 'railgun_group_dead_letters{stream="orders",group="mail"}'
        values: '0 0 0'
    alert_rule_test:
      - eval_time: 0m
        alertname: RailgunDeadLetters
      - eval_time: 1m
        alertname: RailgunDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, stream: orders, group: shop}
            exp_annotations:
              summary: "Group shop of stream orders has dead letters"
      - eval_time: 2m
        alertname: RailgunDeadLetters

  - name: a minute without a quorum on any node is critical, an election is not
    interval: 30s
    input_series:
      - series: 'railgun_health{job="railgun",instance="a:8472"}'
        values: '0 0 2 0x5 2x6 0x5'
      - series: 'railgun_health{job="railgun",instance="b:8472"}'
        values: '0x21'
    alert_rule_test:
      - eval_time: 2m
        alertname: RailgunNoQuorum
      - eval_time: 6m
        alertname: RailgunNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun}
            exp_annotations:
              summary: "A stream or the catalogue has no leader: see adminctl cluster status"
      - eval_time: 9m
        alertname: RailgunNoQuorum

  - name: ten minutes that are not ok are reported once, the restart of a node is not
    interval: 1m
    input_series:
      - series: 'railgun_health{job="railgun",instance="a:8472"}'
        values: '0 1x5 0x2 1x5 2 1x6 0x5'
      - series: 'railgun_health{job="railgun",instance="b:8472"}'
        values: '0 1x5 0x2 1x13 0x5'
    alert_rule_test:
      - eval_time: 15m
        alertname: RailgunDegraded
      - eval_time: 21m
        alertname: RailgunDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun}
            exp_annotations:
              summary: "The cluster is not healthy: see adminctl cluster status"
      - eval_time: 26m
        alertname: RailgunDegraded

  - name: replicas without a target are reported after half an hour, those in a queue are not
    interval: 1m
    input_series:
      - series: 'railgun_plan_waiting{job="railgun",instance="a:8473",reason="no_target"}'
        values: '0 3x40'
      - series: 'railgun_plan_waiting{job="railgun",instance="a:8473",reason="queued"}'
        values: '50x41'
    alert_rule_test:
      - eval_time: 29m
        alertname: RailgunMovesStuck
      - eval_time: 33m
        alertname: RailgunMovesStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, reason: no_target}
            exp_annotations:
              summary: "Replicas should move, but no node can take them: see adminctl cluster plan"

  - name: a certificate that cannot be used is reported, but not while its files are replaced
    interval: 1m
    input_series:
      - series: 'railgun_certificate_own_unusable{job="railgun",instance="a:8470"}'
        values: '0 1 1 1'
      - series: 'railgun_certificate_own_unusable{job="railgun",instance="b:8470"}'
        values: '0 0 0 1'
    alert_rule_test:
      - eval_time: 3m
        alertname: RailgunCertificateUnusable
        exp_alerts:
          - exp_labels: {severity: critical, job: railgun, instance: "a:8470"}
            exp_annotations:
              summary: "a:8470 cannot use its certificate: see adminctl cluster status"

  - name: certificates that expire soon are reported, missing ones are not
    interval: 1m
    input_series:
      - series: 'railgun_certificate_own_expiry_seconds{job="railgun",instance="a:8470"}'
        values: '864000x20'
      - series: 'railgun_certificate_expiry_seconds{job="railgun",instance="b:8470"}'
        values: '86400x20'
      - series: 'railgun_certificate_own_expiry_seconds{job="railgun",instance="c:8470"}'
        values: '0x20'
      - series: 'railgun_certificate_expiry_seconds{job="railgun",instance="c:8470"}'
        values: '864000x20'
    alert_rule_test:
      - eval_time: 15m
        alertname: RailgunCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, instance: "a:8470"}
            exp_annotations:
              summary: "A certificate of a:8470 expires soon"
          - exp_labels: {severity: warning, job: railgun, instance: "b:8470"}
            exp_annotations:
              summary: "A certificate of b:8470 expires soon"

  - name: pushes that fail, and pushes that nobody serves
    interval: 1m
    input_series:
      - series: 'railgun_catalog_pushes{job="railgun",instance="a:8473"}'
        values: '2x60'
      - series: 'railgun_push_active{job="railgun",instance="a:8475"}'
        values: '_x10 1x50'
      - series: 'railgun_push_active{job="railgun",instance="b:8475"}'
        values: '_x20 1x40'
      - series: 'railgun_push_failing{job="railgun",instance="b:8475"}'
        values: '0x30 1x30'
    alert_rule_test:
      - eval_time: 8m
        alertname: RailgunPushUnserved
        exp_alerts: &unserved
          - exp_labels: {severity: warning, job: railgun}
            exp_annotations:
              summary: "No pushd serves a push: see adminctl push ls"
      - eval_time: 18m
        alertname: RailgunPushUnserved
        exp_alerts: *unserved
      - eval_time: 25m
        alertname: RailgunPushUnserved
      - eval_time: 40m
        alertname: RailgunPushFails
      - eval_time: 50m
        alertname: RailgunPushFails
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun}
            exp_annotations:
              summary: "The receiver of a push does not take its records: see adminctl push ls"

  - interval: 1m
    input_series:
      - series: railgun_health_reason{job="railgun", instance="a", reason="mirror_behind"}
        values: 0 1 0 1 1 1 1
      - series: railgun_health_reason{job="railgun", instance="a", reason="node_down"}
        values: 1x6
    alert_rule_test:
      - eval_time: 4m
        alertname: RailgunMirrorFails
      - eval_time: 6m
        alertname: RailgunMirrorFails
        exp_alerts:
          - exp_labels: {severity: warning, job: railgun, reason: mirror_behind}
            exp_annotations:
              summary: "A mirror reports mirror_behind: see adminctl mirror ls"
