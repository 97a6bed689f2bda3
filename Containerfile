FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --locked -p roadstead \
    && strip target/release/roadstead \
    && packaging/image-root target/release/roadstead /image

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/bin
USER 65532:65532
WORKDIR /var/lib/roadstead
EXPOSE 7400
ENTRYPOINT ["roadstead"]
CMD ["node", "--config", "/etc/roadstead/node.toml"]
