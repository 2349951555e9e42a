# Alerts on what quorate reports and etcd does not. Load them beside etcd's own rules.
groups:
  - name: quorate
    rules:
      - alert: quorateDiskStalled
        expr: quorate_disk_stalled == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The disk of a quorate member has stalled.
          description: >-
            Writes of the {{ $labels.writes }} on {{ $labels.instance }} do not complete. The member serves no writes until its volume
            recovers. Check the volume, or replace the member.
      - alert: quorateWalDeleted
        expr: quorate_wal_deleted == 1
        labels:
          severity: critical
        annotations:
          summary: The WAL of a running quorate member was deleted.
          description: >-
            The open files of {{ $labels.instance }} may be the last copy of the data. Do not stop or replace the member until you have
            saved a snapshot from it. Run `quorate doctor`.
      - alert: quorateDiskSlowerThanPeers
        expr: quorate_disk_slower_than_peers == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The disk of a quorate member is much slower than those of its peers.
          description: Writes will wait for the disk of {{ $labels.instance }} as soon as the quorum needs it. Check its volume and its IOPS limit.
      - alert: quorateDiskStallsRepeatedly
        expr: increase(quorate_disk_stalls_total[1h]) >= 3
        labels:
          severity: warning
        annotations:
          summary: The disk of a quorate member stalls repeatedly.
          description: The disk of {{ $labels.instance }} stalled {{ $value | humanize }} times in the last hour. Move the member to a faster volume.
      - alert: quorateVolumeNearlyFull
        expr: |
          (quorate_volume_free_bytes - quorate_volume_reserved_bytes + etcd_mvcc_db_total_size_in_bytes - etcd_mvcc_db_total_size_in_use_in_bytes)
          / quorate_volume_size_bytes < 0.15
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The volume of a quorate member is nearly full.
          description: >-
            {{ $labels.instance }} has {{ $value | humanizePercentage }} of its volume left for data. At 0%, every member refuses writes. Grow the
            volume, or run `quorate usage` to find what fills it.
      - alert: quorateDamageDetected
        expr: increase(quorate_damage_detected_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: A quorate member has found damaged data.
          description: '{{ $labels.instance }} found damaged data in the last hour, and repairs it by itself. Check its disk and its kernel log.'
      - alert: quorateDamageRecurs
        expr: increase(quorate_damage_detected_total[1d]) >= 3
        labels:
          severity: critical
        annotations:
          summary: A quorate member keeps finding damaged data.
          description: '{{ $labels.instance }} found damaged data {{ $value | humanize }} times in the last day. Replace its disk.'
      - alert: quorateDataUnreadable
        expr: quorate_data_unreadable == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A quorate member cannot read its data.
          description: '{{ $labels.instance }} fails to read its files, and cannot replace them. Check the storage, and do not restart the member.'
      - alert: quorateRepairPending
        expr: quorate_repair_pending == 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The repair of a quorate member does not complete.
          description: '{{ $labels.instance }} serves no clients until a healthy member has supplied its state. Check that one is reachable.'
      - alert: quorateResultsDiffer
        expr: increase(quorate_digest_mismatches_total[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: quorate members got different results from the same writes.
          description: The results of {{ $labels.instance }} differed from a peer's. Unless one of them has found damage, this is a bug or faulty memory.
      - alert: quorateScrubCannotComplete
        expr: quorate_scrub_incomplete_attempts > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The scrubs of a quorate member do not complete.
          description: Scrubs on {{ $labels.instance }} are skipped, cancelled or fail, so damage may go unnoticed. Check its log and the free space of its volume.
      - alert: quorateInheritedDifference
        expr: quorate_inherited_differences > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: quorate members hold different data, and cannot determine which is right.
          description: The data of {{ $labels.instance }} differs from a peer's, and its log says how. See "Members inherited different data" in the runbook.
      - alert: quorateScrubOverdue
        expr: increase(quorate_scrub_passes_total[1d]) == 0 and time() - process_start_time_seconds > 86400
        labels:
          severity: warning
        annotations:
          summary: A quorate member has not verified its files for a day.
          description: No scrub has completed on {{ $labels.instance }}. Check its log, its free space and --scrub-interval.
      # Keep the threshold above --backup-interval.
      - alert: quorateBackupBehind
        expr: quorate_backup_behind_seconds > 300
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The continuous backup of a quorate cluster lags.
          description: >-
            A restore would miss the writes of the last {{ $value | humanizeDuration }}. Check the log of {{ $labels.instance }}, and the
            destination's space and credentials.
      - alert: quorateBackupCheckFails
        expr: quorate_self_check_problem{check="backup",problem!="no-backup"} == 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A quorate member could not continue the backup, or finds it incomplete.
          description: '{{ $labels.instance }} reports the problem "{{ $labels.problem }}". Its log has the details. Run `quorate doctor`.'
      - alert: quorateBackupObjectsLost
        expr: increase(quorate_backup_losses_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: Objects have disappeared from the backup of a quorate cluster.
          description: '{{ $labels.instance }} replaces them with a new snapshot, but earlier restore points may be lost. Find out what removed them.'
      # Allows for the upload of the first snapshot.
      - alert: quorateBackupNotFound
        expr: quorate_self_check_problem{check="backup",problem="no-backup"} == 1
        for: 1h
        labels:
          severity: critical
        annotations:
          summary: A quorate member finds no backup at its destination.
          description: Check that --backup-to names the same storage on {{ $labels.instance }} as on the leader, and that it is mounted.
      - alert: quorateCannotRestart
        expr: quorate_self_check_problem{check="start"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A quorate member would not survive a restart.
          description: '{{ $labels.instance }} reports the problem "{{ $labels.problem }}", and its log names the file. Do not restart it before that is fixed.'
      - alert: quorateSelfCheckOverdue
        expr: quorate_self_check_age_seconds > 3600
        labels:
          severity: warning
        annotations:
          summary: A self-check of a quorate member does not complete.
          description: The check "{{ $labels.check }}" on {{ $labels.instance }} hangs. Look for a mount that does not respond.
      - alert: quorateUnsafeSetting
        expr: quorate_setting_info{name=~"unsafe-no-fsync|force-new-cluster",value="true"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A quorate member runs with a setting that can lose data.
          description: Remove --{{ $labels.name }} from the configuration of {{ $labels.instance }}.
      # The other limits point to a fault of a client, not to a member that is too small.
      - alert: quorateClientsRefused
        expr: |
          quorate_client_refusals_total{limit=~"connections|memory|response-size|pending-requests|watches|leases"} > 0
          and quorate_client_refusal_age_seconds < 600
        labels:
          severity: warning
        annotations:
          summary: A quorate member refuses clients.
          description: >-
            {{ $labels.instance }} has refused clients at the limit "{{ $labels.limit }}" in the last 10 minutes:
            {{ if eq $labels.limit "connections" }}raise its memory limit and its limit on open files, or open fewer connections
            {{- else if eq $labels.limit "memory" }}raise its memory limit, or have clients read their responses promptly
            {{- else if eq $labels.limit "response-size" }}raise its memory limit, or read and delete large ranges in parts
            {{- else if eq $labels.limit "pending-requests" }}raise its memory limit, check its disk and CPU, or send fewer requests at once
            {{- else if eq $labels.limit "watches" }}raise its memory limit, or open fewer watches
            {{- else if eq $labels.limit "leases" }}revoke unused leases, or raise its memory limit
            {{- end }}. Its log names the clients.
      # The window spans two of kube-apiserver's compactions, so that the history between them does not count as growth.
      - alert: quoratePrefixFillsStore
        expr: |
          topk by (job, instance) (1, deriv(quorate_prefix_live_bytes[10m]) + deriv(quorate_prefix_history_bytes[10m]) > 0)
          and on (job, instance)
          predict_linear(quorate_quota_used_bytes[10m], 3600) > (etcd_server_quota_backend_bytes > 0)
          and on (job, instance)
          quorate_quota_used_bytes > etcd_server_quota_backend_bytes / 2
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A key prefix is filling the store.
          description: >-
            {{ $labels.instance }} will reach its quota within an hour. The fastest-growing prefix is {{ $labels.prefix }}, at
            {{ $value | humanize1024 }}B/s. Run `quorate usage` to find the writer.
      - alert: quoratePrefixQuotaNearlyUsed
        expr: quorate_prefix_quota_used_ratio > 0.9
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A key prefix is near its quota.
          description: '{{ $labels.prefix }} has used {{ $value | humanizePercentage }} of its quota on {{ $labels.instance }}. At 100% it accepts no new keys.'
      # These rejections keep the store below its quota, so no alert on its size fires.
      - alert: quoratePrefixRejectsPuts
        expr: increase(quorate_prefix_shortage_rejections_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: A key prefix has nearly filled the store, and rejects puts.
          description: Run `quorate usage` against {{ $labels.instance }} to find the prefix. Stop its writer, then compact.
