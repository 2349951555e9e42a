# The default target takes etcd's flags and variables, runs without privileges, and has no shell:
#
#   docker build -t quorate .
#   docker run -p 127.0.0.1:2379:2379 -v quorate-data:/var/lib/quorate quorate
#
# The target drop-in replaces etcd's or Bitnami's image in an existing file (docs/containers.md):
#
#   docker build --target drop-in -t quorate:drop-in .
#
# The lock files pin all package versions. To use a private registry or a proxy, pass npm's configuration and the
# CA certificates as build secrets. Neither is left in the image:
#
#   docker build --secret id=npmrc,src=$HOME/.npmrc --secret id=ca,src=/etc/ssl/certs/ca-certificates.crt -t quorate .
#
# docs/kubernetes.md describes its use in Kubernetes.
ARG NODE_IMAGE=node:26.15.1-bookworm-slim
# The source of etcdctl and etcdutl in the targets kubeadm and drop-in. The default target does not pull it.
ARG ETCD_IMAGE=gcr.io/etcd-development/etcd:v3.7.5

FROM ${NODE_IMAGE} AS build
WORKDIR /build
COPY package.json package-lock.json ./
COPY scripts/node scripts/node
# No install scripts run, because the native modules are prebuilt.
RUN --mount=type=secret,id=npmrc,target=/root/.npmrc --mount=type=secret,id=ca \
    if [ -f /run/secrets/ca ]; then export NODE_EXTRA_CA_CERTS=/run/secrets/ca; fi; \
    for dir in . scripts/node; do \
      (cd $dir && npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel=error) || exit; \
    done
COPY src src
COPY scripts scripts
COPY LICENSE ./
# The image gets the Node of scripts/node, whose hash npm has checked. The code cache must come from the same one.
ENV SHIPPED_NODE=scripts/node/node_modules/.bin/node
RUN $SHIPPED_NODE scripts/build.ts && $SHIPPED_NODE scripts/docker/root-fs.ts --sbom /rootfs && mkdir /empty

# Only the runtime files: Node, its libraries, the bundle and LMDB. There is no shell and no package manager.
FROM scratch AS quorate
COPY --from=build /rootfs /
# kubeadm and many manifests keep the data in the second directory.
COPY --from=build --chown=65532:65532 /empty /var/lib/quorate
COPY --from=build --chown=65532:65532 /empty /var/lib/etcd
ENV PATH=/usr/local/bin:/usr/bin
# As in scripts/node-environment.json. They would make the shebang too long for gVisor.
ENV MALLOC_ARENA_MAX=1 MALLOC_MMAP_THRESHOLD_=131072 MALLOC_TRIM_THRESHOLD_=262144 UV_THREADPOOL_SIZE=8
# For src/entry/image.
ENV QUORATE_IMAGE_TARGET=quorate
USER 65532:65532
# Data goes to <name>.etcd in this directory, unless --data-dir or ETCD_DATA_DIR is set. The image does not set that
# variable, because it would conflict with a user's flag.
WORKDIR /var/lib/quorate
VOLUME /var/lib/quorate
EXPOSE 2379 2380 2381
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 CMD ["quorate", "health", "--of-process", "1"]
ENTRYPOINT ["quorate"]
# Runs a single member that is configured by variables. Arguments to `docker run` replace this.
CMD ["--container-defaults"]

FROM ${ETCD_IMAGE} AS etcd

# For the static pod of kubeadm, whose certificates and data belong to root: docker build --target kubeadm
FROM quorate AS kubeadm
USER 0:0
COPY --from=etcd /usr/local/bin/etcdctl /usr/local/bin/etcdutl /usr/local/bin/

FROM build AS drop-in-files
RUN $SHIPPED_NODE scripts/docker/root-fs.ts --sbom /drop-in drop-in

# As etcd's image: root, and no entry point, volume or health check. A stage cannot drop a volume that it inherits.
FROM scratch AS drop-in
COPY --from=drop-in-files /drop-in /
COPY --from=etcd /usr/local/bin/etcdctl /usr/local/bin/etcdutl /usr/local/bin/
ENV PATH=/usr/local/bin:/usr/bin
ENV MALLOC_ARENA_MAX=1 MALLOC_MMAP_THRESHOLD_=131072 MALLOC_TRIM_THRESHOLD_=262144 UV_THREADPOOL_SIZE=8
ENV QUORATE_IMAGE_TARGET=drop-in
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]

FROM quorate
