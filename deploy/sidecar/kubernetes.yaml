# An application with limitd proxy as its sidecar, in the namespace of a Helm release named limitd.
# It needs Kubernetes 1.29 or later. If the chart has tlsSecret=limitd-tls, remove each "#tls ".
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  selector:
    matchLabels: {app: app}
  template:
    metadata:
      labels: {app: app}
    spec:
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: limitd-proxy
          image: registry.example.com/limitd:0.9.0
          # This makes it a sidecar, which starts before the application and stops after it.
          restartPolicy: Always
          args:
            - proxy
            - --addr=limitd-peers # the headless Service, which resolves to every pod
            - --http-listen=:8380
            #tls - --cacert=/etc/limitd/tls/ca.crt
            #tls - --sni=limitd-0.limitd-peers.$(NAMESPACE).svc.cluster.local # all pods have one certificate
          #tls env:
          #tls   - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          #tls volumeMounts:
          #tls   - {name: limitd-ca, mountPath: /etc/limitd/tls, readOnly: true}
          ports:
            - {name: limitd-metrics, containerPort: 8380}
          # /readyz would keep the application from starting while the cluster has no leader.
          startupProbe:
            httpGet: {path: /healthz, port: 8380}
            periodSeconds: 1
            failureThreshold: 30
          resources:
            requests: {cpu: 100m, memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      containers:
        - name: app
          image: registry.example.com/app:1
          env:
            - {name: REDIS_HOST, value: 127.0.0.1}
            - {name: REDIS_PORT, value: "6380"}
            - {name: REDIS_PASSWORD, valueFrom: {secretKeyRef: {name: limitd, key: password}}}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      #tls volumes:
      #tls   - name: limitd-ca
      #tls     secret: {secretName: limitd-tls, items: [{key: ca.crt, path: ca.crt}]}
