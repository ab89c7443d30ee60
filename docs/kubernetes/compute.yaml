apiVersion: apps/v1
kind: Deployment
metadata: { name: compute }
spec:
  replicas: 2
  selector: { matchLabels: { app: tidemark-compute } }
  template:
    metadata: { labels: { app: tidemark-compute } }
    spec:
      terminationGracePeriodSeconds: 35
      # Or Kubernetes sets TIDEMARK_PORT=tcp://… for the service named tidemark.
      enableServiceLinks: false
      topologySpreadConstraints:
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
            - { name: TIDEMARK_HOST, value: "0.0.0.0" }
            # Of this very pod: the others forward to it.
            - { name: TIDEMARK_ADVERTISE_URL, value: "https://$(POD_IP):8080" }
          ports: [{ containerPort: 8080 }]
          # 503 while it starts, and from the moment it is told to stop.
          readinessProbe: { httpGet: { path: /readyz, port: 8080 }, periodSeconds: 2 }
          livenessProbe: { httpGet: { path: /livez, port: 8080 }, failureThreshold: 6 }
          # It serves on until every machine has taken it out of the service.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          volumeMounts: [{ name: certs, mountPath: /certs, readOnly: true }]
      volumes: [{ name: certs, secret: { secretName: tidemark-tls } }]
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
