# Alert rules for Prometheus. docs/operate/alerts.md says what to do about each.
#
# One job scrapes one cluster, and its name contains `roadstead`.
#
# No alert has the label `group`: one dead node would raise thousands, and on a node with many groups the series of a
# group come and go, which would restart `for`. What pages is read from a node's totals, or from series that a node
# exports first.
groups:
  - name: roadstead-critical
    rules:
      - alert: RoadsteadNodeDown
        expr: up{job=~".*roadstead.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          runbook: docs/operate/alerts.md#roadsteadnodedown

      - alert: RoadsteadNoLeader
        expr: max by (job) (roadstead_groups_leaderless) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A node of {{ $labels.job }} knows no leader for {{ $value }} of its groups."
          runbook: docs/operate/alerts.md#roadsteadnoleader

      # The minimum, since a node that is cut off finds all groups unavailable.
      - alert: RoadsteadGroupsUnavailable
        expr: min by (job) (roadstead_cluster_groups{health="unavailable"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} groups of {{ $labels.job }} do not accept writes."
          runbook: docs/operate/alerts.md#roadsteadgroupsunavailable

      - alert: RoadsteadRouteWithoutGroup
        expr: max by (job) (roadstead_cluster_problems{cause=~"route_without_group|default_groups_differ"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The default group of {{ $labels.job }} does not exist, or differs between nodes."
          runbook: docs/operate/alerts.md#roadsteadroutewithoutgroup

      - alert: RoadsteadGroupFailed
        expr: roadstead_groups_failed > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped {{ $value }} of its groups."
          runbook: docs/operate/alerts.md#roadsteadgroupfailed

      - alert: RoadsteadAlarm
        expr: roadstead_alarm == 1
        # A node that catches up after a restart raises `not_applying` for a moment.
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has the alarm {{ $labels.alarm }}."
          runbook: docs/operate/alerts.md#roadsteadalarm

      - alert: RoadsteadEquivocation
        expr: max by (job, member) (roadstead_group_equivocation) == 1
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.member }} of {{ $labels.job }} has signed conflicting proposals."
          runbook: docs/operate/alerts.md#roadsteadequivocation

      - alert: RoadsteadCertificateExpiresToday
        expr: roadstead_certificate_expiry_timestamp_seconds - time() < 86400
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has less than a day left."
          runbook: docs/operate/alerts.md#roadsteadcertificateexpirestoday

  - name: roadstead-warning
    rules:
      # Without it, a job of another name would silence RoadsteadNodeDown unnoticed.
      - alert: RoadsteadNotScraped
        expr: absent(up{job=~".*roadstead.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No job with roadstead in its name has a target."
          runbook: docs/operate/alerts.md#roadsteadnotscraped

      - alert: RoadsteadPeerUnreachable
        expr: count by (job, peer) (roadstead_peer_connected == 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.job }} is unreachable for {{ $value }} of its peers."
          runbook: docs/operate/alerts.md#roadsteadpeerunreachable

      - alert: RoadsteadDiskLow
        expr: roadstead_disk_free_bytes < 3 * roadstead_disk_reserve_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free."
          runbook: docs/operate/alerts.md#roadsteaddisklow

      - alert: RoadsteadDiskSlow
        expr: histogram_quantile(0.99, rate(roadstead_storage_sync_seconds_bucket[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs on {{ $labels.instance }} take {{ $value | humanizeDuration }} at p99."
          runbook: docs/operate/alerts.md#roadsteaddiskslow

      - alert: RoadsteadGroupSlow
        expr: |
          count by (job) (
              sum by (job, group) (rate(roadstead_group_write_seconds_total[5m]))
            / sum by (job, group) (rate(roadstead_group_writes_total[5m]))
            > 0.5
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes are slow in {{ $value }} of the groups of {{ $labels.job }}."
          runbook: docs/operate/alerts.md#roadsteadgroupslow

      - alert: RoadsteadMemberLags
        # Each figure comes from one node, so it does not matter that nodes are scraped at different moments.
        expr: |
          count by (job) (
            max by (job, group) (roadstead_group_replication_lag_entries > 10000 or roadstead_group_lag_entries > 10000)
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A member lags in {{ $value }} of the groups of {{ $labels.job }}."
          runbook: docs/operate/alerts.md#roadsteadmemberlags

      - alert: RoadsteadLeadersChangeOften
        expr: count by (job) (max by (job, group) (changes(roadstead_group_epoch[15m])) > 3)
        labels: {severity: warning}
        annotations:
          summary: "Leaders change often in {{ $value }} of the groups of {{ $labels.job }}."
          runbook: docs/operate/alerts.md#roadsteadleaderschangeoften

      - alert: RoadsteadRequestsRefused
        expr: rate(roadstead_busy_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses requests because its queues are full."
          runbook: docs/operate/alerts.md#roadsteadrequestsrefused

      - alert: RoadsteadConnectionsRefused
        expr: rate(roadstead_connections_closed_total{reason="too_many_connections"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections because it has too many."
          runbook: docs/operate/alerts.md#roadsteadconnectionsrefused

      - alert: RoadsteadFileDescriptorsLow
        # Other programs export these names, too.
        expr: process_open_fds{job=~".*roadstead.*"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          runbook: docs/operate/alerts.md#roadsteadfiledescriptorslow

      - alert: RoadsteadCertificateExpiresSoon
        expr: roadstead_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has less than 14 days left."
          runbook: docs/operate/alerts.md#roadsteadcertificateexpiressoon

      - alert: RoadsteadBackupOld
        # Twice the default of `[backup] interval_seconds`.
        expr: roadstead_backup_age_seconds > 2 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has saved no backup for {{ $value | humanizeDuration }}."
          runbook: docs/operate/alerts.md#roadsteadbackupold

      - alert: RoadsteadTenantBackupOld
        expr: max by (job, tenant) (roadstead_tenant_problem{cause="tenant_backup"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The latest changes of tenant {{ $labels.tenant }} are not backed up."
          runbook: docs/operate/alerts.md#roadsteadtenantbackupold

      - alert: RoadsteadRedundancyLow
        expr: max by (job, cause) (roadstead_cluster_problems{cause=~"under_replicated|absent|quorum_in_one_zone"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} groups of {{ $labels.job }} tolerate too few faults ({{ $labels.cause }})."
          runbook: docs/operate/alerts.md#roadsteadredundancylow

      - alert: RoadsteadRepairBlocked
        expr: max by (job, cause) (roadstead_cluster_problems{cause=~"blocked|stuck|pinned"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Changes in {{ $value }} groups of {{ $labels.job }} need an operator ({{ $labels.cause }})."
          runbook: docs/operate/alerts.md#roadsteadrepairblocked

      - alert: RoadsteadCatalogUnhealthy
        expr: max by (job, cause) (roadstead_cluster_problems{cause=~"catalog_.*|no_controller|restored"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The catalog of {{ $labels.job }} needs attention ({{ $labels.cause }})."
          runbook: docs/operate/alerts.md#roadsteadcatalogunhealthy

  # Route these by the label `tenant`. None is critical, so a tenant cannot page the operator.
  - name: roadstead-tenants
    rules:
      - alert: RoadsteadTenantUnavailable
        # Names the tenants behind RoadsteadGroupsUnavailable, unless a large outage would raise a flood of alerts. All nodes
        # must agree, since one that is cut off finds all tenants unavailable.
        expr: |
          count by (job, tenant) (roadstead_tenant_problem{cause="unavailable"})
            == on (job) group_left count by (job) (roadstead_cluster_groups{health="unavailable"})
          and on (job) min by (job) (roadstead_cluster_groups{health="unavailable"}) <= 20
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} of {{ $labels.job }} does not accept writes."
          runbook: docs/operate/alerts.md#roadsteadtenantunavailable

      - alert: RoadsteadTenantNoSpace
        expr: max by (job, tenant) (roadstead_tenant_problem{cause="tenant_no_space"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} of {{ $labels.job }} has the NOSPACE alarm."
          runbook: docs/operate/alerts.md#roadsteadtenantnospace

      - alert: RoadsteadTenantNearLimit
        expr: max by (job, tenant, resource) (roadstead_tenant_usage / roadstead_tenant_limit) >= 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} of {{ $labels.job }} is close to a limit ({{ $labels.resource }})."
          runbook: docs/operate/alerts.md#roadsteadtenantnearlimit

      - alert: RoadsteadTenantThrottled
        expr: sum by (job, tenant, resource) (rate(roadstead_tenant_rejected_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} of {{ $labels.job }} keeps exceeding a limit ({{ $labels.resource }})."
          runbook: docs/operate/alerts.md#roadsteadtenantthrottled

      - alert: RoadsteadTenantCertificateExpiresSoon
        expr: max by (job, tenant) (roadstead_tenant_problem{cause="tenant_certificate"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Tenant {{ $labels.tenant }} of {{ $labels.job }} has a certificate with less than 14 days left."
          runbook: docs/operate/alerts.md#roadsteadtenantcertificateexpiressoon
