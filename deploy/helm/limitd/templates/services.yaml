apiVersion: v1
kind: Service
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
    app.kubernetes.io/component: clients
  {{- with (.Values.service).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector: {{- include "limitd.labels" . | nindent 4 }}
  ports:
    - {name: resp, port: 6380, targetPort: resp}
    - {name: http, port: 8380, targetPort: http}
    {{- range $listener, $port := include "limitd.listeners" . | fromJson }}
    - {name: {{ $listener }}, port: {{ $port }}, targetPort: {{ $listener }}}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "limitd.name" . }}-peers
  {{- include "limitd.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # pods must find each other to become ready
  selector: {{- include "limitd.labels" . | nindent 4 }}
  ports:
    - {name: resp, port: 6380, targetPort: resp}
    - {name: peer, port: 7380, targetPort: peer}
    {{- range $listener, $port := include "limitd.listeners" . | fromJson }}
    - {name: {{ $listener }}, port: {{ $port }}, targetPort: {{ $listener }}}
    {{- end }}
