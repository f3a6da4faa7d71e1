{{- if not .Values.maintenance }}
{{- $domain := include "hotpair.domain" (list . "members") }}
# A rollout begins by stopping pod 1, whatever the state of pod 0, and disruption budgets do not apply.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-rollout-check
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- with .Values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "hotpair.pod" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: check
      {{- include "hotpair.container" . | nindent 6 }}
      resources: {{ toJson .Values.witness.resources }}
      command: [node, --input-type=module, -e]
      args:
        - |
          const isOk = (ordinal, path) =>
            fetch(`http://{{ .Release.Name }}-${ordinal}.{{ $domain }}:7481${path}`, { signal: AbortSignal.timeout(5000) })
              .then(({ ok }) => ok, () => false)
          const isOnlyCopy = (await isOk(1, '/primary')) && !(await isOk(0, '/readyz'))
          if (isOnlyCopy) console.error('a rollout would stop the primary in pod 1 while pod 0 is not ready; wait for pod 0, or accept an outage with --no-hooks')
          process.exit(isOnlyCopy ? 1 : 0)
{{- end }}
