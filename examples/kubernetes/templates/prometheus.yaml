{{- if .Values.prometheus.enabled }}
{{- $labels := merge (include "hotpair.labels" . | fromYaml) .Values.prometheus.labels }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels:
      {{- include "hotpair.memberLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: operator
      interval: 5s
      authorization:
        credentials: { name: {{ include "hotpair.secret" (list . "tokens") }}, key: operator }
      relabelings:
        - { action: replace, targetLabel: job, replacement: hotpair }
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ toJson $labels }}
{{- /* Prometheus evaluates a rule over all namespaces, so every selector gets this release's pods. */}}
{{- $scope := printf `namespace="%s",pod=~"%s-[01]"` .Release.Namespace .Release.Name }}
spec:
  groups:
    {{- range (.Files.Get "hotpair.rules.yml" | fromYaml).groups }}
    - name: {{ .name }}
      rules:
        {{- range .rules }}
        {{- $expr := regexReplaceAll `\b(up|hotpair_\w+)\b` .expr (printf "${1}{%s}" $scope) | replace "}{" "," }}
        - {{- merge (dict "expr" $expr "labels" (dict "namespace" $.Release.Namespace)) . | toYaml | nindent 10 }}
        {{- end }}
    {{- end }}
    # A pod that is deleted or pending is no target, so no other alert can fire for it.
    - name: hotpair-pods
      rules:
        - alert: HotpairPodMissing
          expr: >
            absent(up{job="hotpair",namespace="{{ .Release.Namespace }}",pod="{{ .Release.Name }}-0"})
            or absent(up{job="hotpair",namespace="{{ .Release.Namespace }}",pod="{{ .Release.Name }}-1"})
          for: 2m
          labels: { severity: page }
          annotations:
            summary: {{ `Pod {{ $labels.namespace }}/{{ $labels.pod }} is not running, or Prometheus has not discovered it` | quote }}
{{- end }}
