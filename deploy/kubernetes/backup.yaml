apiVersion: batch/v1
kind: CronJob
metadata:
  name: raftmq-backup
  labels: { app.kubernetes.io/name: raftmq }
spec:
  schedule: 30 2 * * *
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: backup }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: raftmq:0.10.0
              # The oldest backups are deleted first, to make room. The newest 13 are always kept.
              command:
                - sh
                - -c
                - >-
                  ls /var/lib/raftmq-backups/*.backup 2> /dev/null | head -n -13 | xargs -r rm
                  && raftmq backup --out /var/lib/raftmq-backups/$(date -u +%Y%m%dT%H%M%SZ).backup
                  --endpoints tcp://raftmq-0.$DOMAIN:7201,tcp://raftmq-1.$DOMAIN:7201,tcp://raftmq-2.$DOMAIN:7201
              env:
                - name: RAFTMQ_SECRET
                  valueFrom: { secretKeyRef: { name: raftmq, key: secret } }
                - name: POD_NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - { name: DOMAIN, value: raftmq.$(POD_NAMESPACE).svc }
              resources:
                requests: { cpu: 100m, memory: 256Mi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /var/lib/raftmq-backups }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: raftmq-backups }
