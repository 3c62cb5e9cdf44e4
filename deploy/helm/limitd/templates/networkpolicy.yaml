{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- /* Kubernetes takes an empty list of sources to mean everyone. */}}
{{- if not $policy.clients }}{{ fail "networkPolicy.enabled needs networkPolicy.clients, such as [{podSelector: {}}] for the pods of this namespace" }}{{ end }}
{{- if and .Values.regionalOf (not $policy.peers) }}{{ fail "with regionalOf, networkPolicy.peers must admit the voters" }}{{ end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "limitd.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # A node joins through the client port, and a recovery asks the peer port.
    - ports: [{port: 6380}, {port: 7380}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ quote .Release.Name }}}
            matchExpressions:
              - {key: app.kubernetes.io/name, operator: In, values: [limitd, limitd-idle]}
        {{- range $policy.peers }}
        - {{ toJson . }}
        {{- end }}
    - ports: [{port: 6380}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ quote .Release.Name }}}
            matchExpressions:
              - {key: app.kubernetes.io/name, operator: In, values: [limitd-check, limitd-policy, limitd-backup]}
        {{- with .Values.shardOf }}
        - podSelector: # limitd shard runs in a pod of any shard, and calls all of them
            matchLabels: {limitd/shard-of: {{ quote . }}}
        {{- end }}
    - ports:
        - {port: 6380}
        - {port: 8380}
        {{- range include "limitd.listeners" . | fromJson }}
        - {port: {{ . }}}
        {{- end }}
      from: {{ toJson $policy.clients }}
    {{- with $policy.monitoring }}
    - ports: [{port: 8380}]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
