{{- $name := include "limitd.name" . }}
{{- /* Kubernetes would refuse another size too, but only after Helm has changed the other objects. */}}
{{- range ((lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec).volumeClaimTemplates }}
{{- $size := .spec.resources.requests.storage }}
{{- $installed := include "limitd.bytes" $size }}
{{- $wanted := include "limitd.bytes" $.Values.storage.size }}
{{- if and $installed $wanted (ne $installed $wanted) }}
{{- fail (printf "storage.size is %s, but the StatefulSet has %s and cannot change it: follow \"Grow the volumes\" in docs/kubernetes.md, or set storage.size=%s" $.Values.storage.size $size $size) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "limitd.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  {{- if .Values.maintenance }}
  {{- $ordinal := trimPrefix (printf "%s-" $name) .Values.maintenance | atoi }}
  {{- if or (ne .Values.maintenance (printf "%s-%d" $name $ordinal)) (lt $ordinal 0) (ge $ordinal (int .Values.replicas)) }}
  {{- fail (printf "maintenance is %q: name one of the pods, such as %s-0" .Values.maintenance $name) }}
  {{- end }}
  {{- if and $ordinal (semverCompare "<1.27-0" .Capabilities.KubeVersion.Version) }}
  {{- fail (printf "maintenance of another pod than %s-0 needs Kubernetes 1.27" $name) }}
  {{- end }}
  replicas: 1
  {{- if $ordinal }}
  ordinals: {start: {{ $ordinal }}}
  {{- end }}
  {{- else }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  podManagementPolicy: Parallel # no pod becomes ready without a quorum
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "limitd.labels" . | nindent 6 }}
  template: {{- include "limitd.node" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
