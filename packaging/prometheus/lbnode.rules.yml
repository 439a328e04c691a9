# Alerts for lbnode. Scrape each cluster as its own job, with a name that starts with lbnode. The rules aggregate over a job's nodes.
# In prometheus.yml: rule_files: [lbnode.rules.yml]
groups:
  - name: lbnode
    rules:
      - alert: LbnodePoolUnusable
        expr: max by (job, pool) (lb_pool_usable_backends) == 0 and max by (job, pool) (lb_pool_backends) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Pool {{ $labels.pool }} has no usable backend, so its requests fail"
          action: "lbctl show backends --pool {{ $labels.pool }}"

      - alert: LbnodePoolOnBackups
        expr: max by (job, pool) (lb_pool_usable_backends - lb_pool_usable_backup_backends) == 0 and max by (job, pool) (lb_pool_usable_backends) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} has only backup backends left"
          action: "lbctl show backends --pool {{ $labels.pool }}"

      - alert: LbnodeBackendDown
        expr: max by (job, backend, pool) (lb_backend_up) == 0 and on (job, backend) max by (job, backend) (lb_backend_state{admin_state="ready"}) == 1 unless on (job, pool) lb_pool_expected_up_backends
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Backend {{ $labels.backend }} of pool {{ $labels.pool }} is enabled but down"
          action: "lbctl show backend {{ $labels.backend }}"

      - alert: LbnodePoolUnexpectedUp
        expr: max by (job, pool) (lb_pool_usable_backends) != max by (job, pool) (lb_pool_expected_up_backends) and max by (job, pool) (lb_pool_usable_backends) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The number of usable backends in pool {{ $labels.pool }} is {{ $value }}, which differs from its expected_up"
          action: "lbctl show backends --pool {{ $labels.pool }}"

      - alert: LbnodePoolOverloaded
        expr: max by (job, pool) (lb_pool_overloaded) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} is overloaded, so lbnode limits its requests and serves established visitors first"
          action: "lbctl status"

      - alert: LbnodeDiscoveryFails
        expr: max by (job, pool) (lb_discovery_failing) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The backends of pool {{ $labels.pool }} cannot be resolved, so the last known ones are used"
          action: "lbctl show pool {{ $labels.pool }}"

      - alert: LbnodeSourceFails
        expr: max by (job, source) (lb_source_failing) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A writer of source {{ $labels.source }} is failing or silent, so its objects are not updated"
          action: "lbctl show source {{ $labels.source }}"

      - alert: LbnodeErrors
        expr: |
          sum by (job, route) (rate(lb_route_requests_total{class="5xx"}[5m])) > 1
          and sum by (job, route) (rate(lb_route_requests_total{class="5xx"}[5m])) / sum by (job, route) (rate(lb_route_requests_total[5m])) > 0.02
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanize }} requests per second to route {{ $labels.route }} are failing"
          action: "check lbctl status and the access log"

      - alert: LbnodeNoLeader
        expr: max by (job) (lb_cluster_has_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader. Traffic is still served, but the configuration cannot be changed"
          action: "lbctl cluster status"

      - alert: LbnodeNoMoreFailures
        expr: min by (job) (lb_cluster_failure_tolerance) == 0 and max by (job) (lb_cluster_voters) > 2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "One more node failure would block configuration changes"
          action: "lbctl show nodes"

      - alert: LbnodeStateDiffers
        expr: max by (job, node) (lb_cluster_state_different) == 1
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} has a different state than the other nodes, and may route requests differently"
          action: "lbctl status prints the command that repairs it"

      - alert: LbnodeNodeDown
        expr: up{job=~"lbnode.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is not responding"
          action: "lbctl show nodes"

      - alert: LbnodeAddressUnheld
        expr: max by (job, vip) (lb_vip_held) == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "No node holds the virtual IP {{ $labels.vip }}"
          action: "lbctl show vip {{ $labels.vip }}"

      - alert: LbnodeAddressHeldTwice
        expr: sum by (job, vip) (lb_vip_held) > 1 unless max by (job, vip) (lb_vip_anycast) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Several nodes hold the virtual IP {{ $labels.vip }}"
          action: "repair the network between the nodes"

      - alert: LbnodeSeverelyDegraded
        expr: lb_node_degraded{reason=~"apply_stopped|compile_failed|crash_loop|descriptors_scarce|disk_failing|event_loop_stalled|handshakes_refused|log_damaged|memory_scarce|node_cloned|source_ports_scarce|vip_conflict|vip_hook_failed"} == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} is running, but reports {{ $labels.reason }}"
          action: "lbctl status prints the cause and the fix"

      - alert: LbnodeDegraded
        expr: lb_node_degraded{reason!~"old_processes|apply_stopped|compile_failed|crash_loop|descriptors_scarce|disk_failing|event_loop_stalled|handshakes_refused|log_damaged|memory_scarce|node_cloned|source_ports_scarce|vip_conflict|vip_hook_failed"} == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is running, but reports {{ $labels.reason }}"
          action: "lbctl status prints the cause and the fix"

      - alert: LbnodeDiskFull
        expr: lb_node_read_only == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, so it cannot accept changes as the leader"
          action: "free space in its data directory"

      - alert: LbnodeBackupFails
        expr: increase(lb_backup_failures_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A scheduled backup has failed on {{ $labels.instance }}"
          action: "check the node's log"

      - alert: LbnodeCertificateExpires
        expr: |
          min by (job, certificate) (lb_certificate_lifetime_left_ratio) < 0.2
          and min by (job, certificate) (lb_certificate_days_left) < 14
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Certificate {{ $labels.certificate }} has not been renewed: {{ $value | humanizePercentage }} of its lifetime is left"
          action: "lbctl show certificate {{ $labels.certificate }}"

      - alert: LbnodeCertificateRefused
        expr: max by (job, certificate) (lb_certificate_failing) == 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "No issuer has issued certificate {{ $labels.certificate }}"
          action: "lbctl show certificate {{ $labels.certificate }}"
