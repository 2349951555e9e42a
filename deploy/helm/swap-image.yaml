# Runs quorate inside Bitnami's etcd chart, as the dependency `etcd`. Follow docs/bitnami.md#swap-the-image, which prepares
# the release first. For a release without a parent, omit the key `etcd`.
global:
  # Chart 12 otherwise refuses an image that is not Bitnami's.
  security: { allowInsecureImages: true }
etcd:
  # docker build --target drop-in -t registry.example/quorate:drop-in .
  image: { registry: registry.example, repository: quorate, tag: drop-in, digest: '' }
  removeMemberOnContainerTermination: false
  # These jobs need Bitnami's scripts. quorate has a continuous backup, and defragments by itself.
  disasterRecovery: { enabled: false }
  defrag: { enabled: false }
