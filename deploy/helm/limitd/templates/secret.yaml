{{- if not .Values.existingSecret }}
{{- $old := lookup "v1" "Secret" .Release.Namespace (include "limitd.name" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
  annotations: # keep it, like the volumes
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
{{- if $old }}
type: {{ $old.type | quote }}
{{- else if not (lookup "v1" "Secret" .Release.Namespace "") }}
# Rendered without cluster access, so these keys may not be the installed ones. A Secret's type is
# immutable, so a random one makes Kubernetes refuse to overwrite them.
type: limitd/set-existingSecret-to-keep-the-installed-keys-{{ randAlphaNum 8 }}
{{- end }}
data:
  {{- range list "cluster-secret" "password" "metrics-password" }}
  {{ . }}: {{ get ($old.data | default dict) . | default (randAlphaNum 64 | b64enc) | quote }}
  {{- end }}
{{- end }}
