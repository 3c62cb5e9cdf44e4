{{- /*
The Secret is created once, by a hook. If it were part of the release, each revision would store the
keys of its time, and a rollback would put them back.
*/}}
{{- $name := include "limitd.name" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "limitd.metadata" . | nindent 2 }}
  annotations: # keep it, like the volumes
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
{{- if include "limitd.online" . }}
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "1" # after the check
{{- else }}
# Rendered without cluster access, so these keys may not be the installed ones. A Secret's type is
# immutable, so a random one makes Kubernetes refuse to overwrite them. It is not a hook here,
# because Argo CD would delete and create it on each sync.
type: limitd/set-existingSecret-to-keep-the-installed-keys-{{ randAlphaNum 8 }}
{{- end }}
data:
  {{- range list "cluster-secret" "password" "metrics-password" }}
  {{ . }}: {{ randAlphaNum 64 | b64enc | quote }}
  {{- end }}
{{- end }}
