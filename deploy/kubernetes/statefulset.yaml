apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftmq
  labels: { app.kubernetes.io/name: raftmq }
spec:
  serviceName: raftmq
  # Before you lower this, remove the nodes from the cluster (docs/kubernetes.md).
  replicas: 3
  # No pod is ready without a quorum, so pods must not wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
  template:
    metadata:
      labels: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
    spec:
      # This includes the 120 seconds of the preStop hook.
      terminationGracePeriodSeconds: 135
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # The default policy would make the data files group-readable at every start.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: raftmq, app.kubernetes.io/component: node }
      containers:
        - name: raftmq
          image: raftmq:0.10.0
          # Node IDs start at 1, so pod raftmq-0 is node 1.
          command:
            - sh
            - -c
            - >-
              exec raftmq node --auto-join --id $((${POD_NAME##*-} + 1))
              --peer tcp://$POD_NAME.$DOMAIN:7101 --client tcp://$POD_NAME.$DOMAIN:7201
              --events tcp://$POD_NAME.$DOMAIN:7301 --http http://$POD_NAME.$DOMAIN:7401
          env:
            # No pod starts until you have created this Secret (docs/kubernetes.md).
            - name: RAFTMQ_SECRET
              valueFrom: { secretKeyRef: { name: raftmq, key: secret } }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DOMAIN, value: raftmq.$(POD_NAMESPACE).svc }
            - { name: RAFTMQ_CLUSTER, value: raftmq }
            - { name: RAFTMQ_DATA, value: /var/lib/raftmq }
            - { name: RAFTMQ_LISTEN__HOST, value: "*" }
            # This fits the memory request below. The default depends on the memory of the host.
            - { name: RAFTMQ_DB__MEMTABLEBYTES, value: "67108864" }
            # These nodes create the cluster, and further pods join it. Do not edit the list to scale.
            - name: RAFTMQ_NODES
              value: >-
                [{"id": 1, "peer": "tcp://raftmq-0.$(DOMAIN):7101", "client": "tcp://raftmq-0.$(DOMAIN):7201", "events": "tcp://raftmq-0.$(DOMAIN):7301"},
                 {"id": 2, "peer": "tcp://raftmq-1.$(DOMAIN):7101", "client": "tcp://raftmq-1.$(DOMAIN):7201", "events": "tcp://raftmq-1.$(DOMAIN):7301"},
                 {"id": 3, "peer": "tcp://raftmq-2.$(DOMAIN):7101", "client": "tcp://raftmq-2.$(DOMAIN):7201", "events": "tcp://raftmq-2.$(DOMAIN):7301"}]
          ports:
            - { name: peer, containerPort: 7101 }
            - { name: client, containerPort: 7201 }
            - { name: events, containerPort: 7301 }
            - { name: http, containerPort: 7401 }
          # A pod that joins opens its HTTP port only after it has found the cluster.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # A pod waits to stop until the others can commit without it, for up to two minutes. It
          # does not wait if no pod is ready, as when all of them are being deleted.
          lifecycle:
            preStop:
              exec:
                command:
                  - timeout
                  - "120"
                  - sh
                  - -c
                  - >-
                    while getent hosts raftmq-ready.$POD_NAMESPACE.svc
                    && ! raftmq health --without $((${POD_NAME##*-} + 1)) --timeout 12000;
                    do sleep 1; done
          # There is no CPU limit, because throttling delays heartbeats and causes elections.
          resources:
            requests: { cpu: 500m, memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/raftmq }
            # raftmq doctor needs a temporary directory, and so does a restore from a pipe.
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # docs/deployment.md#disk-space says how large a volume must be for your data, and docs/kubernetes.md
          # how to enlarge it.
          requests: { storage: 10Gi }
