apiVersion: apps/v1
kind: Deployment
metadata: { name: compute }
spec:
  # The autoscaler below sets the number of replicas. A number here would reset it at every update.
  selector: { matchLabels: { app: tidemark-compute } }
  template:
    metadata: { labels: { app: tidemark-compute } }
    spec:
      # The node ends within seconds of the signal. It does not wait for a large commit, which is then whole or absent.
      terminationGracePeriodSeconds: 35
      # Without this, Kubernetes sets TIDEMARK_PORT=tcp://… for the service named tidemark.
      enableServiceLinks: false
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: tidemark-compute } }
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: tidemark-compute } }
      containers:
        - name: compute-node
          image: tidemark
          args: [compute-node]
          envFrom: [{ configMapRef: { name: tidemark } }]
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: TIDEMARK_COMPUTE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: TIDEMARK_CLUSTER_NAME, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: TIDEMARK_AUTH_TOKEN, valueFrom: { secretKeyRef: { name: tidemark-token, key: token } } }
            # Set this to accept signed tokens too, such as one with the role metrics for Prometheus.
            # - { name: TIDEMARK_AUTH_KEYS, value: /token-keys/tidemark-token.pub }
            - { name: TIDEMARK_HOST, value: "0.0.0.0" }
            # This must be the pod's own address, because other compute nodes forward requests to it.
            - { name: TIDEMARK_ADVERTISE_URL, value: "https://$(POD_IP):8080" }
            # Set this to the URL that clients use: the service's, or that of your ingress.
            # - { name: TIDEMARK_PUBLIC_URL, value: "https://db.example.com" }
            - { name: TIDEMARK_BALANCE, value: "yes" }
            - { name: TIDEMARK_TEMP_DIR, value: /scratch }
            - { name: TIDEMARK_TEMP_BYTES, value: 16GiB }
            - { name: TIDEMARK_CACHE_DIR, value: /scratch }
            - { name: TIDEMARK_CACHE_DISK_BYTES, value: 16GiB }
          # The node derives its budgets from the memory limit. A CPU limit would stall the node and cause failovers.
          resources:
            # The disk space is for the scratch files, the cache files, the temporary copies of imports and restores, and the log.
            requests: { cpu: "1", memory: 4Gi, ephemeral-storage: 44Gi }
            limits: { memory: 4Gi }
          ports: [{ containerPort: 8080 }]
          # The node responds with 503 while it starts, and as soon as it begins to stop.
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 2 }
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, failureThreshold: 6 }
          # The pod keeps serving until every machine has removed it from the service.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          volumeMounts:
            - { name: certs, mountPath: /certs, readOnly: true }
            - { name: token-keys, mountPath: /token-keys, readOnly: true }
            - { name: scratch, mountPath: /scratch }
      volumes:
        - { name: certs, secret: { secretName: tidemark-tls } }
        - { name: token-keys, secret: { secretName: tidemark-token-keys, optional: true } }
        # Large sorts and transactions use this space, and so do pages beyond the memory cache. It should be a local SSD.
        - { name: scratch, emptyDir: {} }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: { name: compute }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: compute }
  minReplicas: 2
  maxReplicas: 10
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: 70 } }
  behavior:
    # A new node needs half a minute to get its share, and one that stops hands its volumes over.
    scaleUp: { stabilizationWindowSeconds: 30, policies: [{ type: Pods, value: 2, periodSeconds: 60 }] }
    scaleDown: { stabilizationWindowSeconds: 600, policies: [{ type: Pods, value: 1, periodSeconds: 120 }] }
---
apiVersion: v1
kind: Service
metadata: { name: tidemark }
spec:
  selector: { app: tidemark-compute }
  ports: [{ name: https, port: 8080 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: compute }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: tidemark-compute } }
