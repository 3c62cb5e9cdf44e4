{{- $name := include "limitd.name" . }}
{{- /* Kubernetes would refuse another size too, but only after Helm has changed the other objects. */}}
{{- range ((lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec).volumeClaimTemplates }}
{{- $size := .spec.resources.requests.storage }}
{{- $installed := include "limitd.bytes" $size }}
{{- $wanted := include "limitd.bytes" $.Values.storage.size }}
{{- if and $installed $wanted (ne $installed $wanted) }}
{{- fail (printf "storage.size is %s, but the StatefulSet has %s and cannot change it: follow \"Grow the volumes\" in docs/kubernetes-volumes.md, or set storage.size=%s" $.Values.storage.size $size $size) }}
{{- end }}
{{- end }}
{{- /* After an uninstall, only the volumes show that the cluster has more members. */}}
{{- $next := printf "data-%s-%d" $name (int .Values.replicas) }}
{{- if and .Release.IsInstall (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $next) }}
{{- fail (printf "replicas is %d, but the claim %s is left from a larger cluster: install with the former replicas and then scale down, or delete all of its claims to start a new cluster" (int .Values.replicas) $next) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "limitd.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # no pod becomes ready without a quorum
  minReadySeconds: {{ ternary .Values.minReadySeconds 5 (hasKey .Values "minReadySeconds") | int }}
  selector:
    matchLabels: {{- include "limitd.labels" . | nindent 6 }}
  template: {{- include "limitd.node" . | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "limitd.claim" . | nindent 8 }}
