apiVersion: apps/v1
kind: StatefulSet
# Each zone adds its number to the name.
metadata: { name: az }
spec:
  serviceName: storage
  replicas: 2
  # Pods that started one after another would wait for each other forever.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: tidemark-storage } }
  template:
    metadata: { labels: { app: tidemark-storage } }
    spec:
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      # The two pods with one `zone` label share a real zone, and no other storage pod runs there. With fewer than three zones, pods stay pending.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: topology.kubernetes.io/zone
              labelSelector: { matchExpressions: [{ key: app, operator: In, values: [tidemark-storage] }] }
              matchLabelKeys: [zone]
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: topology.kubernetes.io/zone
              labelSelector: { matchExpressions: [{ key: app, operator: In, values: [tidemark-storage] }] }
              mismatchLabelKeys: [zone]
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          # This is an expression because kustomize adds the zone to matchLabels, and the rule must spread all six pods.
          labelSelector: { matchExpressions: [{ key: app, operator: In, values: [tidemark-storage] }] }
      securityContext: { runAsUser: 1000, fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch }
      containers:
        - name: storage-node
          image: tidemark
          args: [storage-node]
          envFrom: [{ configMapRef: { name: tidemark } }]
          env:
            - { name: TIDEMARK_NODE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # A copy of the cluster in another namespace then has another name, and cannot reach this one.
            - { name: TIDEMARK_CLUSTER_NAME, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: TIDEMARK_LISTEN, value: "0.0.0.0:7100" }
            - { name: TIDEMARK_DATA_DIR, value: /data }
            # The pod has no memory limit, so that the kernel can cache its files. The node plans with the request.
            - { name: TIDEMARK_MEMORY_BYTES, valueFrom: { resourceFieldRef: { resource: requests.memory } } }
          resources: { requests: { cpu: 500m, memory: 1Gi } }
          ports: [{ containerPort: 7100 }]
          # The port opens at once. This probe succeeds when the node has read its store, which may take up to a day.
          startupProbe:
            exec: { command: [node, dist/cli/main.js, health, --storage-node, "127.0.0.1:7100"] }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 8640
          # A new pod has a new address, and DNS may give the others the old one for 30 s. An update or a drain must wait that out.
          readinessProbe: { tcpSocket: { port: 7100 }, initialDelaySeconds: 35, periodSeconds: 5 }
          volumeMounts: [{ name: data, mountPath: /data }, { name: certs, mountPath: /certs, readOnly: true }]
      volumes: [{ name: certs, secret: { secretName: tidemark-tls } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 50Gi } } }
