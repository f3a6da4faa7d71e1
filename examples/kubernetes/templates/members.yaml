{{- if not (regexMatch "^[a-z][a-z0-9-]{0,43}$" .Release.Name) }}
{{- fail "the release name must begin with a letter, and have at most 44 letters, digits and hyphens" }}
{{- end }}
{{- $files := include "hotpair.settingsFiles" (list . "member.json" "hotpair.settings") }}
{{- $stopDelay := dig "stopDelaySeconds" 5 .Values.members | int }}
{{- /* Before 1.34, a Parallel rollout ignores minReadySeconds, so pod 0 pauses after its deletion. */}}
{{- $stopDelayOfPod0 := $stopDelay }}
{{- if semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version }}
{{- $stopDelayOfPod0 = max $stopDelay .Values.members.minReadySeconds }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-members
  labels:
    {{- include "hotpair.memberLabels" . | nindent 4 }}
data:
  {{- $files | nindent 2 }}
---
# Gives each member a name.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-members
  labels:
    {{- include "hotpair.memberLabels" . | nindent 4 }}
spec:
  clusterIP: None
  {{- if .Values.ipv6 }}
  # A member looks its peer up in the IP family that its own resolver prefers, which can be either.
  ipFamilyPolicy: PreferDualStack
  {{- end }}
  # A member becomes ready only after it has found its peer.
  publishNotReadyAddresses: true
  selector:
    {{- include "hotpair.memberLabels" . | nindent 4 }}
  # A service mesh routes only the TCP ports that are listed.
  ports:
    - { name: heartbeat, port: 7400, appProtocol: tcp }
    - { name: data, port: 7401, appProtocol: tcp }
    - { name: operator, port: 7480 }
    - { name: probes, port: 7481 }
    - { name: stopping, port: 7482 }
    - { name: client, port: 7500 }
    - { name: https, port: 7502 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote .Release.Name }}
  labels:
    {{- include "hotpair.memberLabels" . | nindent 4 }}
spec:
  replicas: 2
  serviceName: {{ .Release.Name }}-members
  # With OrderedReady, pod 0 would wait for pod 1 after a crash of both, and pod 1 for pod 0.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.members.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "hotpair.memberLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "hotpair.memberLabels" . | nindent 8 }}
        {{- include "hotpair.podLabels" . | indent 8 }}
      annotations:
        checksum/settings: {{ sha256sum $files | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "hotpair.pod" . | nindent 6 }}
      {{- include "hotpair.affinity" . | nindent 6 }}
      # The stop delay, the handover, and a minute for the final snapshot.
      terminationGracePeriodSeconds: {{ add $stopDelayOfPod0 60 (div (.Values.settings.closeTimeoutMs | default 20000) 1000) }}
      containers:
        - name: member
          {{- include "hotpair.container" . | nindent 10 }}
          {{- if .Values.maintenance }}
          command: [node, -e, "process.on('SIGTERM', () => process.exit()); setInterval(() => {}, 1e6)"]
          {{- else }}
          command: [hotpair]
          args:
            - run
            - {{ required "set module to the file that exports your service" .Values.module | quote }}
            - --config
            - /etc/hotpair/member.json
          {{- include "hotpair.probes" . | nindent 10 }}
          # Delays SIGTERM, and meanwhile tells rollout-check.yaml that this pod is stopping.
          lifecycle:
            preStop:
              exec:
                command:
                  - node
                  - -e
                  - |
                    require('node:http').createServer((_, response) => response.end('stopping')).on('error', console.error).listen(7482)
                    setTimeout(process.exit, 1000 * (process.env.POD_NAME.endsWith('-0') ? {{ $stopDelayOfPod0 }} : {{ $stopDelay }}))
          {{- end }}
          {{- with .Values.secrets.archive }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # For `kubectl exec POD -- hotpair status`.
            - { name: HOTPAIR_TOKEN_FILE, value: /run/secrets/tokens/operator }
            {{- range .Values.members.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            # Helm 3 merges ports by their number, and would turn this one into UDP without `protocol`.
            - { name: heartbeat, containerPort: 7400, protocol: TCP }
            - { name: heartbeat-udp, containerPort: 7400, protocol: UDP }
            - { name: data, containerPort: 7401 }
            - { name: operator, containerPort: 7480 }
            - { name: probes, containerPort: 7481 }
            - { name: stopping, containerPort: 7482 }
            - { name: client, containerPort: 7500 }
            - { name: https, containerPort: 7502 }
          resources: {{ toJson .Values.members.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: settings, mountPath: /etc/hotpair, readOnly: true }
            {{- range list "pair" "tokens" "tls" }}
            - { name: {{ . }}, mountPath: /run/secrets/{{ . }}, readOnly: true }
            {{- end }}
            {{- range .Values.members.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: settings
          configMap:
            name: {{ .Release.Name }}-members
            items: [{ key: {{ if .Values.ipv6 }}ipv6-{{ end }}member.json, path: member.json }]
        {{- range list "pair" "tokens" "tls" }}
        - name: {{ . }}
          secret: { secretName: {{ include "hotpair.secret" (list $ .) }}, defaultMode: 288 } # 0440
        {{- end }}
        {{- range .Values.members.volumes }}
        - {{ toJson . }}
        {{- end }}
  {{- include "hotpair.claims" .Values.members.volume | nindent 2 }}
