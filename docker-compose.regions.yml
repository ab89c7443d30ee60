# Two regions on one machine, `us` and `eu`, for trying a global database (docs/operation/global-database.md). Each has six storage nodes and a compute node.
#
#   export COMPOSE_FILE=docker-compose.regions.yml
#   docker compose up -d --build --wait                                   us is at http://127.0.0.1:8080, and eu at :8090
#   docker compose exec us node dist/cli/main.js global add main --to eu
#   docker compose kill us                                                an outage; `docker compose start us` ends it
#
# Each region has its own network, and `wan` connects the two compute nodes. The regions use TLS with each other. They require no tokens, so the
# ports are published on 127.0.0.1 only. docker-compose.yml explains the other settings.

x-process: &process
  image: tidemark:${TIDEMARK_VERSION:-0.11.0}
  build: .
  restart: unless-stopped
  init: true
  stop_grace_period: 30s

x-storage-node: &storage-node
  <<: *process
  command: ["storage-node"]
  depends_on:
    certs: { condition: service_completed_successfully }

x-compute-node: &compute-node
  <<: *process
  command: ["compute-node"]
  volumes: ["certs:/certs:ro", "scratch:/scratch"]
  healthcheck:
    test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8080 && printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' >&3 && grep -q ' 200 ' <&3"]
    interval: 5s
    timeout: 4s
    retries: 12
    start_period: 24h

x-tls-environment: &tls-environment
  TIDEMARK_TLS_CERT: /certs/node.crt
  TIDEMARK_TLS_KEY: /certs/node.key
  TIDEMARK_CLUSTER_CA: /certs/ca.crt

x-storage-environment: &storage-environment
  <<: *tls-environment
  TIDEMARK_LISTEN: 0.0.0.0:7100
  TIDEMARK_DATA_DIR: /data
  TIDEMARK_JOURNAL_BYTES: ${TIDEMARK_JOURNAL_BYTES:-67108864}

x-compute-environment: &compute-environment
  <<: *tls-environment
  TIDEMARK_ALLOW_PLAIN: clients
  TIDEMARK_INSECURE: "yes"
  TIDEMARK_MAIN_WHILE_ALONE: "yes"
  TIDEMARK_COMPUTE_ID: compute-1
  TIDEMARK_HOST: 0.0.0.0
  TIDEMARK_PORT: "8080"
  TIDEMARK_TEMP_DIR: /scratch
  TIDEMARK_CACHE_DIR: /scratch

x-us-name: &us-name ${COMPOSE_PROJECT_NAME:-tidemark}-us
x-eu-name: &eu-name ${COMPOSE_PROJECT_NAME:-tidemark}-eu
x-us-nodes: &us-nodes az1-a=az1@us-az1-a:7100,az1-b=az1@us-az1-b:7100,az2-a=az2@us-az2-a:7100,az2-b=az2@us-az2-b:7100,az3-a=az3@us-az3-a:7100,az3-b=az3@us-az3-b:7100
x-eu-nodes: &eu-nodes az1-a=az1@eu-az1-a:7100,az1-b=az1@eu-az1-b:7100,az2-a=az2@eu-az2-a:7100,az2-b=az2@eu-az2-b:7100,az3-a=az3@eu-az3-a:7100,az3-b=az3@eu-az3-b:7100

