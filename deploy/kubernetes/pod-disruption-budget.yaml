apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftmq
  labels: { app.kubernetes.io/name: raftmq }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
