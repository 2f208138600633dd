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
