apiVersion: v2
name: orrery
description: A cluster of Orrery, a PostgreSQL-compatible database
type: application
version: 0.1.1
appVersion: 0.1.1
# For a StatefulSet's start ordinal and the pod-index label.
kubeVersion: ">=1.31.0-0"
