apiVersion: v2
name: quorate
description: An etcd v3 store for applications in a Kubernetes cluster
type: application
version: 0.8.0
appVersion: 0.8.0
# The pods use the sleep action of the preStop hook.
kubeVersion: '>= 1.30.0-0'
