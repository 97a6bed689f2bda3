apiVersion: v2
name: roadstead
description: Many Raft and PBFT groups behind one TCP port, with etcd's API
version: 0.5.0
appVersion: 0.5.0
# Pods are numbered from 1, and read their number from a label.
kubeVersion: ">=1.28.0-0"
