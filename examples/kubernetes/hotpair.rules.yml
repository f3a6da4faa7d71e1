# Alerts on the `/metrics` of both members (docs/MONITORING.md#alerts lists the action for each).
# Use the `severity` label, `page` or `ticket`, for routing.
groups:
  - name: hotpair
    rules:
      - alert: HotpairNobodyRules
        expr: sum by (pair) (hotpair_role{role="primary"}) == 0
        for: 5s
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: no member is primary, so no outputs are sent'
      - alert: HotpairTwoRule
        expr: sum by (pair) (hotpair_role{role="primary"}) > 1
        for: 10s
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: split brain, both members are primary'
      - alert: HotpairMemberUnseen
        expr: up{job="hotpair"} == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'Member at {{ $labels.instance }} cannot be scraped'
      - alert: HotpairNoStandby
        expr: min by (pair) (hotpair_takeover_ready) == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }} has no standby that can take over'
      - alert: HotpairTakeover
        expr: increase(hotpair_takeovers_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} took over ({{ $labels.verdict }})'
      - alert: HotpairSplit
        expr: increase(hotpair_reunions_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: split brain ended on member {{ $labels.member }} ({{ $labels.outcome }})'
      - alert: HotpairFramesLost
        expr: increase(hotpair_orphaned_frames_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} discarded unreplicated frames; see its orphan report'
      - alert: HotpairLosesStep
        expr: increase(hotpair_resyncs_total[15m]) > 2
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: the standby keeps resynchronizing ({{ $labels.reason }})'
      - alert: HotpairFault
        expr: increase(hotpair_faults_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} reported {{ $labels.code }}'
      - alert: HotpairProblem
        expr: hotpair_problem{kind!~"heap-high|memory-high|keys-full|effects-full|clients-full|clients-refused|tables-full|tables-high"} == 1
        for: 30s
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} reports {{ $labels.kind }}'
      # Both members hold the same state, so they run out of memory together.
      - alert: HotpairMemoryHigh
        expr: hotpair_problem{kind=~"heap-high|memory-high"} == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} is running out of memory ({{ $labels.kind }})'
      - alert: HotpairStallNearLimit
        expr: hotpair_resource_used{resource="stallMs"} / hotpair_resource_limit > 0.7
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: the event loop of member {{ $labels.member }} stalled for most of hangAfterMs'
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
          summary: 'Pair {{ $labels.pair }}: the {{ $labels.queue }} queue of member {{ $labels.member }} is nearly full'
      - alert: HotpairArbiterGone
        expr: hotpair_arbiter_reachable == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} cannot reach the arbiter, so a failover may be blocked'
      - alert: HotpairRecordFailing
        expr: hotpair_record_failing == 1
        for: 10s
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} cannot write its record'
      - alert: HotpairArchiveBehind
        expr: hotpair_archive_lag_seconds > 60
        for: 1m
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: the archive lacks recent calls of member {{ $labels.member }}'
      - alert: HotpairArchiveGap
        expr: max by (pair) (hotpair_archive_gaps) > min by (pair) (min_over_time(hotpair_archive_gaps[1h]))
        for: 3m
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: the archive has a new gap'
      - alert: HotpairCertificateEnds
        expr: hotpair_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: the certificate of member {{ $labels.member }} expires within a week'
      - alert: HotpairServiceFull
        expr: hotpair_problem{kind=~"keys-full|effects-full|clients-full|tables-full"} == 1
        for: 30s
        labels: { severity: page }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} refuses some callers ({{ $labels.kind }})'
      # Sessions, keys and events drop their oldest entries, so a busy service keeps them full.
      - alert: HotpairServiceLimitNear
        expr: hotpair_service_used{resource!~"sessions|keys|keyBytes|events|eventBytes"} / hotpair_service_limit > 0.8
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: member {{ $labels.member }} is near its limit of {{ $labels.resource }}'
      # Declared errors count too, so exclude the commands that often refuse by design.
      - alert: HotpairCallsFailing
        expr: >
          sum by (pair, kind, name) (rate(hotpair_service_call_errors_total{name!=""}[5m]))
          / sum by (pair, kind, name) (rate(hotpair_service_calls_total[5m])) > 0.5
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: 'Pair {{ $labels.pair }}: most calls of the {{ $labels.kind }} {{ $labels.name }} fail'
