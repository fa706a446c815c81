# Three nodes on one machine (preview): see docs/cluster.md.
#
# openssl rand -hex 32 > cluster.key
# docker compose -f compose.cluster.yaml up -d
# docker compose -f compose.cluster.yaml exec node1 orrery cluster init --data .
# docker compose -f compose.cluster.yaml exec node1 orrery postgres.db -c "ALTER ROLE orrery PASSWORD '...'"
# psql "host=127.0.0.1,127.0.0.1,127.0.0.1 port=5441,5442,5443 user=orrery dbname=postgres target_session_attrs=read-write"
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
    - --peers=1=node1:7432,2=node2:7432,3=node3:7432
    - --cluster-listen=0.0.0.0:7432
    - --cluster-key=/run/secrets/cluster-key
  secrets: [cluster-key]
  ulimits:
    nofile: 65536
  stop_grace_period: 2m
  restart: unless-stopped
services:
  node1:
    <<: *node
    command: [--node=1]
    ports: ["127.0.0.1:5441:5432"]
    volumes: ["data1:/var/lib/orrery"]
  node2:
    <<: *node
    command: [--node=2]
    ports: ["127.0.0.1:5442:5432"]
    volumes: ["data2:/var/lib/orrery"]
  node3:
    <<: *node
    command: [--node=3]
    ports: ["127.0.0.1:5443:5432"]
    volumes: ["data3:/var/lib/orrery"]
secrets:
  cluster-key:
    file: cluster.key
volumes:
  data1:
  data2:
  data3:
