#!/usr/bin/env bash
# assemble-node.sh <work directory> <tag> <archive>: assembles a substitute for Kind's node image from Debian's and conda-forge's
# packages, and saves substitutes for the images of its pods in <archive>. Kubernetes, containerd and CoreDNS are the real programs.
# Static routes replace kindnet, and there is no volume provisioner.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
work="$1"
root="$work/root"
bin="$downloads/$CONDA/bin"
pod_images=()

# copy <directory> <file>...: copies files of the Debian root, with the libraries that they load.
copy() {
  local file
  for file in "${@:2}" $(chroot "$root" ldd "${@:2}" 2>/dev/null | grep -oE '/[^ :]+\.so[^ :]*' | sort -u); do
    install -D "$root$file" "$1$file"
  done
}

busybox_in() {
  install -D "$root/bin/busybox" "$1/bin/busybox"
  mkdir -m 1777 "$1/tmp"
  chroot "$1" /bin/busybox --install -s /bin
}

# import <tag> <directory> <Dockerfile instruction>
import() {
  tar -C "$2" -c . | docker import -c 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' -c "$3" - "$1"
}

pod_image() {
  import "$@"
  pod_images+=("$1")
}

# The name under which kubeadm pulls a component.
kubeadm_images="$("$bin/kubeadm" config images list --kubernetes-version "v$KUBERNETES_VERSION" 2>/dev/null)"
name_of() { grep "/$1:" <<<"$kubeadm_images"; }

test_images() {
  busybox_in "$work/busybox"
  # Debian's busybox lacks it.
  copy "$work/busybox" /usr/bin/printenv
  pod_image busybox:1.36 "$work/busybox" 'CMD ["sh"]'
  pod_image busybox:1.37 "$work/busybox" 'CMD ["/bin/sh"]'
}

system_images() {
  local component tool
  install -D "$root/usr/bin/catatonit" "$work/pause/pause"
  pod_image "$(name_of pause)" "$work/pause" 'ENTRYPOINT ["/pause", "-P"]'

  copy "$work/kube-proxy" /usr/sbin/{xtables-nft-multi,conntrack} $(chroot "$root" find /usr/lib -path '*/xtables/*.so')
  for tool in ip{,6}tables{,-save,-restore}; do ln -s xtables-nft-multi "$work/kube-proxy/usr/sbin/$tool"; done
  for component in kube-{apiserver,controller-manager,scheduler,proxy}; do
    install -D "$bin/$component" "$work/$component/usr/local/bin/$component"
    copy "$work/$component" /lib64/ld-linux-x86-64.so.2
    pod_image "$(name_of "$component")" "$work/$component" "CMD [\"$component\"]"
  done

  busybox_in "$work/coredns"
  install "$bin/coredns" "$work/coredns/bin/coredns"
  copy "$work/coredns" /lib/x86_64-linux-gnu/lib{c.so.6,pthread.so.0,dl.so.2}
  # This CoreDNS is too old for the cache block of kubeadm's Corefile, and there is no upstream server to forward to.
  install /dev/stdin "$work/coredns/coredns" <<'SH'
#!/bin/sh
sed -e '/cache 30 {/,/}/d' -e '/forward \. .*{/,/}/d' /etc/coredns/Corefile >/dev/shm/Corefile
exec /bin/coredns -conf /dev/shm/Corefile
SH
  pod_image "$(name_of coredns)" "$work/coredns" 'ENTRYPOINT ["/coredns"]'
}

# What kind expects of a node.
node_files() {
  cp -r "$downloads/$KIND"/node-files/{etc,kind,usr} "$root"
  cp "$here/node/pod-network" "$root/kind/bin"
  chmod +x "$root"/usr/local/bin/* "$root"/kind/bin/*
  cp "$bin"/{kubeadm,kubelet,kubectl} "$root/usr/bin"
  mkdir -p "$root"/{kind/manifests,etc/kubernetes/manifests,etc/cni/net.d,opt/cni}
  ln -s /usr/bin/containerd "$root/usr/local/bin/containerd"
  ln -s /usr/lib/cni "$root/opt/cni/bin"
  printf 'v%s' "$KUBERNETES_VERSION" >"$root/kind/version"
  sed -i -e "s#sandbox_image = .*#sandbox_image = \"$(name_of pause)\"#" \
    -e '/^\[proxy_plugins/d; /type = "snapshot"/d; /fuse-overlayfs.sock/d' "$root/etc/containerd/config.toml"
  # kind applies both manifests, and fails on an empty one.
  cat >"$root/kind/manifests/default-cni.yaml" <<'YAML'
{ apiVersion: v1, kind: ConfigMap, metadata: { name: static-pod-network, namespace: kube-system } }
YAML
  cat >"$root/kind/manifests/default-storage.yaml" <<'YAML'
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: standard, annotations: { storageclass.kubernetes.io/is-default-class: 'true' } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
YAML
}

node_services() {
  printf '[Service]\nExecStartPre=/kind/bin/pod-network\n' >"$root/etc/systemd/system/kubelet.service.d/12-pod-network.conf"
  rm -f "$root"/lib/systemd/system/{multi-user,local-fs,basic,timers}.target.wants/* "$root"/etc/systemd/system/*.wants/* \
    "$root/lib/systemd/system/sysinit.target.wants/systemd-tmpfiles-setup.service"
  echo ReadKMsg=no >>"$root/etc/systemd/journald.conf"
  # These would reach the machine's kernel settings, clock or consoles.
  chroot "$root" systemctl --quiet --root / mask systemd-{binfmt,sysctl,modules-load,random-seed,pstore,timesyncd,repart}.service \
    getty.target proc-sys-fs-binfmt_misc.automount sys-kernel-{debug,tracing,config}.mount
  chroot "$root" systemctl --quiet --root / enable kubelet containerd undo-mount-hacks
}

mkdir "$root"
tar -C "$root" -xf "$downloads/$DEBIAN" --exclude='./dev/*'
test_images
system_images
docker save --output "$3" "${pod_images[@]}"
docker rmi "${pod_images[@]}"
node_files
node_services
import "$2" "$root" 'ENV container=docker'
