apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-witness
  labels:
    {{- include "hotpair.witnessLabels" . | nindent 4 }}
data:
  {{- include "hotpair.settingsFiles" (list . "witness.json" "hotpair.witnessSettings") | nindent 2 }}
---
# Its cluster IP stays when the pod is replaced, so the members do not wait for DNS.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-witness
  labels:
    {{- include "hotpair.witnessLabels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "hotpair.witnessLabels" . | nindent 4 }}
  ports:
    - { name: witness, port: {{ .Values.witness.port }}, targetPort: witness }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-witness
  labels:
    {{- include "hotpair.witnessLabels" . | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ .Release.Name }}-witness
  # A rollout would otherwise stop the witness together with a member, which then needs it.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels:
      {{- include "hotpair.witnessLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "hotpair.witnessLabels" . | nindent 8 }}
        {{- include "hotpair.podLabels" . | indent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "hotpair.pod" . | nindent 6 }}
      {{- include "hotpair.affinity" . | nindent 6 }}
      containers:
        - name: witness
          {{- include "hotpair.container" . | nindent 10 }}
          command: [hotpair]
          args: [witness, --config, /etc/hotpair/witness.json]
          {{- include "hotpair.probes" . | nindent 10 }}
          ports:
            - { name: witness, containerPort: 7500 }
            - { name: probes, containerPort: 7481 }
          resources: {{ toJson .Values.witness.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: settings, mountPath: /etc/hotpair, readOnly: true }
            - { name: pair, mountPath: /run/secrets/pair, readOnly: true }
      volumes:
        - name: settings
          configMap:
            name: {{ .Release.Name }}-witness
            items: [{ key: {{ if .Values.ipv6 }}ipv6-{{ end }}witness.json, path: witness.json }]
        - name: pair
          secret: { secretName: {{ include "hotpair.secret" (list . "pair") }}, defaultMode: 288 } # 0440
  {{- include "hotpair.claims" .Values.witness.volume | nindent 2 }}
