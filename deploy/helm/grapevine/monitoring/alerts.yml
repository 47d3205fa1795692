# Alerts for Prometheus: name this file in rule_files. Each network needs a scrape job of its own, whose name begins
# with grapevine.
groups:
  - name: grapevine
    rules:
      - alert: GrapevineHalted
        expr: grapevine_halted{job=~"grapevine.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has halted: the orderer broke the rules"
          description: The log names the proof. Keep the homes. The administrators end the halt, see "A network that has halted" in docs/emergencies.md.

      - alert: GrapevineOrdererSilent
        expr: grapevine_orderer_silent_seconds{job=~"grapevine.*"} > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has not heard the orderer for {{ $value | humanizeDuration }}"
          description: Transactions are accepted and wait. Look at the orderer, and at the network between.

      - alert: GrapevineOrdererAway
        expr: grapevine_orderers_reachable{job=~"grapevine.*"} < grapevine_orderers{job=~"grapevine.*"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hears only {{ $value }} of the orderers"
          description: Its log names the one that is down. Blocks continue while a quorum (grapevine_orderer_threshold) is left.

      - alert: GrapevineOrdererDoesNotVote
        expr: max by (job, orderer) (grapevine_orderer_not_voting{job=~"grapevine.*"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The orderer {{ $labels.orderer }} is reachable, but does not vote"
          description: Its /readyz reports why. If it is ready, check its disk, its clock, and its connections to the other orderers.

      - alert: GrapevineOrderersNotConnected
        expr: grapevine_orderer_not_connected{job=~"grapevine.*"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no connection to the orderer {{ $labels.orderer }}"
          description: Orderers vote over direct connections. Check the firewalls, and the setting advertise of both.

      - alert: GrapevineNoOrdererToSpare
        expr: |
          min by (job) (
            grapevine_orderers_running{job=~"grapevine.*"} == grapevine_orderer_threshold{job=~"grapevine.*"}
            and grapevine_orderers_running{job=~"grapevine.*"} < grapevine_orderers{job=~"grapevine.*"}
          )
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Only a quorum of {{ $value }} orderers is running: no further orderer may fail"
          description: The chain continues. peer status names the missing orderers. Start them before you stop another one.

      - alert: GrapevineOrdererEquivocated
        expr: time() - max by (job, orderer) (grapevine_orderer_equivocation_timestamp_seconds{job=~"grapevine.*"}) < 86400
        labels: {severity: critical}
        annotations:
          summary: "The orderer {{ $labels.orderer }} has voted for two blocks in one round"
          description: >-
            The chain continues. The key is stolen or runs twice, or the home is an old copy. The status and the log of the other orderers
            have the proof, for peer proof verify. Replace the orderer unless an old copy explains it. The alert ends after a day.

      # Changes because a transaction waited are normal under overload. Those that an orderer only followed are counted by the others.
      - alert: GrapevineRoundsTimeOut
        expr: |
          max by (job) (sum by (job, instance) (
            increase(grapevine_orderer_round_changes_total{job=~"grapevine.*", reason=~"no_proposal|no_block|no_quorum|refused"}[10m])
          )) > 20
          unless max by (job) (increase(grapevine_orderer_round_changes_total{job=~"grapevine.*", reason="tx_waited"}[10m])) > 20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The orderers have replaced a failing leader {{ $value | humanize }} times in 10 minutes"
          description: peer status of an orderer has the last reason. Check the orderers' disks, clocks and links.

      - alert: GrapevineOverloaded
        expr: min by (job) (avg_over_time(grapevine_bottleneck{job=~"grapevine.*", cause="none"}[10m])) < 0.5
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "The throughput has been at its limit for most of the last half hour"
          description: Clients submit more than the network orders. peer status of the leader names the bottleneck.

      - alert: GrapevineTransactionsWait
        expr: grapevine_pool_txs{job=~"grapevine.*"} > 0 and time() - grapevine_last_block_timestamp_seconds{job=~"grapevine.*"} > 120
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} transactions that no block takes"
          description: The orderer's /readyz reports why it makes none.

      - alert: GrapevinePeerDown
        expr: up{job=~"grapevine.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"

      - alert: GrapevineReplicasDiffer
        expr: grapevine_app_differing_members{job=~"grapevine.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} members report another state or other results of the application than {{ $labels.instance }}"
          description: Its status names them. See "Replicas that diverge" in docs/applications.md.

      - alert: GrapevineSnapshotsUncertified
        expr: grapevine_app_snapshot_uncertified_periods{job=~"grapevine.*"} >= 2
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no certified snapshot of the last {{ $value }} periods, so its ledger grows"
          description: Its status names the problem, or the orderers that have not signed. See docs/snapshots.md.

      - alert: GrapevineResultsUncertified
        expr: grapevine_app_uncertified_height{job=~"grapevine.*"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} finds no quorum of orderers that agrees on a block's results"
          description: Its status names the block and the missing orderers. See "When there is no proof" in docs/proofs.md.

      - alert: GrapevineCertificateExpires
        expr: (grapevine_api_certificate_expiry_timestamp_seconds{job=~"grapevine.*"} > 0) - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The API certificate of {{ $labels.instance }} expires within 14 days, or has expired"
          description: Replace the files of api_tls_cert and api_tls_key. The peer needs no restart. If you have done so, its log says why it does not use them.

      - alert: GrapevinePeerNotReady
        expr: grapevine_ready{job=~"grapevine.*"} == 0 and grapevine_halted{job=~"grapevine.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: Its /readyz reports why.

      - alert: GrapevineDiskFillsUp
        expr: grapevine_ledger_room_bytes{job=~"grapevine.*"} < 2^30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} exits after another {{ $value | humanize1024 }}B on its disk"
          description: Make room on the ledger's volume, or limit the ledger with the setting keep.

      # A network of one peer is no fault. An organisation may scrape only its own peer, so earlier neighbours count too.
      - alert: GrapevinePeerAlone
        expr: |
          grapevine_p2p_neighbours{job=~"grapevine.*"} == 0 and on (job) count by (job) (grapevine_ready{job=~"grapevine.*"}) > 1
          or grapevine_p2p_neighbours{job=~"grapevine.*"} == 0 and max_over_time(grapevine_p2p_neighbours{job=~"grapevine.*"}[1d]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no neighbours"
          description: See that its bootstrap peers run, and can be reached from there.

      # Heights alone differ by hundreds of blocks between two scrapes of a busy network.
      - alert: GrapevinePeerBehind
        expr: |
          - (grapevine_height{job=~"grapevine.*", state="durable"} - on (job) group_left () max by (job) (grapevine_height{job=~"grapevine.*", state="durable"})) > 10
          and on (job, instance) time() - grapevine_last_block_timestamp_seconds{job=~"grapevine.*"} > 120
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} blocks behind"

      # The peer knows this by itself, so no other peer has to be scraped.
      - alert: GrapevinePeerDoesNotKeepUp
        expr: grapevine_behind{job=~"grapevine.*"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not keep up with the chain"
          description: That is normal for a while after a long absence. Otherwise check its link, disk and processor.

      - alert: GrapevineTransactionsExpired
        expr: increase(grapevine_pool_expired_total{job=~"grapevine.*"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has let go of transactions that were in no block in time"
          description: Whoever submitted them has to do so again.
