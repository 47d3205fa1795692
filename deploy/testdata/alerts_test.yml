# For promtool test rules. Peer a has two uncertified periods from minute 5 to minute 25, and peer b is always writing its snapshot.
rule_files: [../helm/grapevine/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: grapevine_app_snapshot_uncertified_periods{job="grapevine", instance="a"}
        values: 1x4 2x20 0x5
      - series: grapevine_app_snapshot_uncertified_periods{job="grapevine", instance="b"}
        values: 1x30
    alert_rule_test:
      - {alertname: GrapevineSnapshotsUncertified, eval_time: 19m}
      - alertname: GrapevineSnapshotsUncertified
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: grapevine, instance: a}
            exp_annotations:
              summary: a has no certified snapshot of the last 2 periods, so its ledger grows
              description: Its status names the problem, or the orderers that have not signed. See docs/snapshots.md.
      - {alertname: GrapevineSnapshotsUncertified, eval_time: 26m}

  # The orderers disagree from minute 2 to minute 5.
  - interval: 1m
    input_series:
      - series: grapevine_app_uncertified_height{job="grapevine", instance="a"}
        values: 0 0 7 9 9 0
    alert_rule_test:
      - {alertname: GrapevineResultsUncertified, eval_time: 2m}
      - alertname: GrapevineResultsUncertified
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: grapevine, instance: a}
            exp_annotations:
              summary: a finds no quorum of orderers that agrees on a block's results
              description: Its status names the block and the missing orderers. See "When there is no proof" in docs/proofs.md.
      - {alertname: GrapevineResultsUncertified, eval_time: 5m}

  # An organisation scrapes only its own peer. That falls behind at minute 5, and loses its neighbours at minute 25.
  # The job grapevine-solo is a network of one peer.
  - interval: 1m
    input_series:
      - series: grapevine_behind{job="grapevine", instance="own"}
        values: 0x4 1x30
      - series: grapevine_p2p_neighbours{job="grapevine", instance="own"}
        values: 4x24 0x10
      - series: grapevine_p2p_neighbours{job="grapevine-solo", instance="only"}
        values: 0x35
    alert_rule_test:
      - {alertname: GrapevinePeerDoesNotKeepUp, eval_time: 19m}
      - alertname: GrapevinePeerDoesNotKeepUp
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: grapevine, instance: own}
            exp_annotations:
              summary: own does not keep up with the chain
              description: That is normal for a while after a long absence. Otherwise check its link, disk and processor.
      - {alertname: GrapevinePeerAlone, eval_time: 29m}
      - alertname: GrapevinePeerAlone
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: grapevine, instance: own}
            exp_annotations:
              summary: own has no neighbours
              description: See that its bootstrap peers run, and can be reached from there.

  # The room on a disk falls from 2 GiB to 512 MiB at minute 5.
  - interval: 1m
    input_series:
      - series: grapevine_ledger_room_bytes{job="grapevine", instance="own"}
        values: 2147483648x4 536870912x5
    alert_rule_test:
      - {alertname: GrapevineDiskFillsUp, eval_time: 6m}
      - alertname: GrapevineDiskFillsUp
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: grapevine, instance: own}
            exp_annotations:
              summary: own exits after another 512MiB on its disk
              description: Make room on the ledger's volume, or limit the ledger with the setting keep.
