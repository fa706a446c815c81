# The operator for the namespace that this is applied to. It has no rights in any other.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: orrery-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: orrery-operator
rules:
  - { apiGroups: [orrery-db.github.io], resources: [orreryclusters], verbs: [get, list, watch] }
  - { apiGroups: [orrery-db.github.io], resources: [orreryclusters/status], verbs: [patch] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch, create, patch] }
  - { apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch] }
  - { apiGroups: [""], resources: [configmaps, services], verbs: [get, create, patch] }
  - { apiGroups: [""], resources: [secrets], verbs: [get, create] }
  - { apiGroups: [""], resources: [pods, persistentvolumeclaims], verbs: [list, delete] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: orrery-operator
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: orrery-operator }
subjects:
  - { kind: ServiceAccount, name: orrery-operator }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orrery-operator
spec:
  # Operators elect no leader, so only one may run.
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: orrery-operator }
  template:
    metadata:
      labels: { app.kubernetes.io/name: orrery-operator }
    spec:
      serviceAccountName: orrery-operator
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: operator
          image: orrery-operator:0.1.1
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: keys, mountPath: /tmp }
      volumes:
        # `orrery cluster` reads a cluster's key from a file.
        - name: keys
          emptyDir: { medium: Memory }
