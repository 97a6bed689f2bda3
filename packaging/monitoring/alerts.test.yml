# Unit tests of the rules: `promtool test rules alerts.test.yml`. Each rule fires in one case, and is silent in a near
# one. Samples are a minute apart, from Unix time 0; `_` is a missing sample.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a node stays down
    interval: 1m
    input_series:
      - series: up{job="roadstead-etcd", instance="a"}
        values: 0x5
      - series: up{job="roadstead-etcd", instance="b"}
        values: 1x5
    alert_rule_test:
      - {alertname: RoadsteadNodeDown, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadNodeDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead-etcd, instance: a}
            exp_annotations:
              summary: a does not answer scrapes.
              runbook: docs/operate/alerts.md#roadsteadnodedown

  - name: a node restarts, and another program is down
    interval: 1m
    input_series:
      - series: up{job="roadstead", instance="a"}
        values: 1 0 1
      - series: up{job="web", instance="a"}
        values: 0x2
    alert_rule_test:
      - {alertname: RoadsteadNodeDown, eval_time: 1m, exp_alerts: []}
      - {alertname: RoadsteadNodeDown, eval_time: 2m, exp_alerts: []}

  - name: thousands of groups without a leader on two nodes are one alert
    interval: 1m
    input_series:
      - series: roadstead_groups_leaderless{job="roadstead", instance="a"}
        values: 5000x5
      - series: roadstead_groups_leaderless{job="roadstead", instance="b"}
        values: 4000x5
      - series: roadstead_groups_leaderless{job="roadstead", instance="c"}
        values: 0x5
    alert_rule_test:
      - {alertname: RoadsteadNoLeader, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadNoLeader
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead}
            exp_annotations:
              summary: A node of roadstead knows no leader for 5000 of its groups.
              runbook: docs/operate/alerts.md#roadsteadnoleader

  - name: a failover ends before the next scrape
    interval: 1m
    input_series:
      - series: roadstead_groups_leaderless{job="roadstead", instance="a"}
        values: 0 5000 0 0
    alert_rule_test:
      - {alertname: RoadsteadNoLeader, eval_time: 1m, exp_alerts: []}
      - {alertname: RoadsteadNoLeader, eval_time: 2m, exp_alerts: []}
      - {alertname: RoadsteadNoLeader, eval_time: 3m, exp_alerts: []}

  - name: a group stops
    interval: 1m
    input_series:
      - series: roadstead_groups_failed{job="roadstead", instance="a"}
        values: 0 1
    alert_rule_test:
      - {alertname: RoadsteadGroupFailed, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadGroupFailed
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead, instance: a}
            exp_annotations:
              summary: a has stopped 1 of its groups.
              runbook: docs/operate/alerts.md#roadsteadgroupfailed

  - name: a group lacks a leader, and runs
    interval: 1m
    input_series:
      - series: roadstead_groups_failed{job="roadstead", instance="a"}
        values: 0x5
      - series: roadstead_groups_leaderless{job="roadstead", instance="a"}
        values: 1x5
    alert_rule_test:
      - {alertname: RoadsteadGroupFailed, eval_time: 5m, exp_alerts: []}

  - name: an alarm lasts
    interval: 1m
    input_series:
      - series: roadstead_alarm{job="roadstead", instance="a", alarm="no_space"}
        values: 1x5
      - series: roadstead_alarm{job="roadstead", instance="a", alarm="corrupt"}
        values: 0x5
    alert_rule_test:
      - {alertname: RoadsteadAlarm, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadAlarm
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead, instance: a, alarm: no_space}
            exp_annotations:
              summary: a has the alarm no_space.
              runbook: docs/operate/alerts.md#roadsteadalarm

  - name: a node catches up after a restart
    interval: 1m
    input_series:
      - series: roadstead_alarm{job="roadstead", instance="a", alarm="not_applying"}
        values: 0 1 0
    alert_rule_test:
      - {alertname: RoadsteadAlarm, eval_time: 1m, exp_alerts: []}
      - {alertname: RoadsteadAlarm, eval_time: 2m, exp_alerts: []}

  - name: two reports of one member are one alert
    interval: 1m
    input_series:
      - series: roadstead_group_equivocation{job="roadstead", instance="a", group="1", member="3"}
        values: _ 1
      - series: roadstead_group_equivocation{job="roadstead", instance="b", group="2", member="3"}
        values: _ 1
    alert_rule_test:
      - {alertname: RoadsteadEquivocation, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadEquivocation
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead, member: "3"}
            exp_annotations:
              summary: Node 3 of roadstead has signed conflicting proposals.
              runbook: docs/operate/alerts.md#roadsteadequivocation

  - name: a member is corrupt, and has signed nothing wrong
    interval: 1m
    input_series:
      - series: roadstead_group_corrupt{job="roadstead", instance="a", group="1", member="3"}
        values: 1x5
    alert_rule_test:
      - {alertname: RoadsteadEquivocation, eval_time: 5m, exp_alerts: []}

  - name: a certificate enters its last day
    interval: 1m
    input_series:
      - series: roadstead_certificate_expiry_timestamp_seconds{job="roadstead", instance="a", certificate="node"}
        values: 86400x5
    alert_rule_test:
      - {alertname: RoadsteadCertificateExpiresToday, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadCertificateExpiresToday
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead, instance: a, certificate: node}
            exp_annotations:
              summary: The node certificate of a has less than a day left.
              runbook: docs/operate/alerts.md#roadsteadcertificateexpirestoday

  - name: a certificate has a day and a minute left
    interval: 1m
    input_series:
      - series: roadstead_certificate_expiry_timestamp_seconds{job="roadstead", instance="a", certificate="node"}
        values: 86760x5
    alert_rule_test:
      - {alertname: RoadsteadCertificateExpiresToday, eval_time: 5m, exp_alerts: []}

  - name: the job has another name
    interval: 1m
    input_series:
      - series: up{job="etcd", instance="a"}
        values: 1x10
    alert_rule_test:
      - {alertname: RoadsteadNotScraped, eval_time: 4m, exp_alerts: []}
      - alertname: RoadsteadNotScraped
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: No job with roadstead in its name has a target.
              runbook: docs/operate/alerts.md#roadsteadnotscraped

  - name: the job has a target, which is down
    interval: 1m
    input_series:
      - series: up{job="roadstead-etcd", instance="a"}
        values: 0x10
    alert_rule_test:
      - {alertname: RoadsteadNotScraped, eval_time: 10m, exp_alerts: []}

  - name: a node that two peers miss is one alert
    interval: 1m
    input_series:
      - series: roadstead_peer_connected{job="roadstead", instance="a", peer="3"}
        values: 0x5
      - series: roadstead_peer_connected{job="roadstead", instance="b", peer="3"}
        values: 0x5
      - series: roadstead_peer_connected{job="roadstead", instance="a", peer="2"}
        values: 1x5
    alert_rule_test:
      - {alertname: RoadsteadPeerUnreachable, eval_time: 1m, exp_alerts: []}
      - alertname: RoadsteadPeerUnreachable
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, peer: "3"}
            exp_annotations:
              summary: Node 3 of roadstead is unreachable for 2 of its peers.
              runbook: docs/operate/alerts.md#roadsteadpeerunreachable

  - name: a peer restarts
    interval: 1m
    input_series:
      - series: roadstead_peer_connected{job="roadstead", instance="a", peer="3"}
        values: 0 0 1 1
    alert_rule_test:
      - {alertname: RoadsteadPeerUnreachable, eval_time: 1m, exp_alerts: []}
      - {alertname: RoadsteadPeerUnreachable, eval_time: 2m, exp_alerts: []}
      - {alertname: RoadsteadPeerUnreachable, eval_time: 3m, exp_alerts: []}

  - name: less than three reserves are free
    interval: 1m
    input_series:
      - series: roadstead_disk_free_bytes{job="roadstead", instance="a"}
        values: 3145728000x10
      - series: roadstead_disk_reserve_bytes{job="roadstead", instance="a"}
        values: 1073741824x10
    alert_rule_test:
      - {alertname: RoadsteadDiskLow, eval_time: 4m, exp_alerts: []}
      - alertname: RoadsteadDiskLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, instance: a}
            exp_annotations:
              summary: The disk of a has 2.93GiB free.
              runbook: docs/operate/alerts.md#roadsteaddisklow

  - name: three reserves are free
    interval: 1m
    input_series:
      - series: roadstead_disk_free_bytes{job="roadstead", instance="a"}
        values: 3221225472x10
      - series: roadstead_disk_reserve_bytes{job="roadstead", instance="a"}
        values: 1073741824x10
    alert_rule_test:
      - {alertname: RoadsteadDiskLow, eval_time: 10m, exp_alerts: []}

  - name: 2 % of the syncs are slow
    interval: 1m
    input_series:
      - series: roadstead_storage_sync_seconds_bucket{job="roadstead", instance="a", le="0.05"}
        values: 0+980x20
      - series: roadstead_storage_sync_seconds_bucket{job="roadstead", instance="a", le="0.1"}
        values: 0+1000x20
      - series: roadstead_storage_sync_seconds_bucket{job="roadstead", instance="a", le="+Inf"}
        values: 0+1000x20
    alert_rule_test:
      - {alertname: RoadsteadDiskSlow, eval_time: 10m, exp_alerts: []}
      - alertname: RoadsteadDiskSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, instance: a}
            exp_annotations:
              summary: Syncs on a take 75ms at p99.
              runbook: docs/operate/alerts.md#roadsteaddiskslow

  - name: 0.5 % of the syncs are slow
    interval: 1m
    input_series:
      - series: roadstead_storage_sync_seconds_bucket{job="roadstead", instance="a", le="0.05"}
        values: 0+995x20
      - series: roadstead_storage_sync_seconds_bucket{job="roadstead", instance="a", le="0.1"}
        values: 0+1000x20
      - series: roadstead_storage_sync_seconds_bucket{job="roadstead", instance="a", le="+Inf"}
        values: 0+1000x20
    alert_rule_test:
      - {alertname: RoadsteadDiskSlow, eval_time: 20m, exp_alerts: []}

  - name: a slow group beside a busy one, although its series have a gap
    interval: 1m
    input_series:
      - series: roadstead_group_write_seconds_total{job="roadstead", instance="a", group="1"}
        values: 0+60x4 _ stale 420+60x13
      - series: roadstead_group_writes_total{job="roadstead", instance="a", group="1"}
        values: 0+100x4 _ stale 700+100x13
      - series: roadstead_group_write_seconds_total{job="roadstead", instance="a", group="2"}
        values: 0+60x20
      - series: roadstead_group_writes_total{job="roadstead", instance="a", group="2"}
        values: 0+60000x20
    alert_rule_test:
      - {alertname: RoadsteadGroupSlow, eval_time: 10m, exp_alerts: []}
      - alertname: RoadsteadGroupSlow
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead}
            exp_annotations:
              summary: Writes are slow in 1 of the groups of roadstead.
              runbook: docs/operate/alerts.md#roadsteadgroupslow

  - name: a group is just fast enough, one is idle, and one appears with a slow past
    interval: 1m
    input_series:
      - series: roadstead_group_write_seconds_total{job="roadstead", instance="a", group="1"}
        values: 0+49x20
      - series: roadstead_group_writes_total{job="roadstead", instance="a", group="1"}
        values: 0+100x20
      - series: roadstead_group_write_seconds_total{job="roadstead", instance="a", group="2"}
        values: 90x20
      - series: roadstead_group_writes_total{job="roadstead", instance="a", group="2"}
        values: 100x20
      - series: roadstead_group_write_seconds_total{job="roadstead", instance="a", group="3"}
        values: _x3 9000+1x17
      - series: roadstead_group_writes_total{job="roadstead", instance="a", group="3"}
        values: _x3 1000+100x17
    alert_rule_test:
      - {alertname: RoadsteadGroupSlow, eval_time: 14m, exp_alerts: []}
      - {alertname: RoadsteadGroupSlow, eval_time: 20m, exp_alerts: []}

  - name: a follower lacks entries, and a member does not apply them
    interval: 1m
    input_series:
      - series: roadstead_group_replication_lag_entries{job="roadstead", instance="a", group="1"}
        values: 10001x15
      - series: roadstead_group_lag_entries{job="roadstead", instance="a", group="1"}
        values: 0x15
      - series: roadstead_group_lag_entries{job="roadstead", instance="b", group="1"}
        values: 10001x15
      - series: roadstead_group_replication_lag_entries{job="roadstead", instance="a", group="2"}
        values: 0x15
      - series: roadstead_group_lag_entries{job="roadstead", instance="a", group="2"}
        values: 10001x15
    alert_rule_test:
      - {alertname: RoadsteadMemberLags, eval_time: 9m, exp_alerts: []}
      - alertname: RoadsteadMemberLags
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead}
            exp_annotations:
              summary: A member lags in 2 of the groups of roadstead.
              runbook: docs/operate/alerts.md#roadsteadmemberlags

  - name: members lag up to the threshold, or catch up in time
    interval: 1m
    input_series:
      - series: roadstead_group_replication_lag_entries{job="roadstead", instance="a", group="1"}
        values: 10000x15
      - series: roadstead_group_lag_entries{job="roadstead", instance="a", group="1"}
        values: 10000x15
      - series: roadstead_group_replication_lag_entries{job="roadstead", instance="a", group="2"}
        values: 90000-9000x10 0x4
    alert_rule_test:
      - {alertname: RoadsteadMemberLags, eval_time: 10m, exp_alerts: []}
      - {alertname: RoadsteadMemberLags, eval_time: 15m, exp_alerts: []}

  - name: a group has four elections
    interval: 1m
    input_series:
      - series: roadstead_group_epoch{job="roadstead", instance="a", group="1"}
        values: 1 2 3 4 5
      - series: roadstead_group_epoch{job="roadstead", instance="b", group="1"}
        values: 1 2 3 4 5
    alert_rule_test:
      - {alertname: RoadsteadLeadersChangeOften, eval_time: 3m, exp_alerts: []}
      - alertname: RoadsteadLeadersChangeOften
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead}
            exp_annotations:
              summary: Leaders change often in 1 of the groups of roadstead.
              runbook: docs/operate/alerts.md#roadsteadleaderschangeoften

  - name: a group has three elections, and one returns with a much later term
    interval: 1m
    input_series:
      - series: roadstead_group_epoch{job="roadstead", instance="a", group="1"}
        values: 1 2 3 4 4 4
      - series: roadstead_group_epoch{job="roadstead", instance="a", group="2"}
        values: 1 stale _ _ 90 90
    alert_rule_test:
      - {alertname: RoadsteadLeadersChangeOften, eval_time: 5m, exp_alerts: []}

  - name: requests are refused all the time
    interval: 1m
    input_series:
      - series: roadstead_busy_total{job="roadstead", instance="a"}
        values: 0+1x20
    alert_rule_test:
      - {alertname: RoadsteadRequestsRefused, eval_time: 10m, exp_alerts: []}
      - alertname: RoadsteadRequestsRefused
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, instance: a}
            exp_annotations:
              summary: a refuses requests because its queues are full.
              runbook: docs/operate/alerts.md#roadsteadrequestsrefused

  - name: one burst is refused
    interval: 1m
    input_series:
      - series: roadstead_busy_total{job="roadstead", instance="a"}
        values: 0 5000x20
    alert_rule_test:
      - {alertname: RoadsteadRequestsRefused, eval_time: 5m, exp_alerts: []}
      - {alertname: RoadsteadRequestsRefused, eval_time: 11m, exp_alerts: []}
      - {alertname: RoadsteadRequestsRefused, eval_time: 20m, exp_alerts: []}

  - name: connections are refused all the time
    interval: 1m
    input_series:
      - series: roadstead_connections_closed_total{job="roadstead", instance="a", reason="too_many_connections"}
        values: 0+1x10
    alert_rule_test:
      - {alertname: RoadsteadConnectionsRefused, eval_time: 5m, exp_alerts: []}
      - alertname: RoadsteadConnectionsRefused
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, instance: a, reason: too_many_connections}
            exp_annotations:
              summary: a refuses connections because it has too many.
              runbook: docs/operate/alerts.md#roadsteadconnectionsrefused

  - name: connections end for an ordinary reason
    interval: 1m
    input_series:
      - series: roadstead_connections_closed_total{job="roadstead", instance="a", reason="too_many_connections"}
        values: 7x10
      - series: roadstead_connections_closed_total{job="roadstead", instance="a", reason="ended"}
        values: 0+100x10
    alert_rule_test:
      - {alertname: RoadsteadConnectionsRefused, eval_time: 10m, exp_alerts: []}

  - name: 81 % of the file descriptors are used
    interval: 1m
    input_series:
      - series: process_open_fds{job="roadstead", instance="a"}
        values: 810x10
      - series: process_max_fds{job="roadstead", instance="a"}
        values: 1000x10
    alert_rule_test:
      - {alertname: RoadsteadFileDescriptorsLow, eval_time: 4m, exp_alerts: []}
      - alertname: RoadsteadFileDescriptorsLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, instance: a}
            exp_annotations:
              summary: a uses 81% of its file descriptors.
              runbook: docs/operate/alerts.md#roadsteadfiledescriptorslow

  - name: 80 % are used, and another program uses all
    interval: 1m
    input_series:
      - series: process_open_fds{job="roadstead", instance="a"}
        values: 800x10
      - series: process_max_fds{job="roadstead", instance="a"}
        values: 1000x10
      - series: process_open_fds{job="web", instance="a"}
        values: 1000x10
      - series: process_max_fds{job="web", instance="a"}
        values: 1000x10
    alert_rule_test:
      - {alertname: RoadsteadFileDescriptorsLow, eval_time: 10m, exp_alerts: []}

  - name: the authority enters its last 14 days
    interval: 1m
    input_series:
      - series: roadstead_certificate_expiry_timestamp_seconds{job="roadstead", instance="a", certificate="authority"}
        values: 1209600x5
      - series: roadstead_certificate_expiry_timestamp_seconds{job="roadstead", instance="a", certificate="node"}
        values: 9000000x5
    alert_rule_test:
      - {alertname: RoadsteadCertificateExpiresSoon, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadCertificateExpiresSoon
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, instance: a, certificate: authority}
            exp_annotations:
              summary: The authority certificate of a has less than 14 days left.
              runbook: docs/operate/alerts.md#roadsteadcertificateexpiressoon

  - name: a certificate is replaced in time
    interval: 1m
    input_series:
      - series: roadstead_certificate_expiry_timestamp_seconds{job="roadstead", instance="a", certificate="node"}
        values: 1209720x2 9000000x2
    alert_rule_test:
      - {alertname: RoadsteadCertificateExpiresSoon, eval_time: 2m, exp_alerts: []}
      - {alertname: RoadsteadCertificateExpiresSoon, eval_time: 5m, exp_alerts: []}

  - name: two backups in a row are missed
    interval: 1m
    input_series:
      - series: roadstead_backup_age_seconds{job="roadstead", instance="a"}
        values: 7200+60x5
    alert_rule_test:
      - {alertname: RoadsteadBackupOld, eval_time: 0m, exp_alerts: []}
      - alertname: RoadsteadBackupOld
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, instance: a}
            exp_annotations:
              summary: a has saved no backup for 2h 1m 0s.
              runbook: docs/operate/alerts.md#roadsteadbackupold

  - name: a tenant's archive stays behind
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="tenant_backup"}
        values: 1x10
    alert_rule_test:
      - {alertname: RoadsteadTenantBackupOld, eval_time: 9m, exp_alerts: []}
      - alertname: RoadsteadTenantBackupOld
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, tenant: acme}
            exp_annotations:
              summary: The latest changes of tenant acme are not backed up.
              runbook: docs/operate/alerts.md#roadsteadtenantbackupold

  - name: one backup is missed
    interval: 1m
    input_series:
      - series: roadstead_backup_age_seconds{job="roadstead", instance="a"}
        values: 7080 7140 7200 0 60
    alert_rule_test:
      - {alertname: RoadsteadBackupOld, eval_time: 2m, exp_alerts: []}
      - {alertname: RoadsteadBackupOld, eval_time: 4m, exp_alerts: []}

  - name: the verdict unavailable lasts
    interval: 1m
    input_series:
      - series: roadstead_cluster_groups{job="roadstead", instance="a", health="unavailable"}
        values: 3x2
    alert_rule_test:
      - alertname: RoadsteadGroupsUnavailable
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead}
            exp_annotations:
              summary: 3 groups of roadstead do not accept writes.
              runbook: docs/operate/alerts.md#roadsteadgroupsunavailable

  - name: the verdict unavailable ends in time
    interval: 1m
    input_series:
      - series: roadstead_cluster_groups{job="roadstead", instance="a", health="unavailable"}
        values: 3x1 stale
    alert_rule_test:
      - {alertname: RoadsteadGroupsUnavailable, eval_time: 1m, exp_alerts: []}
      - {alertname: RoadsteadGroupsUnavailable, eval_time: 2m, exp_alerts: []}

  - name: the verdict route_without_group lasts
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="route_without_group"}
        values: 3x2
    alert_rule_test:
      - alertname: RoadsteadRouteWithoutGroup
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead}
            exp_annotations:
              summary: The default group of roadstead does not exist, or differs between nodes.
              runbook: docs/operate/alerts.md#roadsteadroutewithoutgroup

  - name: the verdict default_groups_differ lasts
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="default_groups_differ"}
        values: 2x2
    alert_rule_test:
      - alertname: RoadsteadRouteWithoutGroup
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: roadstead}
            exp_annotations:
              summary: The default group of roadstead does not exist, or differs between nodes.
              runbook: docs/operate/alerts.md#roadsteadroutewithoutgroup

  - name: the verdict route_without_group ends in time
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="route_without_group"}
        values: 3x1 stale
    alert_rule_test:
      - {alertname: RoadsteadRouteWithoutGroup, eval_time: 1m, exp_alerts: []}
      - {alertname: RoadsteadRouteWithoutGroup, eval_time: 2m, exp_alerts: []}

  - name: the verdict quorum_in_one_zone lasts
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="quorum_in_one_zone"}
        values: 3x15
    alert_rule_test:
      - alertname: RoadsteadRedundancyLow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, cause: quorum_in_one_zone}
            exp_annotations:
              summary: 3 groups of roadstead tolerate too few faults (quorum_in_one_zone).
              runbook: docs/operate/alerts.md#roadsteadredundancylow

  - name: the verdict quorum_in_one_zone ends in time
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="quorum_in_one_zone"}
        values: 3x14 stale
    alert_rule_test:
      - {alertname: RoadsteadRedundancyLow, eval_time: 14m, exp_alerts: []}
      - {alertname: RoadsteadRedundancyLow, eval_time: 15m, exp_alerts: []}

  - name: the verdict blocked lasts
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="blocked"}
        values: 3x5
    alert_rule_test:
      - alertname: RoadsteadRepairBlocked
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, cause: blocked}
            exp_annotations:
              summary: Changes in 3 groups of roadstead need an operator (blocked).
              runbook: docs/operate/alerts.md#roadsteadrepairblocked

  - name: the verdict blocked ends in time
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="blocked"}
        values: 3x4 stale
    alert_rule_test:
      - {alertname: RoadsteadRepairBlocked, eval_time: 4m, exp_alerts: []}
      - {alertname: RoadsteadRepairBlocked, eval_time: 5m, exp_alerts: []}

  - name: the verdict catalog_unavailable lasts
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="catalog_unavailable"}
        values: 3x5
    alert_rule_test:
      - alertname: RoadsteadCatalogUnhealthy
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, cause: catalog_unavailable}
            exp_annotations:
              summary: The catalog of roadstead needs attention (catalog_unavailable).
              runbook: docs/operate/alerts.md#roadsteadcatalogunhealthy

  - name: the verdict catalog_unavailable ends in time
    interval: 1m
    input_series:
      - series: roadstead_cluster_problems{job="roadstead", instance="a", cause="catalog_unavailable"}
        values: 3x4 stale
    alert_rule_test:
      - {alertname: RoadsteadCatalogUnhealthy, eval_time: 4m, exp_alerts: []}
      - {alertname: RoadsteadCatalogUnhealthy, eval_time: 5m, exp_alerts: []}

  - name: a tenant is unavailable
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="unavailable"}
        values: 1x20
      - series: roadstead_cluster_groups{job="roadstead", instance="a", health="unavailable"}
        values: 1x20
    alert_rule_test:
      - alertname: RoadsteadTenantUnavailable
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, tenant: acme}
            exp_annotations:
              summary: Tenant acme of roadstead does not accept writes.
              runbook: docs/operate/alerts.md#roadsteadtenantunavailable

  - name: only a node that is cut off finds a tenant unavailable
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="unavailable"}
        values: 1x20
      - series: roadstead_cluster_groups{job="roadstead", instance="a", health="unavailable"}
        values: 1x20
      - series: roadstead_cluster_groups{job="roadstead", instance="b", health="unavailable"}
        values: 0x20
    alert_rule_test:
      - {alertname: RoadsteadTenantUnavailable, eval_time: 12m, exp_alerts: []}

  - name: a large outage raises no alert per tenant
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="unavailable"}
        values: 1x20
      - series: roadstead_cluster_groups{job="roadstead", instance="a", health="unavailable"}
        values: 900x20
    alert_rule_test:
      - {alertname: RoadsteadTenantUnavailable, eval_time: 12m, exp_alerts: []}

  - name: a tenant is full
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="tenant_no_space"}
        values: 1x20
    alert_rule_test:
      - alertname: RoadsteadTenantNoSpace
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, tenant: acme}
            exp_annotations:
              summary: Tenant acme of roadstead has the NOSPACE alarm.
              runbook: docs/operate/alerts.md#roadsteadtenantnospace

  - name: a suspended tenant has no alarm
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="tenant_suspended"}
        values: 1x20
    alert_rule_test:
      - {alertname: RoadsteadTenantNoSpace, eval_time: 12m, exp_alerts: []}

  - name: a tenant is close to its quota
    interval: 1m
    input_series:
      - series: roadstead_tenant_usage{job="roadstead", instance="a", tenant="acme", resource="bytes"}
        values: 80x20
      - series: roadstead_tenant_limit{job="roadstead", instance="a", tenant="acme", resource="bytes"}
        values: 100x20
    alert_rule_test:
      - alertname: RoadsteadTenantNearLimit
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, tenant: acme, resource: bytes}
            exp_annotations:
              summary: Tenant acme of roadstead is close to a limit (bytes).
              runbook: docs/operate/alerts.md#roadsteadtenantnearlimit

  - name: a tenant is below one limit, and lacks another
    interval: 1m
    input_series:
      - series: roadstead_tenant_usage{job="roadstead", instance="a", tenant="acme", resource="bytes"}
        values: 79x20
      - series: roadstead_tenant_limit{job="roadstead", instance="a", tenant="acme", resource="bytes"}
        values: 100x20
      - series: roadstead_tenant_usage{job="roadstead", instance="a", tenant="acme", resource="leases"}
        values: 500x20
    alert_rule_test:
      - {alertname: RoadsteadTenantNearLimit, eval_time: 12m, exp_alerts: []}

  - name: a tenant is throttled for long
    interval: 1m
    input_series:
      - series: roadstead_tenant_rejected_total{job="roadstead", instance="a", tenant="acme", resource="rate"}
        values: 0+9x20
    alert_rule_test:
      - alertname: RoadsteadTenantThrottled
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, tenant: acme, resource: rate}
            exp_annotations:
              summary: Tenant acme of roadstead keeps exceeding a limit (rate).
              runbook: docs/operate/alerts.md#roadsteadtenantthrottled

  - name: a tenant is throttled once
    interval: 1m
    input_series:
      - series: roadstead_tenant_rejected_total{job="roadstead", instance="a", tenant="acme", resource="rate"}
        values: 0 9x20
    alert_rule_test:
      - {alertname: RoadsteadTenantThrottled, eval_time: 12m, exp_alerts: []}

  - name: the certificate of a tenant expires
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="tenant_certificate"}
        values: 1x20
    alert_rule_test:
      - alertname: RoadsteadTenantCertificateExpiresSoon
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: roadstead, tenant: acme}
            exp_annotations:
              summary: Tenant acme of roadstead has a certificate with less than 14 days left.
              runbook: docs/operate/alerts.md#roadsteadtenantcertificateexpiressoon

  - name: the certificate of a tenant is rotated
    interval: 1m
    input_series:
      - series: roadstead_tenant_problem{job="roadstead", instance="a", tenant="acme", cause="tenant_certificate"}
        values: 1x9 stale
    alert_rule_test:
      - {alertname: RoadsteadTenantCertificateExpiresSoon, eval_time: 12m, exp_alerts: []}
