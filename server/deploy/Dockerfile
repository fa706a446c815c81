# From the root of the repository: docker build -f server/deploy/Dockerfile -t orrery .
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --locked --profile dist -p orrery-cli

FROM debian:bookworm-slim
RUN useradd --system --uid 999 orrery && install -d -o orrery -m 700 /var/lib/orrery
COPY --from=build /source/target/dist/orrery /usr/local/bin/orrery
USER 999
WORKDIR /var/lib/orrery
VOLUME /var/lib/orrery
EXPOSE 5432 8080
ENTRYPOINT ["orrery"]
CMD ["serve", "--data", "/var/lib/orrery", "--listen", "0.0.0.0:5432", "--http", "0.0.0.0:8080"]
