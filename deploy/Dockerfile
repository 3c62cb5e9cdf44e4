# From the root of the repository: docker build -f deploy/Dockerfile -t limitd .
FROM --platform=$BUILDPLATFORM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
RUN GOARCH=$TARGETARCH make install DESTDIR=/out PREFIX=/usr && mkdir -m 1777 /out/tmp && mkdir -p /state/data

# `make dist` builds only this stage, from files that dist.sh lays out like those above.
FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /
COPY --from=build --chown=65532:65532 /state/ /
USER 65532:65532
WORKDIR /data
VOLUME /data
ENV LIMITD_LISTEN=0.0.0.0:6380 LIMITD_HTTP_LISTEN=0.0.0.0:8380 LIMITD_DATA_DIR=/data/limitd
EXPOSE 6380 7380 8380
ENTRYPOINT ["/usr/bin/limitd"]
CMD ["serve"]
