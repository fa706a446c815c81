# Three nodes on one machine (preview): see docs/operating/cluster.md.
#
# (umask 077; echo "ORRERY_CLUSTER_KEY=$(openssl rand -hex 32)" > .env)
# docker compose -f compose.cluster.yaml up --wait
# docker compose -f compose.cluster.yaml exec node1 psql -h /tmp postgres -c '\password'
# psql -h 127.0.0.1 -p 5441 -U orrery postgres
name: orrery-cluster
x-node: &node
  build:
    context: ../..
    dockerfile: server/deploy/Dockerfile
  entrypoint:
    - orrery
    - serve
    - --data=/var/lib/orrery
    - --listen=0.0.0.0:5432
    - --http=0.0.0.0:8080
    - --archive=/var/backups/orrery
    - --archive-retention=7d
    - --peers=1=node1:7432,2=node2:7432,3=node3:7432
    - --cluster-listen=0.0.0.0:7432
    - --cluster-key=/run/secrets/cluster-key
  secrets:
    - { source: cluster-key, uid: "999", mode: 0400 }
  healthcheck:
    test: [CMD, curl, -fsS, "http://127.0.0.1:8080/health/ready"]
    interval: 5s
    start_period: 1h
  mem_limit: 2g
  ulimits:
    nofile: 65536
  stop_grace_period: 2m
  restart: unless-stopped
services:
  node1:
    <<: *node
    command: [--node=1]
    ports: ["127.0.0.1:5441:5432"]
    volumes: ["data1:/var/lib/orrery", "archive:/var/backups/orrery"]
  node2:
    <<: *node
    command: [--node=2]
    ports: ["127.0.0.1:5442:5432"]
    volumes: ["data2:/var/lib/orrery", "archive:/var/backups/orrery"]
  node3:
    <<: *node
    command: [--node=3]
    ports: ["127.0.0.1:5443:5432"]
    volumes: ["data3:/var/lib/orrery", "archive:/var/backups/orrery"]
secrets:
  cluster-key:
    # A file would be mounted with its owner and mode on the host, and user 999 could not read a private one.
    environment: ORRERY_CLUSTER_KEY
volumes:
  data1:
  data2:
  data3:
  archive:
