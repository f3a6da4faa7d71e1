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
spec:
  {{- .Files.Get "hotpair.rules.yml" | nindent 2 }}
{{- end }}
