# Three nodes without persistent volumes; see deploy/discover/README.md. It needs Kubernetes 1.30 or
# later, machines in three zones, and a Secret named limitd with the keys cluster-secret and password.
apiVersion: v1
kind: Service
metadata:
  name: limitd-peers
spec:
  clusterIP: None
  # Nodes must find each other before `cluster init`, and while they stop.
  publishNotReadyAddresses: true
  selector: {app: limitd}
  ports:
    - {name: resp, port: 6380}
    - {name: peer, port: 7380}
    - {name: http, port: 8380}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: limitd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: limitd}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: limitd
spec:
  replicas: 3
  # An old pod stops only after a new one has the data. The type Recreate would lose all of it.
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app: limitd}
  template:
    metadata:
      labels: {app: limitd}
    spec:
      automountServiceAccountToken: false
      # 60 s for the preStop hook, 50 s for --stop-timeout, and 10 s to exit.
      terminationGracePeriodSeconds: 120
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # Leave out a zone whose machines are dead, so that the others can take its pod.
          nodeTaintsPolicy: Honor
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: limitd}
          matchLabelKeys: [pod-template-hash]
      # Replace the pod of a dead machine sooner than after the default of five minutes.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: limitd
          image: registry.example.com/limitd:0.9.0
          args: [serve, --discover=limitd-peers, --stop-timeout=50s]
          env:
            - {name: LIMITD_NODE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            # Pods have this label from Kubernetes 1.35. Before that, replace the line: see "Zones" in the guide.
            - {name: LIMITD_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: LIMITD_CLUSTER_SECRET, valueFrom: {secretKeyRef: {name: limitd, key: cluster-secret}}}
            - {name: LIMITD_REQUIREPASS, valueFrom: {secretKeyRef: {name: limitd, key: password}}}
            # For subcommands in `kubectl exec`.
            - {name: LIMITD_ADDR, value: 127.0.0.1}
            - {name: LIMITD_PASSWORD, valueFrom: {secretKeyRef: {name: limitd, key: password}}}
          readinessProbe:
            httpGet: {path: "/readyz?sticky", port: 8380}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: 8380}
            timeoutSeconds: 5
          # Serve until proxies have found the replacement: 30 s for it to start, and 30 s for CoreDNS's cache.
          lifecycle:
            preStop:
              sleep: {seconds: 60}
          resources:
            requests: {cpu: 250m, memory: 1Gi, ephemeral-storage: 4Gi}
            limits: {memory: 1Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes:
        - name: data
          emptyDir: {}
