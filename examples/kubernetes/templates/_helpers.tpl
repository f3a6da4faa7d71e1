{{/* `helm upgrade --reuse-values` ignores values.yaml, so a value that 0.3.0 lacks may be missing. */}}

{{/* The labels of all three pods. */}}
{{- define "hotpair.labels" -}}
app.kubernetes.io/name: hotpair
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "hotpair.memberLabels" -}}
{{ include "hotpair.labels" . }}
app.kubernetes.io/component: member
{{- end }}

{{- define "hotpair.witnessLabels" -}}
{{ include "hotpair.labels" . }}
app.kubernetes.io/component: witness
{{- end }}

{{- define "hotpair.podLabels" -}}
{{- range $key, $value := .Values.podLabels }}
{{- if hasKey (include "hotpair.memberLabels" $ | fromYaml) $key }}
{{- fail (printf "remove %s from podLabels: the chart selects its pods by that label" $key) }}
{{- end }}
{{ quote $key }}: {{ quote $value }}
{{- end }}
{{- end }}

{{/* The name of a Secret. Takes the root and a key of `secrets`. */}}
{{- define "hotpair.secret" -}}
{{- $root := index . 0 }}
{{- get $root.Values.secrets (index . 1) | default (printf "%s-%s" $root.Release.Name (index . 1)) | quote }}
{{- end }}

{{/* The full name of a Service. Takes the root and `members` or `witness`. */}}
{{- define "hotpair.domain" -}}
{{- $root := index . 0 }}
{{- printf "%s-%s.%s.svc.%s" $root.Release.Name (index . 1) $root.Release.Namespace $root.Values.clusterDomain }}
{{- end }}

{{/*
A settings file in two forms, of which `ipv6` selects one for new pods. A running pod keeps its form,
because its container may restart with an image that cannot use the other.
Takes the root, the file's name and its template, which gets the host to listen on as `.host`.
*/}}
{{- define "hotpair.settingsFiles" -}}
{{- $root := index . 0 }}
{{- $context := dict "Values" $root.Values "Release" $root.Release -}}
ipv6-{{ index . 1 }}: |
  {{- include (index . 2) (set $context "host" "[::]") | nindent 2 }}
{{ index . 1 }}: |
  {{- include (index . 2) (set $context "host" "0.0.0.0") | nindent 2 }}
{{- end }}

{{/* The settings file of both members. Pod 0 is member a, and pod 1 is member b. */}}
{{- define "hotpair.settings" -}}
{{- mergeOverwrite (include "hotpair.defaultSettings" . | fromYaml) .Values.settings | toPrettyJson }}
{{- end }}

{{- define "hotpair.defaultSettings" -}}
{{- $a := printf "%s-0.%s" .Release.Name (include "hotpair.domain" (list . "members")) }}
{{- $b := printf "%s-1.%s" .Release.Name (include "hotpair.domain" (list . "members")) -}}
pair: {{ .Values.pair | default .Release.Name | quote }}
member: { env: POD_NAME }
members:
  a: {{ $a }}:7400
  b: {{ $b }}:7400
secretFile: /run/secrets/pair/secret
arbiter:
  witness:
    address: {{ include "hotpair.domain" (list . "witness") }}:{{ .Values.witness.port }}
# Subfolders, because a volume's root may be world-writable.
folder: /data/record
storage:
  folder: /data/state
service:
  listen: '{{ .host }}:7500'
  http: '{{ .host }}:7502'
  tokenFile: /run/secrets/tokens/client
  tls:
    cert: /run/secrets/tls/tls.crt
    key: /run/secrets/tls/tls.key
operator:
  listen: '{{ .host }}:7480'
  tokenFile: /run/secrets/tokens/operator
  peer:
    a: http://{{ $b }}:7480
    b: http://{{ $a }}:7480
probes:
  listen: '{{ .host }}:7481'
{{- end }}

{{- define "hotpair.witnessSettings" -}}
{{- $settings := include "hotpair.settings" . | fromJson -}}
{
  "listen": "{{ .host }}:7500",
  "folder": "/data/witness",
  "pairs": { {{ toJson $settings.pair }}: { "secretFile": {{ toJson $settings.secretFile }}{{ if eq (toString (dig "storage" "copies" 1 $settings)) "2" }}, "tailBytes": {{ int64 (.Values.witness.tailBytes | default 805306368) }}{{ end }} } },
  "probes": { "listen": "{{ .host }}:7481" }
}
{{- end }}

{{/* The part of the spec that all pods share. */}}
{{- define "hotpair.pod" -}}
{{- with .Values.serviceAccountName -}}
serviceAccountName: {{ quote . }}
# Unless Helm also manages this alias, Kubernetes restores a removed name from it.
serviceAccount: {{ quote . }}
{{ end -}}
automountServiceAccountToken: {{ .Values.automountServiceAccountToken | default false }}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "hotpair.affinity" -}}
{{- if .Values.topologyKey -}}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: {{ quote .Values.topologyKey }}
        labelSelector:
          matchLabels:
            {{- include "hotpair.labels" . | nindent 12 }}
{{- end }}
{{- end }}

{{- define "hotpair.container" -}}
{{- if regexMatch "^/|:$" (toString .Values.image) }}
{{- fail (printf "image %q has an empty registry or tag; is a shell variable unset?" .Values.image) }}
{{- end -}}
image: {{ required "set image to an image with your service" .Values.image | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "hotpair.probes" -}}
readinessProbe:
  httpGet: { path: /readyz, port: probes }
  periodSeconds: 1
  timeoutSeconds: 2
  failureThreshold: 2
# Five minutes: loading a large state blocks the event loop, and the standby replaces a hung primary.
livenessProbe:
  httpGet: { path: /healthz, port: probes }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 30
{{- end }}

{{/* Takes the `volume` of the members or the witness. The claims outlive `helm uninstall`. */}}
{{- define "hotpair.claims" -}}
volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .storageClassName }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests:
          storage: {{ quote .size }}
{{- end }}
