apiVersion: v2
name: quorate
description: A service registry and coordination server, compatible with the etcd v3 gRPC API
type: application
version: 0.6.0
appVersion: "0.6.0"
kubeVersion: ">=1.27.0-0"
keywords: [service-discovery, etcd, raft, distributed-locks]
annotations:
  licenses: Apache-2.0
