apiVersion: v1
kind: ConfigMap
metadata: { name: tidemark }
data:
  # Node azX-N is pod N of zone X's StatefulSet.
  TIDEMARK_NODES: az1-0=az1@az1-0.storage:7100,az1-1=az1@az1-1.storage:7100,az2-0=az2@az2-0.storage:7100,az2-1=az2@az2-1.storage:7100,az3-0=az3@az3-0.storage:7100,az3-1=az3@az3-1.storage:7100
  TIDEMARK_TLS_CERT: /certs/tls.crt
  TIDEMARK_TLS_KEY: /certs/tls.key
  TIDEMARK_CLUSTER_CA: /certs/ca.crt
---
apiVersion: v1
kind: Service
metadata: { name: storage }
spec:
  clusterIP: None
  # A storage node votes only after three others have responded to it, so the nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: tidemark-storage }
  ports: [{ name: grpc, port: 7100 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: storage }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: tidemark-storage } }
