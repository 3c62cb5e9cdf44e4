{{/* The StatefulSet's pod template. */}}
{{- define "limitd.node" -}}
{{- $name := include "limitd.name" . }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tlsSecret) }}
{{- /* helm upgrade --reuse-values does not add new defaults. */}}
{{- $drain := ternary .Values.drainSeconds 5 (hasKey .Values "drainSeconds") | int -}}
metadata:
  labels: {{- include "limitd.podLabels" (list . "limitd") | nindent 4 }}
    {{- with .Values.shardOf }}
    limitd/shard-of: {{ quote . }}
    {{- end }}
  annotations:
    {{- include "limitd.configAnnotation" . | nindent 4 }}
    limitd/image: {{ include "limitd.image" . | quote }} # for check-image.yaml; a webhook may rewrite the container's
    {{- if .Values.extraContainers }}
    kubectl.kubernetes.io/default-container: limitd
    {{- end }}
    {{- with .Values.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- include "limitd.podSettings" . | nindent 2 }}
  {{- with include "limitd.serviceAccount" . }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  terminationGracePeriodSeconds: {{ add 30 $drain }}
  priorityClassName: {{ quote .Values.priorityClassName }}
  affinity: {{- include "limitd.affinity" . | nindent 4 }}
  {{- with .Values.topologySpreadConstraints }}
  topologySpreadConstraints:
    {{- range deepCopy . }}
    {{- $own := dict "matchLabels" (include "limitd.labels" $ | fromYaml) }}
    - {{ set . "labelSelector" (.labelSelector | default $own) | toJson }}
    {{- end }}
  {{- end }}
  containers:
    - name: limitd
      {{- include "limitd.container" . | nindent 6 }}
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        - name: LIMITD_ZONE # empty before Kubernetes 1.35
          valueFrom:
            fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
        - name: {{ include "limitd.peersVariable" . }}
          valueFrom:
            configMapKeyRef: {name: {{ $name }}, key: peers}
        # For subcommands under kubectl exec.
        - {name: LIMITD_ADDR, value: "$(POD_NAME).{{ include "limitd.domain" . }}:6380"}
        {{- include "limitd.loginEnv" . | nindent 8 }}
        # See internal/cli/clustercmd/chart_config.go.
        - {name: LIMITD_CHART_LAST_CONFIG, value: /data/last-config.toml}
        - {name: LIMITD_CHART_SHARED_CONFIG, value: /etc/limitd/config/shared.toml}
        {{- include "limitd.featureLevelEnv" . | nindent 8 }}
        {{- with .Values.env }}{{ toYaml . | nindent 8 }}{{ end }}
      args: {{- include "limitd.serveArgs" . | nindent 8 }}
      ports:
        - {name: resp, containerPort: 6380}
        - {name: peer, containerPort: 7380}
        - {name: http, containerPort: 8380}
        {{- range $listener, $port := include "limitd.listeners" . | fromJson }}
        - {name: {{ $listener }}, containerPort: {{ $port }}}
        {{- end }}
      startupProbe: # files are verified before the listener opens
        httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
        periodSeconds: 2
        failureThreshold: 300
      livenessProbe:
        httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe: # a new pod waits for a quorum, and then stays in the Service without one
        httpGet: {path: "/readyz?sticky", port: http, scheme: {{ $scheme }}}
        periodSeconds: 3
        timeoutSeconds: 3
        failureThreshold: 3
      {{- if and $drain (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
      lifecycle:
        preStop: # serve until every proxy has dropped this pod
          sleep: {seconds: {{ $drain }}}
      {{- end }}
      resources: {{ toJson .Values.resources }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
        {{- include "limitd.serveMounts" . | nindent 8 }}
    {{- with .Values.extraContainers }}{{ toYaml . | nindent 4 }}{{ end }}
  volumes: {{- include "limitd.volumes" . | nindent 4 }}
{{- end -}}

{{- define "limitd.antiAffinity" -}}
{{- if eq .Values.antiAffinity "required" }}
requiredDuringSchedulingIgnoredDuringExecution:
  - topologyKey: kubernetes.io/hostname
    labelSelector:
      matchLabels: {{- include "limitd.labels" . | nindent 8 }}
{{- end }}
preferredDuringSchedulingIgnoredDuringExecution:
  {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
  - weight: 100
    podAffinityTerm:
      topologyKey: {{ . }}
      labelSelector:
        matchLabels: {{- include "limitd.labels" $ | nindent 10 }}
  {{- end }}
{{- end -}}

{{/* The terms of the value affinity are added to the chart's, so they cannot put two nodes on a machine. */}}
{{- define "limitd.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- $anti := include "limitd.antiAffinity" . | fromYaml -}}
{{- range $kind, $terms := $affinity.podAntiAffinity -}}
{{- $_ := set $anti $kind (concat (get $anti $kind | default list) $terms) -}}
{{- end -}}
{{- set $affinity "podAntiAffinity" $anti | toYaml -}}
{{- end -}}

{{/* The pods restart when this changes. */}}
{{- define "limitd.revision" -}}
{{- include "limitd.node" . | fromYaml | toJson | sha256sum -}}
{{- end -}}
