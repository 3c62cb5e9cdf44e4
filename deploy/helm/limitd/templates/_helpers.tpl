{{/* Pod names are node IDs, which have at most 32 characters. */}}
{{- define "limitd.name" -}}
{{- $name := ternary .Release.Name (printf "%s-limitd" .Release.Name) (contains "limitd" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,29}$" $name) -}}
{{- fail (printf "%s must start with a letter and have at most 30 letters, digits and hyphens: choose another release name" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "limitd.domain" -}}
{{ include "limitd.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "limitd.secret" -}}
{{ .Values.existingSecret | default (include "limitd.name" .) }}
{{- end -}}

{{- define "limitd.labels" -}}
app.kubernetes.io/name: limitd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "limitd.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "limitd.labels" . | nindent 2 }}
{{- end -}}

{{/* The optional listeners that are on, as a JSON object of ports. NAME has the flag --NAME-listen. */}}
{{- define "limitd.listeners" -}}
{{- $on := .Values.listeners | default dict -}}
{{- $ports := dict -}}
{{- if $on.grpc }}{{ $_ := set $ports "grpc" 9380 }}{{ end -}}
{{- if $on.redisCluster }}{{ $_ := set $ports "redis-cluster" 6390 }}{{ end -}}
{{- if $on.sentinel }}{{ $_ := set $ports "sentinel" 26380 }}{{ end -}}
{{- toJson $ports -}}
{{- end -}}

{{/* YAML reads an unquoted tag as a float. A whole one keeps its digits, but 1.10 would become 1.1. */}}
{{- define "limitd.tag" -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- if not (kindIs "float64" $tag) -}}
{{- $tag -}}
{{- else if and (eq (floor $tag) $tag) (lt $tag 1e15) -}}
{{- int64 $tag -}}
{{- else -}}
{{- fail "image.tag was read as a number; write it in quotes" -}}
{{- end -}}
{{- end }}
