{{- /*
The check runs before anything else is applied, so it carries the new configuration itself. On a
first sync, whatever the values refer to may not exist yet, so those references are optional.

Its command is serve --check, which every image has: one that does not know the variables
LIMITD_CHART_* checks only the configuration. internal/cli/rollout has the rest.
*/}}
{{- define "limitd.checkJob" -}}
{{- $name := include "limitd.name" . -}}
backoffLimit: 0
activeDeadlineSeconds: {{ (.Values.upgradeCheck).timeoutSeconds | default 180 | int }}
ttlSecondsAfterFinished: 3600
template:
  metadata:
    labels: {{- include "limitd.podLabels" (list . "limitd-check") | nindent 6 }}
    {{- with (.Values.upgradeCheck).podAnnotations }}
    annotations: {{ toJson . }}
    {{- end }}
  spec:
    restartPolicy: Never
    {{- include "limitd.jobSettings" . | nindent 4 }}
    {{- if and (.Values.serviceAccount).name (not (.Values.serviceAccount).create) }}
    serviceAccountName: {{ quote .Values.serviceAccount.name }}
    {{- end }}
    containers:
      - name: limitd # as in the StatefulSet, because env may refer to it
        {{- include "limitd.container" . | nindent 8 }}
        args: {{- include "limitd.serveArgs" . | nindent 10 }}
          - --check
        env:
          - {name: POD_NAME, value: {{ $name }}-0}
          - {name: {{ include "limitd.peersVariable" . }}, value: {{ include "limitd.peers" . | quote }}}
          - {name: LIMITD_CHART_NAME, value: {{ $name }}}
          - {name: LIMITD_CHART_REPLICAS, value: {{ quote .Values.replicas }}}
          - {name: LIMITD_CHART_REVISION, value: {{ include "limitd.revision" . | quote }}}
          - name: LIMITD_CHART_INSTALLED_REVISION
            valueFrom:
              configMapKeyRef: {name: {{ $name }}, key: revision, optional: true}
          - name: LIMITD_CHART_INSTALLED_PEERS
            valueFrom:
              configMapKeyRef: {name: {{ $name }}, key: peers, optional: true}
          - name: LIMITD_CHART_INSTALLED_CONFIG_IN_PODS
            valueFrom:
              configMapKeyRef: {name: {{ $name }}, key: config-in-pods, optional: true}
          - {name: LIMITD_CHART_SHARED_CONFIG, value: /etc/limitd/config/shared.toml}
          - {name: LIMITD_CHART_NEXT_SHARED_CONFIG, value: /etc/limitd/config/next-shared.toml}
          {{- include "limitd.featureLevelEnv" . | nindent 10 }}
          {{- if .Values.policy }}
          - {name: LIMITD_CHART_POLICY, value: /etc/limitd/config/policy.toml}
          {{- end }}
          {{- include "limitd.loginEnv" . | nindent 10 }}
          {{- range deepCopy (.Values.env | default list) }}
          {{- with or (.valueFrom).secretKeyRef (.valueFrom).configMapKeyRef }}{{ $_ := set . "optional" true }}{{ end }}
          - {{ toJson . }}
          {{- end }}
        resources: {{ include "limitd.jobResources" . }}
        volumeMounts: {{- include "limitd.serveMounts" . | nindent 10 }}
    volumes:
      - name: config
        projected:
          sources:
            - configMap: {name: {{ $name }}-check}
            - {{ include "limitd.sharedConfigSource" . }}
      - name: secrets
        projected:
          defaultMode: 0440
          sources: # a later one overrides an earlier one
            {{- if not .Values.existingSecret }}
            - configMap:
                name: {{ $name }}-check
                items:
                  {{- range list "cluster-secret" "password" "metrics-password" }}
                  - {key: placeholder, path: {{ . }}}
                  {{- end }}
            {{- end }}
            - secret: {name: {{ include "limitd.secret" . | quote }}, optional: true}
      {{- if .Values.tlsSecret }}
      - name: tls
        secret: {secretName: {{ .Values.tlsSecret | quote }}, defaultMode: 0440, optional: true}
      {{- end }}
      {{- range deepCopy (.Values.extraVolumes | default list) }}
      {{- with or .secret .configMap }}{{ $_ := set . "optional" true }}{{ end }}
      - {{ toJson . }}
      {{- end }}
{{- end }}

{{- /*
A rollback runs the hooks that were stored with its target, so a revision that skips the check still
needs that hook. Without cluster access there is no revision, and kubectl apply would run any hook.
*/}}
{{- $enabled := ne (.Values.upgradeCheck).enabled false }}
{{- if or $enabled (include "limitd.online" .) }}
{{- $events := ternary "pre-install,pre-upgrade,pre-rollback" "pre-rollback" $enabled }}
{{- $job := include "limitd.checkJob" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "limitd.name" . }}-check
  {{- include "limitd.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
data:
  placeholder: stands-in-for-the-keys-that-the-chart-has-yet-to-generate
  limitd.toml: |
    {{- include "limitd.config" .Values.config | nindent 4 }}
  next-shared.toml: |
    {{- include "limitd.sharedConfig" . | nindent 4 }}
  {{- with .Values.policy }}
  policy.toml: {{ toJson . }}
  {{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  # A Job is immutable, and kubectl apply does not delete the previous one.
  name: {{ include "limitd.name" . }}-check-{{ print $job (include "limitd.sharedConfig" .) | sha256sum | trunc 8 }}
  {{- include "limitd.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec: {{- $job | nindent 2 }}
{{- end }}
