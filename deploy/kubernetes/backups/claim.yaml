# The claim has its own directory and label, so that deleting the cluster does not delete its backups.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: raftmq-backups
  labels: { app.kubernetes.io/name: raftmq-backups }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    # This holds 14 backups of the largest database that fits on a node's volume.
    requests: { storage: 50Gi }
