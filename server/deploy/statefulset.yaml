# Three nodes in Kubernetes 1.31 or newer (preview): see docs/cluster.md. The image is that of the Dockerfile beside this file.
#
# kubectl create secret generic orrery-cluster --from-literal=key=$(openssl rand -hex 32)
# kubectl apply -f statefulset.yaml
# kubectl exec orrery-1 -- orrery cluster init --data data
# kubectl exec orrery-1 -- orrery data/postgres.db -c "ALTER ROLE orrery PASSWORD '...'"
#
# Clients: host=orrery-1.orrery,orrery-2.orrery,orrery-3.orrery user=orrery dbname=postgres target_session_attrs=read-write
apiVersion: v1
kind: Service
metadata:
  name: orrery
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app: orrery
  ports:
    - { name: postgres, port: 5432 }
    - { name: nodes, port: 7432 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orrery
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: orrery
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orrery
spec:
  serviceName: orrery
  replicas: 3
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: orrery
  template:
    metadata:
      labels:
        app: orrery
    spec:
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: orrery
      containers:
        - name: orrery
          image: orrery
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          args:
            - serve
            - --data=/var/lib/orrery/data
            - --listen=0.0.0.0:5432
            - --node=$(NODE)
            - --peers=1=orrery-1.orrery:7432,2=orrery-2.orrery:7432,3=orrery-3.orrery:7432
            - --cluster-listen=0.0.0.0:7432
            - --cluster-key=/run/secrets/cluster/key
          ports:
            - { name: postgres, containerPort: 5432 }
            - { name: nodes, containerPort: 7432 }
          # A login succeeds once the node has caught up with a leader: so an update waits for each node.
          readinessProbe:
            exec:
              command: [orrery, data/postgres.db, -q, -c, SELECT 1]
            timeoutSeconds: 10
          volumeMounts:
            - { name: data, mountPath: /var/lib/orrery }
            - { name: key, mountPath: /run/secrets/cluster, readOnly: true }
      volumes:
        - name: key
          secret:
            secretName: orrery-cluster
            defaultMode: 288
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
