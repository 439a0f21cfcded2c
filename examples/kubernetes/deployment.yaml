# The headless service through which members find each other.
apiVersion: v1
kind: Service
metadata:
  name: coterie
spec:
  clusterIP: None
  # A pod is ready only after the cluster has formed, so DNS must list it before that.
  publishNotReadyAddresses: true
  selector:
    app: shop
  ports:
    - name: peer
      port: 7001
---
# Node drains take one pod at a time, which keeps the quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: shop
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  # An old pod stops only after its successor has copied the data, and can take over its vote.
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  minReadySeconds: 2
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: shop
      containers:
        - name: shop
          image: shop:1
          command: [node, server.mjs]
          # The formulas of docs/operations/sizing.md, for the default quota of 2 GiB and 350,000 keys with a TTL.
          # This limit gives a memory budget of 64 MiB, and leaves about 160 MiB to the application.
          resources:
            requests: { memory: 512Mi, ephemeral-storage: 12Gi }
            limits: { memory: 512Mi }
          ports:
            - { name: peer, containerPort: 7001 }
            - { name: http, containerPort: 8080 }
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            # Empty unless the pod has this label.
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: CLUSTER_SECRET, valueFrom: { secretKeyRef: { name: coterie, key: secret } } }
            - { name: SERVICE_HOST, value: 'coterie.$(NAMESPACE).svc.cluster.local' }
            - { name: PEER_PORT, value: '7001' }
            - { name: HTTP_PORT, value: '8080' }
            - { name: DATA_DIR, value: /data/coterie }
            - { name: TLS_DIR, value: /tls }
            - { name: DEAD_AFTER_MS, value: '30000' }
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 1
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - { name: tls, secret: { secretName: coterie-tls } }
        - { name: data, emptyDir: {} }