services:
  # Runs once before the other services.
  certs:
    image: tidemark:${TIDEMARK_VERSION:-0.11.0}
    build: .
    command: ["certs", "create", "--if-needed", "--dir=/certs", "--ca-key=/data/ca.key", "--days=3650", "--host=us,eu"]
    volumes: ["certs:/certs", "ca-key:/data"]
    network_mode: none

  us-az1-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *us-name, TIDEMARK_NODES: *us-nodes, TIDEMARK_NODE_ID: az1-a, TIDEMARK_AZ: az1 }
    volumes: ["us-az1-a:/data", "certs:/certs:ro"]
    networks: [us]
  us-az1-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *us-name, TIDEMARK_NODES: *us-nodes, TIDEMARK_NODE_ID: az1-b, TIDEMARK_AZ: az1 }
    volumes: ["us-az1-b:/data", "certs:/certs:ro"]
    networks: [us]
  us-az2-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *us-name, TIDEMARK_NODES: *us-nodes, TIDEMARK_NODE_ID: az2-a, TIDEMARK_AZ: az2 }
    volumes: ["us-az2-a:/data", "certs:/certs:ro"]
    networks: [us]
  us-az2-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *us-name, TIDEMARK_NODES: *us-nodes, TIDEMARK_NODE_ID: az2-b, TIDEMARK_AZ: az2 }
    volumes: ["us-az2-b:/data", "certs:/certs:ro"]
    networks: [us]
  us-az3-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *us-name, TIDEMARK_NODES: *us-nodes, TIDEMARK_NODE_ID: az3-a, TIDEMARK_AZ: az3 }
    volumes: ["us-az3-a:/data", "certs:/certs:ro"]
    networks: [us]
  us-az3-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *us-name, TIDEMARK_NODES: *us-nodes, TIDEMARK_NODE_ID: az3-b, TIDEMARK_AZ: az3 }
    volumes: ["us-az3-b:/data", "certs:/certs:ro"]
    networks: [us]
  us:
    <<: *compute-node
    environment:
      <<: *compute-environment
      TIDEMARK_CLUSTER_NAME: *us-name
      TIDEMARK_NODES: *us-nodes
      TIDEMARK_ADVERTISE_URL: http://us:8080
      TIDEMARK_REGION: us
      TIDEMARK_PEER_REGION: eu=https://eu:8080
    ports: ["127.0.0.1:${TIDEMARK_US_PORT:-8080}:8080"]
    networks: [us, wan]
    depends_on: [us-az1-a, us-az1-b, us-az2-a, us-az2-b, us-az3-a, us-az3-b]

  eu-az1-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *eu-name, TIDEMARK_NODES: *eu-nodes, TIDEMARK_NODE_ID: az1-a, TIDEMARK_AZ: az1 }
    volumes: ["eu-az1-a:/data", "certs:/certs:ro"]
    networks: [eu]
  eu-az1-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *eu-name, TIDEMARK_NODES: *eu-nodes, TIDEMARK_NODE_ID: az1-b, TIDEMARK_AZ: az1 }
    volumes: ["eu-az1-b:/data", "certs:/certs:ro"]
    networks: [eu]
  eu-az2-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *eu-name, TIDEMARK_NODES: *eu-nodes, TIDEMARK_NODE_ID: az2-a, TIDEMARK_AZ: az2 }
    volumes: ["eu-az2-a:/data", "certs:/certs:ro"]
    networks: [eu]
  eu-az2-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *eu-name, TIDEMARK_NODES: *eu-nodes, TIDEMARK_NODE_ID: az2-b, TIDEMARK_AZ: az2 }
    volumes: ["eu-az2-b:/data", "certs:/certs:ro"]
    networks: [eu]
  eu-az3-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *eu-name, TIDEMARK_NODES: *eu-nodes, TIDEMARK_NODE_ID: az3-a, TIDEMARK_AZ: az3 }
    volumes: ["eu-az3-a:/data", "certs:/certs:ro"]
    networks: [eu]
  eu-az3-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_CLUSTER_NAME: *eu-name, TIDEMARK_NODES: *eu-nodes, TIDEMARK_NODE_ID: az3-b, TIDEMARK_AZ: az3 }
    volumes: ["eu-az3-b:/data", "certs:/certs:ro"]
    networks: [eu]
  eu:
    <<: *compute-node
    environment:
      <<: *compute-environment
      TIDEMARK_CLUSTER_NAME: *eu-name
      TIDEMARK_NODES: *eu-nodes
      TIDEMARK_ADVERTISE_URL: http://eu:8080
      TIDEMARK_REGION: eu
      TIDEMARK_PEER_REGION: us=https://us:8080
    ports: ["127.0.0.1:${TIDEMARK_EU_PORT:-8090}:8080"]
    networks: [eu, wan]
    depends_on: [eu-az1-a, eu-az1-b, eu-az2-a, eu-az2-b, eu-az3-a, eu-az3-b]

volumes:
  certs:
  ca-key:
  scratch:
  us-az1-a:
  us-az1-b:
  us-az2-a:
  us-az2-b:
  us-az3-a:
  us-az3-b:
  eu-az1-a:
  eu-az1-b:
  eu-az2-a:
  eu-az2-b:
  eu-az3-a:
  eu-az3-b:

networks:
  us:
  eu:
  wan:
