{{- /*
alerts.yml is a copy of deploy/monitoring/alerts.yml, which a test compares. With a link, Helm would warn
in every command, and could not load a copy of this directory.

Every selector gets this release's namespace and job, or each release would alert for all of them.
SDKs and proxies run with the applications, in any namespace, so their rules stay as they are.
*/}}
{{- $values := .Values.prometheusRule | default dict }}
{{- if $values.enabled }}
{{- if not (or .Values.serviceMonitor.enabled $values.job) }}
{{- fail "prometheusRule.enabled needs serviceMonitor.enabled, or the name of your own scrape job in prometheusRule.job" }}
{{- end }}
{{- $name := include "limitd.name" . }}
{{- $scoped := printf "${1}{namespace=%q,job=%q}" .Release.Namespace ($values.job | default $name) }}
{{- $disabled := $values.disabled | default list }}
{{- $unknown := $disabled }}
{{- $groups := (.Files.Get "alerts.yml" | fromYaml).groups }}
{{- range $group := $groups }}
{{- $rules := list }}
{{- range $group.rules }}
{{- $unknown = without $unknown .alert }}
{{- if has .alert $disabled }}
{{- else if not (regexMatch "limitd_(sdk|proxy)_" .expr) }}
{{- $expr := replace `{job=~".*limitd.*",job!~".*limitd-proxy.*"}` "" .expr }}
{{- $expr = regexReplaceAll `\b(up|(?:limitd|process|go)_\w+)\b` $expr $scoped | replace "}{" "," }}
{{- $rules = append $rules (set . "expr" $expr) }}
{{- else if $values.applications }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- $_ := set $group "rules" $rules }}
{{- end }}
{{- with $unknown }}{{ fail (printf "prometheusRule.disabled has %s: expected names from alerts.yml" (join ", " .)) }}{{ end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "limitd.metadataWith" (list . $values.labels) | nindent 2 }}
spec:
  groups: {{- toYaml $groups | nindent 4 }}
{{- end }}
