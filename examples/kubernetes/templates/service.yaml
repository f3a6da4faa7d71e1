# For clients. Both members answer, because a standby forwards calls.
apiVersion: v1
kind: Service
metadata:
  name: {{ quote .Release.Name }}
  labels:
    {{- include "hotpair.memberLabels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "hotpair.memberLabels" . | nindent 4 }}
  ports:
    - { name: client, port: 7500, targetPort: client }
    - { name: https, port: 7502, targetPort: https }
