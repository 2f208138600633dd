# The headless Service gives each pod its DNS name.
apiVersion: v1
kind: Service
metadata:
  name: raftmq
  labels: { app.kubernetes.io/name: raftmq }
spec:
  clusterIP: None
  # Nodes must find each other before any of them can become ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
  ports:
    - { name: peer, port: 7101 }
    - { name: client, port: 7201 }
    - { name: events, port: 7301 }
    - { name: http, port: 7401 }
---
# Applications connect to this Service, which leads to ready pods only.
apiVersion: v1
kind: Service
metadata:
  name: raftmq-client
  labels: { app.kubernetes.io/name: raftmq }
spec:
  selector: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
  ports:
    - { name: client, port: 7201 }
    - { name: http, port: 7401 }
---
# This name resolves while a pod is ready and not being deleted. The preStop hook looks it up.
apiVersion: v1
kind: Service
metadata:
  name: raftmq-ready
  labels: { app.kubernetes.io/name: raftmq }
spec:
  clusterIP: None
  selector: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
  ports:
    - { name: client, port: 7201 }
---
# The Services stay available while hosts are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftmq
  labels: { app.kubernetes.io/name: raftmq }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
