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
      - alert: quorateDiskStallsRepeatedly
        expr: increase(quorate_disk_stalls_total[1h]) >= 3
        labels:
          severity: warning
        annotations:
          summary: The disk of a quorate member stalls repeatedly.
          description: The disk of {{ $labels.instance }} stalled {{ $value | humanize }} times in the last hour. Move the member to a faster volume.
