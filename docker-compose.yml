# A whole Tidemark cluster on one machine: six storage nodes, two in each of three availability zones, and two compute nodes.
#
#   docker compose up -d --build --wait       start it; http://127.0.0.1:8080 and :8081 both serve every volume
#   docker compose ps                         show the health of every process
#   docker compose run --rm shell             open a SQL shell
#   docker compose down                       stop it; the named volumes keep the data (add -v to delete them)
#
# Spares: the profile `spares` has a third storage node in each zone, so that the cluster can replace a lost one by itself
# (docs/operation/repair.md). Add each of them once:
#
#   docker compose --profile spares up -d --build --wait
#   docker compose run --rm shell node add az1-c=az1@az1-c:7100                                repeat for az2-c and az3-c
#
# Networks: each zone has its own network for its storage nodes, and `backbone` connects the zones and the compute nodes. To cut
# a zone off, as a failed link would, disconnect its nodes from the backbone:
#
#   docker network disconnect tidemark_backbone $(docker compose ps -q az1-a)                  repeat for az1-b
#   docker network connect --alias az1-a tidemark_backbone $(docker compose ps -q az1-a)       reconnects the node
#
# (`tidemark_` comes from the name of this folder.)
#
# TLS: the processes require mutual TLS of each other, with a certificate that the service `certs` creates at the first start. Clients can use
# https:// and wss://, and plain connections too, unless .env sets TIDEMARK_ALLOW_PLAIN=no. To get the CA certificate for clients, run
#
#   docker compose exec -T compute cat /certs/ca.crt > ca.crt
#
# Ports are published on 127.0.0.1 only, and need no token until .env sets one. Settings: see .env.example.

x-storage-node: &storage-node
  image: tidemark:${TIDEMARK_VERSION:-0.11.0}
  build: .
  command: ["storage-node"]
  restart: unless-stopped
  init: true
  # A clean stop syncs LevelDB and writes the hard state. A killed node recovers from its journal instead.
  stop_grace_period: 30s
  # A node listens at once, and reports its progress while it reads its store. This check only connects, because `tidemark health` takes half
  # a second of CPU time per run.
  healthcheck:
    test: ["CMD", "bash", "-c", "</dev/tcp/127.0.0.1/7100"]
    interval: 5s
    timeout: 4s
    retries: 6
    start_period: 10s
  depends_on:
    certs: { condition: service_completed_successfully }

x-cluster-environment: &cluster-environment
  # The project's name also selects the Docker volumes, so a second project is another cluster.
  TIDEMARK_CLUSTER_NAME: ${TIDEMARK_CLUSTER_NAME:-${COMPOSE_PROJECT_NAME:-tidemark}}
  TIDEMARK_OVERRIDE_PROTECTION: ${TIDEMARK_OVERRIDE_PROTECTION:-}
  TIDEMARK_ENCRYPTION_KEY_FILE: ${TIDEMARK_ENCRYPTION_KEY_FILE:-}
  TIDEMARK_ENCRYPTION_KEY: ${TIDEMARK_ENCRYPTION_KEY:-}
  TIDEMARK_TLS_CERT: /certs/node.crt
  TIDEMARK_TLS_KEY: /certs/node.key
  TIDEMARK_CLUSTER_CA: /certs/ca.crt

x-secrets: &secrets ${TIDEMARK_SECRETS_FOLDER:-no-secrets}:/secrets:ro

x-storage-environment: &storage-environment
  <<: *cluster-environment
  TIDEMARK_LISTEN: 0.0.0.0:7100
  TIDEMARK_DATA_DIR: /data
  TIDEMARK_JOURNAL_BYTES: ${TIDEMARK_JOURNAL_BYTES:-67108864}
  TIDEMARK_NODES: &nodes az1-a=az1@az1-a:7100,az1-b=az1@az1-b:7100,az2-a=az2@az2-a:7100,az2-b=az2@az2-b:7100,az3-a=az3@az3-a:7100,az3-b=az3@az3-b:7100

x-spare-node: &spare-node
  <<: *storage-node
  profiles: ["spares"]

# A node must be in its own list. The other processes learn of it when it is added.
x-spare-environment: &spare-environment
  <<: *storage-environment
  TIDEMARK_NODES: az1-a=az1@az1-a:7100,az1-b=az1@az1-b:7100,az2-a=az2@az2-a:7100,az2-b=az2@az2-b:7100,az3-a=az3@az3-a:7100,az3-b=az3@az3-b:7100,az1-c=az1@az1-c:7100,az2-c=az2@az2-c:7100,az3-c=az3@az3-c:7100

