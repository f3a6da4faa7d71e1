# It includes the witness: without it, a member that loses its peer stops answering.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ quote .Release.Name }}
  labels:
    {{- include "hotpair.labels" . | nindent 4 }}
spec:
  minAvailable: 2
  selector:
    matchLabels:
      {{- include "hotpair.labels" . | nindent 6 }}
