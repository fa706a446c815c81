# From the root of the repository: docker build -f server/deploy/Dockerfile -t orrery:0.1.1 .
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# The repository asks for the toolchain `stable`, which would replace the one of this image.
ENV RUSTUP_TOOLCHAIN=$RUST_VERSION
# For `orrery --version`: --build-arg ORRERY_COMMIT=$(git rev-parse --short=8 HEAD)
ARG ORRERY_COMMIT
RUN cargo build --locked --profile dist -p orrery-cli --features full

FROM debian:bookworm-slim
# Certificate authorities for an archive in a bucket, curl for Compose's health checks, psql for the operator.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl postgresql-client && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 999 orrery && install -d -o orrery -m 700 /var/lib/orrery /var/backups/orrery
COPY --from=build /source/target/dist/orrery /usr/local/bin/orrery
USER 999
WORKDIR /var/lib/orrery
VOLUME /var/lib/orrery
EXPOSE 5432 8080
ENTRYPOINT ["orrery"]
CMD ["serve", "--data", "/var/lib/orrery", "--listen", "0.0.0.0:5432", "--http", "0.0.0.0:8080"]
