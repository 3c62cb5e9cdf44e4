{{/*
What the chart's pods have in common. helm upgrade --reuse-values does not add new defaults, so
values that are newer than the first chart have their defaults here too.
*/}}

{{/* Takes the context and a name. Only the nodes have the name limitd, which the Services and the disruption budget select. */}}
{{- define "limitd.podLabels" -}}
{{- $root := first . -}}
{{- $own := dict "app.kubernetes.io/name" (last .) "app.kubernetes.io/instance" $root.Release.Name -}}
{{- range $label, $_ := $root.Values.podLabels -}}
{{- if hasKey $own $label }}{{ fail (printf "podLabels must not set %s, which selects the pods" $label) }}{{ end -}}
{{- end -}}
{{- merge $own ($root.Values.podLabels | default dict) ($root.Values.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{- define "limitd.podSettings" -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- /* Values that are reused from the first chart lack idle, and the defaults of podSecurityContext. */ -}}
{{- if not (hasKey .Values "idle") -}}
{{- $security = merge $security (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) -}}
{{- end -}}
{{- range $key, $value := .Values.podSecurityContext -}}
{{- if kindIs "invalid" $value -}}
{{- $security = omit $security $key -}}
{{- else -}}
{{- $security = set $security $key $value -}}
{{- end -}}
{{- end -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext: {{ toJson $security }}
{{- end -}}

{{/* For the pods that are not nodes. They run on the same machines, but need not be spread. */}}
{{- define "limitd.jobSettings" -}}
{{ include "limitd.podSettings" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
{{- end -}}

{{- define "limitd.container" -}}
image: {{ include "limitd.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{ include "limitd.command" . }}
{{- end -}}

{{- define "limitd.command" -}}
command: [/usr/bin/limitd]
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "limitd.jobResources" -}}
{{- $default := dict "requests" (dict "cpu" "100m" "memory" "128Mi") "limits" (dict "memory" "512Mi") -}}
{{- .Values.jobResources | default $default | toJson -}}
{{- end -}}

{{/* The variables with which a subcommand logs in. */}}
{{- define "limitd.loginEnv" -}}
- {name: LIMITD_PASSWORD_FILE, value: /etc/limitd/secrets/password}
{{- if .Values.tlsSecret }}
- {name: LIMITD_CACERT, value: /etc/limitd/tls/ca.crt}
{{- end }}
{{- end -}}

{{- define "limitd.serveArgs" -}}
- serve
- --config=/etc/limitd/config/limitd.toml
- --node=$(POD_NAME)
- --advertise=$(POD_NAME).{{ include "limitd.domain" . }}
{{- /* Or it would come from LIMITD_PEERS, which an upgrade changes for all pods at once. */}}
{{- if not (toJson .Values.env | contains `"LIMITD_PEER_ADVERTISE"`) }}
- --peer-advertise=$(POD_NAME).{{ include "limitd.domain" . }}:7380
{{- end }}
- --listen=0.0.0.0:6380
- --peer-listen=0.0.0.0:7380
- --http-listen=0.0.0.0:8380
{{- range $listener, $port := include "limitd.listeners" . | fromJson }}
- --{{ $listener }}-listen=0.0.0.0:{{ $port }}
{{- end }}
{{- if .Values.regionalOf }}
- --non-voter
{{- end }}
{{- if .Values.shardOf }}
- --voters={{ .Values.replicas }}
{{- end }}
- --data-dir=/data/limitd
- --cluster-secret-file=/etc/limitd/secrets/cluster-secret
- --passwords-file=/etc/limitd/secrets/password
{{- if .Values.tlsSecret }}
- --tls-cert=/etc/limitd/tls/tls.crt
- --tls-key=/etc/limitd/tls/tls.key
{{- end }}
{{- end -}}

{{/* The mounts of the files that serve reads. */}}
{{- define "limitd.serveMounts" -}}
- {name: config, mountPath: /etc/limitd/config, readOnly: true}
- {name: secrets, mountPath: /etc/limitd/secrets, readOnly: true}
{{- if .Values.tlsSecret }}
- {name: tls, mountPath: /etc/limitd/tls, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The volumes of limitd.serveMounts, and one for /tmp. The pod needs limitd.configAnnotation. */}}
{{- define "limitd.volumes" -}}
- {name: tmp, emptyDir: {}}
- name: config
  projected:
    sources:
      - downwardAPI:
          items:
            - path: limitd.toml
              fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['limitd/config']"}
      - {{ include "limitd.sharedConfigSource" . }}
- name: secrets
  secret: {secretName: {{ include "limitd.secret" . | quote }}, defaultMode: 0440}
{{- if .Values.tlsSecret }}
- name: tls
  secret: {secretName: {{ .Values.tlsSecret | quote }}, defaultMode: 0440}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The spec of a node's claim. */}}
{{- define "limitd.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ quote .Values.storage.size }}}
{{- end -}}
