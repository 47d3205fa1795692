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
          description: The log names the proof. Keep the homes. The administrators end the halt, see "A network that has halted" in docs/operations.md.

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
          description: Its log names the one that is away. Blocks go on while as many as grapevine_orderer_threshold are left.

      - alert: GrapevineTransactionsWait
        expr: grapevine_pool_txs{job=~"grapevine.*"} > 0 and time() - grapevine_last_block_timestamp_seconds{job=~"grapevine.*"} > 120
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} transactions that no block takes"
          description: The orderer's /readyz says why it makes none.

      - alert: GrapevinePeerDown
        expr: up{job=~"grapevine.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"

      - alert: GrapevinePeerNotReady
        expr: grapevine_ready{job=~"grapevine.*"} == 0 and grapevine_halted{job=~"grapevine.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: Its /readyz says why.

      - alert: GrapevinePeerAlone
        expr: grapevine_p2p_neighbours{job=~"grapevine.*"} == 0 and on (job) count by (job) (grapevine_ready{job=~"grapevine.*"}) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no neighbours"
          description: See that its bootstrap peers run, and can be reached from there.

      - alert: GrapevinePeerBehind
        expr: |
          - (grapevine_height{job=~"grapevine.*", state="durable"} - on (job) group_left () max by (job) (grapevine_height{job=~"grapevine.*", state="durable"})) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} blocks behind"

      - alert: GrapevineTransactionsExpired
        expr: increase(grapevine_pool_expired_total{job=~"grapevine.*"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has let go of transactions that were in no block in time"
          description: Whoever submitted them has to do so again.
