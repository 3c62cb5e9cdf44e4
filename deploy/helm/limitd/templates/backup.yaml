{{- /* helm upgrade --reuse-values does not add new defaults. */}}
{{- $backup := .Values.backup | default dict }}
{{- if $backup.enabled }}
{{- $name := include "limitd.name" . }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  {{- include "limitd.metadata" . | nindent 2 }}
spec:
  schedule: {{ $backup.schedule | default "17 * * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 2700
      template:
        metadata:
          labels: # not the nodes' labels, which the Services and the disruption budget select
            app.kubernetes.io/name: limitd-backup
            app.kubernetes.io/instance: {{ .Release.Name | quote }}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
          nodeSelector: {{ toJson .Values.nodeSelector }}
          tolerations: {{ toJson .Values.tolerations }}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: "{{ .Values.image.repository }}:{{ include "limitd.tag" . }}"
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              command: [/usr/bin/limitd]
              args: [backup, --dir=/backups, --keep={{ $backup.keep | default 24 | int }}]
              env:
                - name: LIMITD_ADDR
                  valueFrom:
                    configMapKeyRef: {name: {{ $name }}, key: peers}
                - {name: LIMITD_PASSWORD_FILE, value: /etc/limitd/secrets/password}
                {{- if .Values.tlsSecret }}
                - {name: LIMITD_CACERT, value: /etc/limitd/tls/ca.crt}
                {{- end }}
              resources: {{ toJson ($backup.resources | default dict) }}
              terminationMessagePolicy: FallbackToLogsOnError
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: secrets, mountPath: /etc/limitd/secrets, readOnly: true}
                {{- if .Values.tlsSecret }}
                - {name: tls, mountPath: /etc/limitd/tls, readOnly: true}
                {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ required "backup.enabled needs backup.existingClaim, the name of a PersistentVolumeClaim" $backup.existingClaim | quote }}
            - name: secrets
              secret: {secretName: {{ include "limitd.secret" . | quote }}, defaultMode: 0440, items: [{key: password, path: password}]}
            {{- if .Values.tlsSecret }}
            - name: tls
              secret: {secretName: {{ .Values.tlsSecret | quote }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
            {{- end }}
{{- end }}
