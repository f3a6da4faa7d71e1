{{- if not .Values.maintenance }}
{{- $domain := include "hotpair.domain" (list . "members") }}
# A rollout begins by stopping pod 1, whatever the state of pod 0, and disruption budgets do not apply.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-rollout-check
  labels:
    # With the name of the other pods, it would need a fourth node and count towards their budget.
    app.kubernetes.io/name: hotpair-rollout-check
    app.kubernetes.io/instance: {{ quote .Release.Name }}
    app.kubernetes.io/component: rollout-check
    {{- include "hotpair.podLabels" . | indent 4 }}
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
          const get = (ordinal, portAndPath) =>
            fetch(`http://{{ .Release.Name }}-${ordinal}.{{ $domain }}:${portAndPath}`, { signal: AbortSignal.timeout(5000) })
              .then((response) => response.ok && response.text()).catch(() => false)
          const refuse = (state) => {
            console.error(`a rollout would stop pod 1 while pod 0 is ${state}; wait for pod 0, or accept an outage with --no-hooks`)
            process.exit(1)
          }
          if ((await get(0, '7482')) === 'stopping' && (await get(1, '7481/readyz'))) refuse('stopping')
          if ((await get(1, '7481/primary')) && !(await get(0, '7481/readyz'))) refuse('not ready')
          process.exit(0)
{{- end }}
