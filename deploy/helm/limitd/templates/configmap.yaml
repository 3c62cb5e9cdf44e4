{{- if and .Values.regionalOf (not .Values.existingSecret) }}{{ fail "regionalOf needs existingSecret, a copy of the voters' Secret" }}{{ end }}
{{- range .Values.regionalOf }}
{{- if regexMatch (printf "^%s-[0-9]+([.:=]|$)" (include "limitd.name" $)) . }}{{ fail "regional pods would have the voters' names: choose another release name" }}{{ end }}
{{- end }}
{{- if .Values.shardOf }}{{ include "limitd.checkShard" . }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
data:
  # Kept out of the pod template, so that scaling restarts no pod.
  peers: {{ include "limitd.peers" . | quote }}
  # Tells the next upgrade's check whether the pods will restart.
  revision: {{ include "limitd.revision" . | quote }}
  # Only the pods of earlier charts start with this file. Others have the annotation limitd/config.
  config-in-pods: "true"
  limitd.toml: |
    {{- include "limitd.sharedConfig" . | nindent 4 }}
