{{- /*
The Secret is created once, by a hook. If it were part of the release, each revision would store the
keys of its time, and a rollback would put them back.
*/}}
{{- $name := include "limitd.name" . }}
{{- $keys := list "cluster-secret" "password" "metrics-password" }}
{{- $installed := lookup "v1" "Secret" .Release.Namespace $name }}
{{- if .Values.existingSecret }}
{{- else if $installed }}
{{- /* Earlier charts had the Secret in the release, so Helm deletes it now unless it is marked. */}}
{{- if and .Release.IsUpgrade (ne (get ($installed.metadata.annotations | default dict) "helm.sh/resource-policy") "keep") }}
{{- fail (printf "Helm could delete the Secret %s. First run: kubectl -n %s annotate secret %s helm.sh/resource-policy=keep" $name .Release.Namespace $name) }}
{{- end }}
{{- range $keys }}
{{- if not (get ($installed.data | default dict) .) }}
{{- fail (printf "the Secret %s has no key %s, so no pod could start. Add it first" $name .) }}
{{- end }}
{{- end }}
{{- else if or .Release.IsInstall (include "limitd.online" .) }}
{{- /* A shard has its own cluster secret, so that a stale DNS record cannot lead its empty pods into another shard. */}}
{{- $copied := dict }}
{{- with include "limitd.firstShard" . }}
{{- $copied = pick ((lookup "v1" "Secret" $.Release.Namespace .).data | default dict) "password" "metrics-password" }}
{{- if not $copied.password }}
{{- fail (printf "shardOf: cannot read the first shard's Secret %s. Correct the name, or set existingSecret to a Secret with that shard's passwords and a new cluster-secret" .) }}
{{- end }}
{{- end }}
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
  {{- range $keys }}
  {{ . }}: {{ get $copied . | default (randAlphaNum 64 | b64enc) | quote }}
  {{- end }}
{{- end }}
