{{- $peers := .Values.regionalOf | default list }}
{{- if and $peers (not .Values.existingSecret) }}{{ fail "regionalOf needs existingSecret, a copy of the voters' Secret" }}{{ end }}
{{- range $peers }}
{{- if regexMatch (printf "^%s-[0-9]+([.:=]|$)" (include "limitd.name" $)) . }}{{ fail "regional pods would have the voters' names: choose another release name" }}{{ end }}
{{- end }}
{{- range until (int .Values.replicas) }}
{{- $peers = append $peers (printf "%s-%d.%s" (include "limitd.name" $) . (include "limitd.domain" $)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
data:
  # Kept out of the pod template, so that scaling restarts no pod.
  peers: {{ join "," $peers | quote }}
  limitd.toml: |
    # Written by the Helm chart.
    {{- .Values.config | nindent 4 }}

    [[user]]
    name = "metrics"
    passwords_file = "/etc/limitd/secrets/metrics-password"
    commands = ["read"]
    keys = ["limitd:ready"]
    policies = ["*"]
