# docker compose up -d
# docker compose exec orrery orrery orrery.db -c "ALTER ROLE orrery PASSWORD '...'"
# psql -h 127.0.0.1 -U orrery
name: orrery
services:
  orrery:
    build:
      context: ../..
      dockerfile: server/deploy/Dockerfile
    ports:
      - "127.0.0.1:5432:5432"
      - "127.0.0.1:8080:8080"
    volumes:
      - data:/var/lib/orrery
    healthcheck:
      test: [CMD, curl, -fsS, "http://127.0.0.1:8080/health"]
      interval: 5s
      start_period: 1h
    ulimits:
      nofile: 65536
    stop_grace_period: 2m
    restart: unless-stopped
volumes:
  data:
