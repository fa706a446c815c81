# From the root of the repository, after the server's image: docker build -t orrery-operator:0.1.1 operator
ARG SERVER_IMAGE=orrery:0.1.1

FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY Cargo.toml Cargo.lock ./
COPY src src
RUN cargo build --locked --release

# The operator runs `orrery cluster`.
FROM $SERVER_IMAGE
COPY --from=build /source/target/release/orrery-operator /usr/local/bin/orrery-operator
ENTRYPOINT ["orrery-operator"]
CMD []
