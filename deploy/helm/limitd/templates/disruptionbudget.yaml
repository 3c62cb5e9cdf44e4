apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "limitd.labels" . | nindent 6 }}
