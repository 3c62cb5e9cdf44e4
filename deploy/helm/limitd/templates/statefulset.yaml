{{- $name := include "limitd.name" . }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tlsSecret) }}
{{- /* helm upgrade --reuse-values does not add new defaults. */}}
{{- $drain := ternary .Values.drainSeconds 5 (hasKey .Values "drainSeconds") | int }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "limitd.name" . }}
  {{- include "limitd.metadata" . | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # no pod becomes ready without a quorum
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "limitd.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "limitd.labels" . | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum .Values.config | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add 30 $drain }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "limitd.labels" . | nindent 18 }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "limitd.labels" $ | nindent 20 }}
            {{- end }}
      containers:
        - name: limitd
          image: "{{ .Values.image.repository }}:{{ include "limitd.tag" . }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [/usr/bin/limitd]
          args:
            - serve
            - --config=/etc/limitd/config/limitd.toml
            - --node=$(POD_NAME)
            - --advertise=$(POD_NAME).{{ include "limitd.domain" . }}
            - --listen=0.0.0.0:6380
            - --peer-listen=0.0.0.0:7380
            - --http-listen=0.0.0.0:8380
            {{- range $listener, $port := include "limitd.listeners" . | fromJson }}
            - --{{ $listener }}-listen=0.0.0.0:{{ $port }}
            {{- end }}
            {{- if .Values.regionalOf }}
            - --non-voter
            {{- end }}
            - --data-dir=/data/limitd
            - --cluster-secret-file=/etc/limitd/secrets/cluster-secret
            - --passwords-file=/etc/limitd/secrets/password
            {{- if .Values.tlsSecret }}
            - --tls-cert=/etc/limitd/tls/tls.crt
            - --tls-key=/etc/limitd/tls/tls.key
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: LIMITD_PEERS
              valueFrom:
                configMapKeyRef: {name: {{ $name }}, key: peers}
            # For subcommands under kubectl exec.
            - {name: LIMITD_ADDR, value: "$(POD_NAME).{{ include "limitd.domain" . }}:6380"}
            - {name: LIMITD_PASSWORD_FILE, value: /etc/limitd/secrets/password}
            {{- if .Values.tlsSecret }}
            - {name: LIMITD_CACERT, value: /etc/limitd/tls/ca.crt}
            {{- end }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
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
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/limitd/config, readOnly: true}
            - {name: secrets, mountPath: /etc/limitd/secrets, readOnly: true}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /etc/limitd/tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: config
          configMap: {name: {{ $name }}}
        - name: secrets
          secret: {secretName: {{ include "limitd.secret" . | quote }}, defaultMode: 0440}
        {{- if .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ .Values.tlsSecret | quote }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
