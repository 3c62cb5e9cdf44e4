{{- if not .Values.existingSecret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "limitd.name" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep # like the volumes
data:
  {{- range list "cluster-secret" "password" "metrics-password" }}
  {{ . }}: {{ get $old . | default (randAlphaNum 64 | b64enc) | quote }}
  {{- end }}
{{- end }}