services:
  # Runs once before the other services. No other container sees the CA's key. The certificate lasts ten years, because only this service renews it.
  certs:
    image: tidemark:${TIDEMARK_VERSION:-0.11.0}
    build: .
    command: ["certs", "create", "--if-needed", "--dir=/certs", "--ca-key=/data/ca.key", "--days=3650", "--host=compute,compute-2,${TIDEMARK_TLS_HOSTS:-}"]
    volumes: ["certs:/certs", "ca-key:/data"]
    network_mode: none

  az1-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_NODE_ID: az1-a, TIDEMARK_AZ: az1 }
    volumes: ["az1-a:/data", "certs:/certs:ro", *secrets]
    networks: [az1, backbone]
  az1-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_NODE_ID: az1-b, TIDEMARK_AZ: az1 }
    volumes: ["az1-b:/data", "certs:/certs:ro", *secrets]
    networks: [az1, backbone]
  az2-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_NODE_ID: az2-a, TIDEMARK_AZ: az2 }
    volumes: ["az2-a:/data", "certs:/certs:ro", *secrets]
    networks: [az2, backbone]
  az2-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_NODE_ID: az2-b, TIDEMARK_AZ: az2 }
    volumes: ["az2-b:/data", "certs:/certs:ro", *secrets]
    networks: [az2, backbone]
  az3-a:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_NODE_ID: az3-a, TIDEMARK_AZ: az3 }
    volumes: ["az3-a:/data", "certs:/certs:ro", *secrets]
    networks: [az3, backbone]
  az3-b:
    <<: *storage-node
    environment: { <<: *storage-environment, TIDEMARK_NODE_ID: az3-b, TIDEMARK_AZ: az3 }
    volumes: ["az3-b:/data", "certs:/certs:ro", *secrets]
    networks: [az3, backbone]

  az1-c:
    <<: *spare-node
    environment: { <<: *spare-environment, TIDEMARK_NODE_ID: az1-c, TIDEMARK_AZ: az1 }
    volumes: ["az1-c:/data", "certs:/certs:ro", *secrets]
    networks: [az1, backbone]
  az2-c:
    <<: *spare-node
    environment: { <<: *spare-environment, TIDEMARK_NODE_ID: az2-c, TIDEMARK_AZ: az2 }
    volumes: ["az2-c:/data", "certs:/certs:ro", *secrets]
    networks: [az2, backbone]
  az3-c:
    <<: *spare-node
    environment: { <<: *spare-environment, TIDEMARK_NODE_ID: az3-c, TIDEMARK_AZ: az3 }
    volumes: ["az3-c:/data", "certs:/certs:ro", *secrets]
    networks: [az3, backbone]

  compute: &compute-node
    image: tidemark:${TIDEMARK_VERSION:-0.11.0}
    build: .
    command: ["compute-node"]
    restart: unless-stopped
    init: true
    stop_grace_period: 30s
    environment: &compute-environment
      <<: *cluster-environment
      # The size of V8's young generation, in MiB. With thousands of clients, most objects in a smaller one are still in use when it is collected.
      NODE_OPTIONS: --max-semi-space-size=32
      TIDEMARK_COMPUTE_ID: compute-1
      # The address at which the other compute node reaches this one. It uses mutual TLS regardless of the scheme.
      TIDEMARK_ADVERTISE_URL: http://compute:8080
      TIDEMARK_HOST: 0.0.0.0
      TIDEMARK_PORT: "8080"
      # Lets the node start without tokens, because only this machine reaches it. Remove this line before you publish the port elsewhere.
      TIDEMARK_INSECURE: "yes"
      TIDEMARK_ALLOW_PLAIN: ${TIDEMARK_ALLOW_PLAIN:-clients}
      TIDEMARK_PAGE_CACHE_BYTES: ${TIDEMARK_PAGE_CACHE_BYTES:-}
      TIDEMARK_CACHE_MEMORY_BYTES: ${TIDEMARK_CACHE_MEMORY_BYTES:-}
      TIDEMARK_BALANCE: ${TIDEMARK_BALANCE:-}
      TIDEMARK_REPAIR_AFTER: ${TIDEMARK_REPAIR_AFTER:-}
      # Large sorts, transactions and imports use this folder, which is a volume on the disk.
      TIDEMARK_TEMP_DIR: /scratch
      # The cache files share that volume. Each compute node has its own folder there, and finds it again after a restart.
      TIDEMARK_CACHE_DIR: /scratch
      TIDEMARK_CACHE_DISK_BYTES: ${TIDEMARK_CACHE_DISK_BYTES:-}
      TIDEMARK_AUTH_TOKEN: ${TIDEMARK_AUTH_TOKEN:-}
      TIDEMARK_AUTH_KEYS: ${TIDEMARK_AUTH_KEYS:-}
      TIDEMARK_AUTH_AUDIENCE: ${TIDEMARK_AUTH_AUDIENCE:-}
      TIDEMARK_AUTH_ISSUER: ${TIDEMARK_AUTH_ISSUER:-}
      TIDEMARK_AUDIT_LOG: ${TIDEMARK_AUDIT_LOG:-}
      TIDEMARK_AUDIT_STATEMENTS: ${TIDEMARK_AUDIT_STATEMENTS:-}
      TIDEMARK_PUBLIC_URL: ${TIDEMARK_PUBLIC_URL:-}
      TIDEMARK_VOLUME_DOMAIN: ${TIDEMARK_VOLUME_DOMAIN:-}
      TIDEMARK_DEFAULT_VOLUME: ${TIDEMARK_DEFAULT_VOLUME:-}
      TIDEMARK_MAIN_WHILE_ALONE: "yes"
      TIDEMARK_TOKEN_SIGNING_KEY: ${TIDEMARK_TOKEN_SIGNING_KEY:-}
      TIDEMARK_ALLOW_ORIGIN: ${TIDEMARK_ALLOW_ORIGIN:-}
      TIDEMARK_NODES: *nodes
      TIDEMARK_BACKUP: ${TIDEMARK_BACKUP:-}
      TIDEMARK_BACKUP_DAYS: ${TIDEMARK_BACKUP_DAYS:-}
      AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID:-}
      AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY:-}
    ports: ["127.0.0.1:${TIDEMARK_PUBLISHED_PORT:-8080}:8080"]
    volumes: ["certs:/certs:ro", *secrets, "backups:/backups", "scratch:/scratch", "audit-1:/audit"]
    networks: [backbone]
    healthcheck:
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/8080 && printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' >&3 && grep -q ' 200 ' <&3"]
      interval: 5s
      timeout: 4s
      retries: 12
      # The node waits while storage nodes read their stores, however long that takes. If it cannot start, it exits and is restarted.
      start_period: 24h
    depends_on:
      az1-a: { condition: service_started }
      az1-b: { condition: service_started }
      az2-a: { condition: service_started }
      az2-b: { condition: service_started }
      az3-a: { condition: service_started }
      az3-b: { condition: service_started }

  # When one compute node dies, the other takes its volumes over. A client that knows both addresses can continue.
  compute-2:
    <<: *compute-node
    environment:
      <<: *compute-environment
      TIDEMARK_COMPUTE_ID: compute-2
      TIDEMARK_ADVERTISE_URL: http://compute-2:8080
    ports: ["127.0.0.1:${TIDEMARK_SECOND_PUBLISHED_PORT:-8081}:8080"]
    volumes: ["certs:/certs:ro", *secrets, "backups:/backups", "scratch:/scratch", "audit-2:/audit"]

  shell:
    image: tidemark:${TIDEMARK_VERSION:-0.11.0}
    command: ["sql", "https://compute:8080"]
    environment:
      TIDEMARK_AUTH_TOKEN: ${TIDEMARK_AUTH_TOKEN:-}
      # For other commands: docker compose run --rm shell status
      TIDEMARK_URL: https://compute:8080
      NODE_EXTRA_CA_CERTS: /certs/ca.crt
    volumes: ["certs:/certs:ro", *secrets]
    profiles: ["shell"]
    stdin_open: true
    tty: true
    networks: [backbone]

volumes:
  certs:
  ca-key:
  backups:
  scratch:
  audit-1:
  audit-2:
  no-secrets:
  az1-a:
  az1-b:
  az2-a:
  az2-b:
  az3-a:
  az3-b:
  az1-c:
  az2-c:
  az3-c:

networks:
  az1:
  az2:
  az3:
  backbone:
