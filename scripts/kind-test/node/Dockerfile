# The tests' node image: Kind's stock image or the assembled one, isolated from the machine, with the pod images preloaded.
ARG BASE
FROM ${BASE}
COPY isolate /kind/bin/
COPY images.tar /
# Without CAP_SYS_RESOURCE (../runc.sh), containerd can neither lower OOM scores nor raise limits.
RUN sed -i -e '/base_runtime_spec/d' -e 's/restrict_oom_score_adj = false/restrict_oom_score_adj = true/' \
      -e 's/discard_unpacked_layers = true/discard_unpacked_layers = false/' /etc/containerd/config.toml && \
    sed -i '/modprobe/d; /^OOMScore/d; /^Limit/d' /etc/systemd/system/containerd.service && \
    { containerd 2>/dev/null & } && \
    timeout 60 sh -c 'until ctr version >/dev/null 2>&1; do sleep 1; done' && \
    ctr -n k8s.io images import --no-unpack /images.tar && rm /images.tar && kill $! && wait
STOPSIGNAL SIGRTMIN+3
ENTRYPOINT ["/kind/bin/isolate"]
