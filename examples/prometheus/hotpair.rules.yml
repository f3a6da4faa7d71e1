# Alerts for pairs, by what `/metrics` of both members says (docs/METRICS.md). What to do about
# each: docs/OPERATING.md. `severity` is for your routing: page somebody, open a ticket, or note it.
groups:
  - name: hotpair
    rules:
      - alert: HotpairNobodyRules
        expr: sum by (pair) (hotpair_role{role="primary"}) == 0
        for: 5s
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: no member is primary, nothing is sent'
      - alert: HotpairTwoRule
        expr: sum by (pair) (hotpair_role{role="primary"}) > 1
        for: 10s
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: both members rule; the network between them is cut'
      - alert: HotpairMemberUnseen
        expr: up{job="hotpair"} == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'Member at {{ $labels.instance }} does not answer; the other one stands alone'
      - alert: HotpairNoStandby
        expr: min by (pair) (hotpair_takeover_ready) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }} would not survive the death of its primary'
      - alert: HotpairTakeover
        expr: increase(hotpair_takeovers_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} took over ({{ $labels.verdict }})'
      - alert: HotpairSplit
        expr: increase(hotpair_reunions_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: both had ruled apart; member {{ $labels.member }} {{ $labels.outcome }}'
      - alert: HotpairFramesLost
        expr: increase(hotpair_orphaned_frames_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} gave up frames that only it had; see its orphan report'
      - alert: HotpairLosesStep
        expr: increase(hotpair_resyncs_total[15m]) > 2
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: the standby loads again and again ({{ $labels.reason }})'
      - alert: HotpairFault
        expr: increase(hotpair_faults_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} tells of {{ $labels.code }}'
      - alert: HotpairProblem
        expr: hotpair_problem == 1
        for: 30s
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} reports {{ $labels.kind }}'
      - alert: HotpairStateLost
        expr: hotpair_state_lost == 1 unless hotpair_state_lost offset 10m == 1
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }} started with empty state'
      - alert: HotpairBoundNear
        expr: hotpair_queue_used_ratio > 0.8
        for: 10s
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: {{ $labels.queue }} of member {{ $labels.member }} is nearly full'
      - alert: HotpairArbiterGone
        expr: hotpair_arbiter_reachable == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} does not reach the arbiter; a takeover may not get the right to rule'
      - alert: HotpairRecordFailing
        expr: hotpair_record_failing == 1
        for: 10s
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} cannot write its record'
      - alert: HotpairCertificateEnds
        expr: hotpair_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: the certificate of member {{ $labels.member }} ends within a week'
