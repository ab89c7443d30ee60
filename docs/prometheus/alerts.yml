# Alerts for Tidemark. Severity "page" needs attention now, "ticket" within days.
# A compute node with many open volumes reports most of them together, as volume "(others)": see docs/reference/metrics.md.
groups:
  - name: tidemark
    rules:
      - alert: TidemarkNoComputeNode
        expr: absent(up{job="tidemark-compute"} == 1)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'No compute node responds to Prometheus'
          description: 'All have stopped, cannot be reached, or are waiting for storage nodes in order to start. Check their logs and /readyz.'

      - alert: TidemarkNoQuorum
        expr: tidemark_cluster_write_quorum == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} reaches fewer than four of six storage nodes'
          description: 'It cannot open volumes or write. See `tidemark status`, and docs/operation/troubleshooting.md under NO_QUORUM.'

      - alert: TidemarkNextFailureEndsQuorum
        expr: tidemark_cluster_nodes_reachable == 4 unless on (instance) tidemark_writable
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} has no open volume, and reaches only four of six storage nodes'
          description: 'After one more failure it cannot open volumes. Start the missing nodes, or repair the network.'

      - alert: TidemarkNoWrites
        expr: tidemark_writable == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'Volume {{ $labels.volume }} accepts no writes'
          description: 'Too few storage nodes respond or have free space: see `tidemark status`, and docs/operation/troubleshooting.md under NO_QUORUM and DISK_FULL.'

      - alert: TidemarkNextFailureStopsWrites
        expr: count by (instance, volume) (tidemark_storage_node_connected == 0) >= 2
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'Volume {{ $labels.volume }} has lost {{ $value }} of its storage nodes'
          description: 'Writes stop if three are down. Start them, or repair the network.'

      - alert: TidemarkStorageNodeGone
        expr: max by (node, az) (tidemark_storage_node_connected) == 0 or max by (node, az) (tidemark_storage_up) == 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'Storage node {{ $labels.node }} in {{ $labels.az }} has been unreachable for 10 minutes'
          description: 'Restart it. `tidemark status` shows whether its copies are being replaced: see docs/operation/repair.md.'

      - alert: TidemarkRepairBlocked
        expr: max by (node, az, cause) (tidemark_repair_blocked) and on (node) tidemark_failed_storage_node{repair="started"}
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'The copies on the lost storage node {{ $labels.node }} cannot be replaced ({{ $labels.cause }})'
          description: '`tidemark status` shows what is at risk, and the commands that add a node to {{ $labels.az }}. See docs/operation/repair.md.'

      - alert: TidemarkCopiesMissing
        expr: max(tidemark_redundancy_complete) == 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: 'Some data has had fewer than six copies for 30 minutes, or the copies cannot be counted'
          description: '`tidemark status` shows the groups, and the progress of their repair or why none has started. See docs/operation/repair.md.'

      - alert: TidemarkPeerUnreachable
        expr: tidemark_peer_reachable == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} cannot reach compute node {{ $labels.peer }}, which is running'
          description: 'One of the two may have left the load balancer. Repair the network between them, or correct --advertise-url.'

      - alert: TidemarkProcessDown
        expr: up{job=~"tidemark-.*"} == 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} does not respond to Prometheus'
          description: 'It has stopped, is unreachable, or requires a token. If it is a storage node that was removed, delete its target.'

      - alert: TidemarkRequestExceptions
        expr: increase(tidemark_request_exceptions_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Requests failed with an internal error on {{ $labels.instance }}'
          description: 'Search its log for "failed unexpectedly", and please report what you find.'

      - alert: TidemarkClockOffset
        expr: max by (kind, node) (abs(tidemark_clock_offset_seconds)) > 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The clock of {{ $labels.kind }} node {{ $labels.node }} is off by {{ $value | humanizeDuration }}'
          description: 'Synchronize it, for example with NTP. See docs/operation/clocks.md.'

      - alert: TidemarkCertificateExpires
        expr: (tidemark_certificate_expiry_seconds or tidemark_storage_certificate_expiry_seconds) - time() < 14 * 86400
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} expires within two weeks'
          description: 'Renew it or its CA: see docs/operation/tls.md. If you already have, the log shows why the new files were rejected.'

      - alert: TidemarkNearVolumeLimit
        expr: tidemark_storage_items >= 0.8 * tidemark_storage_max_items
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Storage node {{ $labels.node }} has memory for few further volumes'
          description: 'Drop volumes, or give the storage nodes more memory. At the limit, new volumes fail with TOO_MANY_VOLUMES.'

      - alert: TidemarkSqlThreadsExhausted
        expr: increase(tidemark_sql_thread_refusals_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} refused statements because no SQL thread was free'
          description: '`tidemark status` shows the running statements. Raise --max-sql-threads, or add a compute node.'

      - alert: TidemarkMemoryShort
        expr: tidemark_memory_bytes > 0.875 * tidemark_memory_limit_bytes
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has had no memory to spare for 15 minutes'
          description: 'It refuses large values, requests and results. Give it more memory, or add a compute node: see docs/operation/memory.md.'

      # Page caches are meant to be full, the two budgets for kept log have the alert TidemarkLogGivenUp, and stored SQL borrows.
      - alert: TidemarkBudgetNearlySpent
        expr: >-
          tidemark_budget_used_bytes{budget=~"sql|requests|results|commits|scratch-files"} > 0.8 * tidemark_budget_limit_bytes
          or tidemark_budget_used{budget=~"streams|connections"} > 0.8 * tidemark_budget_limit
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has nearly spent its budget for {{ $labels.budget }}'
          description: 'docs/reference/budgets.md says what happens at the limit, and which setting raises it.'

      - alert: TidemarkBudgetRefuses
        expr: increase(tidemark_budget_refusals_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} refused clients because its memory for {{ $labels.budget }} was spent'
          description: '`tidemark status` shows what the clients wait for. Give the node more memory, or add a compute node.'

      - alert: TidemarkLogGivenUp
        expr: increase(tidemark_budget_shed_bytes_total[10m]) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} keeps giving up log, because its budget {{ $labels.budget }} is spent'
          description: 'A storage node or the backup store does not keep up, and fetches that log from the storage nodes later. Check it with `tidemark status`, or give the compute node more memory.'

      - alert: TidemarkDiskFillsUp
        expr: >-
          tidemark_storage_disk_free_bytes < 2 * tidemark_storage_disk_needed_bytes
          or predict_linear(tidemark_storage_disk_free_bytes[6h], 86400) < tidemark_storage_disk_needed_bytes
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'The disk of storage node {{ $labels.node }} will be full within a day'
          description: 'Enlarge it, or retain less history with a shorter window or fewer snapshots. Writes stop if three disks are full.'

      - alert: TidemarkStorageLogOverBudget
        expr: tidemark_storage_budget_used_bytes{budget="log"} > 1.5 * tidemark_storage_budget_limit_bytes
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: 'Storage node {{ $labels.node }} keeps more log than its budget'
          description: 'A peer responds, but does not catch up. `tidemark status` shows which one: repair or stop it.'

      - alert: TidemarkStorageRecordsAtLimit
        expr: tidemark_storage_budget_used_bytes{budget="records"} >= 0.9 * tidemark_storage_budget_limit_bytes
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Storage node {{ $labels.node }} gets records faster than it turns them into pages'
          description: 'The busiest volumes wait for it. Give it a faster disk or more memory, or add storage nodes.'

      - alert: TidemarkGarbageStays
        expr: >-
          tidemark_storage_space_bytes{kind="garbage"} > 1e9
          and tidemark_storage_space_bytes{kind="garbage"} > ignoring (kind) 0.6 * tidemark_storage_used_bytes
        for: 6h
        labels: { severity: ticket }
        annotations:
          summary: 'Most of the disk space of storage node {{ $labels.node }} is garbage'
          description: 'Its log says whether a collection fails. Otherwise the node is too busy to free the space.'

      - alert: TidemarkDiskHung
        expr: tidemark_storage_disk_hung_seconds > 0 or on () max(tidemark_cluster_disks_hung) > 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'The disk of {{ or $labels.node "a storage node" }} is hung'
          description: 'The node acknowledges nothing. See `tidemark status`, and docs/operation/troubleshooting.md under "Hung disks".'

      - alert: TidemarkIdRunsTwice
        expr: tidemark_storage_id_runs_twice > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Two processes have the id of storage node {{ $labels.node }}'
          description: 'The one that was replaced does not vote. Switch its machine off.'

      - alert: TidemarkQuarantined
        expr: tidemark_storage_segments_quarantined > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Storage node {{ $labels.node }} lost data and has not recovered all of it yet'
          description: 'Keep the other storage nodes running. If it happens again, the disk is bad: `tidemark node replace`.'

      - alert: TidemarkDamagedPages
        expr: tidemark_storage_pages_in_doubt > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'Damaged pages on storage node {{ $labels.node }} have not been repaired'
          description: 'They are copied from peers once the peers respond. `tidemark scrub` looks for more.'

      - alert: TidemarkStorageNodeBehind
        expr: min by (instance, volume, node) (min_over_time(tidemark_storage_node_lag_records[10m])) > 50000
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'Storage node {{ $labels.node }} is lagging on volume {{ $labels.volume }}'
          description: 'It is down, or its disk or network is slower than that of the others. Commits do not wait for it while four others keep up.'

      - alert: TidemarkBackupBehind
        expr: tidemark_backup_lag_seconds > 300
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The backup of volume {{ $labels.volume }} is missing more than five minutes of commits'
          description: 'Its store is slow or unreachable, or its first base copy is still in progress. See `tidemark backup status`.'

      - alert: TidemarkBackupFailing
        expr: tidemark_backup_failing_volumes > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'A backup or a trial restore failed on {{ $labels.instance }}'
          description: '`tidemark backup status` shows the cause. After a failed trial, `tidemark backup verify` shows whether the backup has been repaired.'

      - alert: TidemarkRegionBehind
        expr: tidemark_global_lag_seconds > 30 and tidemark_global_replicating == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Volume {{ $labels.volume }} lags by more than 30 seconds between {{ $labels.region }} and {{ $labels.other_region }}'
          description: 'A promotion would lack those commits. Check the network between the regions, and the storage nodes of the secondary region.'

      - alert: TidemarkRegionNotReplicating
        expr: tidemark_global_replicating == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: 'Volume {{ $labels.volume }} is not replicating between {{ $labels.region }} and {{ $labels.other_region }}'
          description: '`tidemark global status` shows the cause. If the primary region is lost, run `tidemark global promote` in a secondary region.'

      - alert: TidemarkRegionBlocksWrites
        expr: tidemark_global_blocked == 1
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'Volume {{ $labels.volume }} accepts no writes, because {{ $labels.other_region }} is beyond --max-lag'
          description: 'Restore that region. If it is lost and was not promoted, run `tidemark global detach --region {{ $labels.other_region }} --force`.'

      - alert: TidemarkVolumeOverloaded
        expr: rate(tidemark_overload_refusals_total[5m]) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'Volume {{ $labels.volume }} refuses writes, because it gets more than it can run'
          description: '`tidemark insights {{ $labels.volume }}` shows which statements take the time. Shorten their transactions, or spread the writes over several volumes.'

      - alert: TidemarkSlowStatements
        expr: histogram_quantile(0.99, sum by (volume, le) (rate(tidemark_statement_seconds_bucket[5m]))) > 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'The p99 statement latency of volume {{ $labels.volume }} exceeds one second'
          description: '`tidemark insights {{ $labels.volume }}` shows the slow statements and what they wait for.'
