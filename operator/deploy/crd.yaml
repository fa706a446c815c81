apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: orreryclusters.orrery-db.github.io
spec:
  group: orrery-db.github.io
  scope: Namespaced
  names: { kind: OrreryCluster, plural: orreryclusters, singular: orrerycluster, shortNames: [orrery] }
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale: { specReplicasPath: .spec.size, statusReplicasPath: .status.size }
      additionalPrinterColumns:
        - { name: Target, type: integer, jsonPath: .status.targetSize }
        - { name: Ready, type: integer, jsonPath: .status.readyNodes }
        - { name: Leader, type: integer, jsonPath: .status.leader }
        - { name: State, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].message' }
        - { name: Age, type: date, jsonPath: .metadata.creationTimestamp }
      schema:
        openAPIV3Schema:
          description: A cluster of Orrery servers.
          type: object
          required: [spec]
          properties:
            metadata:
              type: object
              properties:
                # It names Services, and is part of the pods' labels.
                name: { type: string, maxLength: 40, pattern: "^[a-z][-a-z0-9]*$" }
            spec:
              type: object
              required: [image]
              x-kubernetes-validations:
                - rule: has(self.tlsSecret) == has(oldSelf.tlsSecret)
                  message: tlsSecret cannot be added or removed
                - rule: "!has(self.backup) || !has(self.backup.url) || has(self.backup.credentialsSecret) || has(self.serviceAccountName)"
                  message: for backup.url, give either backup.credentialsSecret or serviceAccountName
              properties:
                image: { type: string, minLength: 1, description: The server's image. A change upgrades the nodes one at a time. }
                size: { type: integer, minimum: 3, maximum: 15, default: 3, description: The number of nodes. With autoscaling only the initial one. }
                autoscaling:
                  description: Sets the size by the nodes' forecast of their load.
                  type: object
                  required: [maxSize, activeStatementsPerNode]
                  x-kubernetes-validations:
                    - { rule: self.minSize <= self.maxSize, message: minSize must not exceed maxSize }
                  properties:
                    minSize: { type: integer, minimum: 3, maximum: 15, default: 3 }
                    maxSize: { type: integer, minimum: 3, maximum: 15 }
                    activeStatementsPerNode: { type: number, minimum: 0, exclusiveMinimum: true }
                    horizonHours: { type: integer, minimum: 1, maximum: 24, default: 24 }
                    scaleDownDelaySeconds: { type: integer, minimum: 0, default: 86400 }
                backup:
                  description: Continuous backup to a bucket or to a ReadWriteMany volume.
                  type: object
                  x-kubernetes-validations:
                    - rule: has(self.url) != has(self.claim) && (has(self.url) || !has(self.credentialsSecret))
                      message: give either url, perhaps with credentialsSecret, or claim
                  properties:
                    url: { type: string, pattern: "^(s3|gs|az)://[^/]" }
                    credentialsSecret: { type: string, minLength: 1 }
                    claim: { type: string, minLength: 1 }
                    retention: { type: string, pattern: &duration "^(off|[1-9][0-9]*(ms|s|min|h|d))$", default: 7d }
                    baseInterval: { type: string, pattern: *duration }
                    verifyInterval: { type: string, pattern: *duration }
                storage:
                  description: Each node's volume.
                  type: object
                  default: { size: 20Gi }
                  x-kubernetes-validations:
                    - { rule: self == oldSelf, message: storage cannot be changed; resize the claims instead }
                  properties:
                    size: { type: string, pattern: "^[1-9][0-9]*[MGT]i?$", default: 20Gi }
                    className: { type: string }
                config: { type: string, description: The text of the server's configuration file. }
                tlsSecret: { type: string, minLength: 1, description: A kubernetes.io/tls Secret that is valid for NAME.NAMESPACE.svc. }
                serviceAccountName: { type: string, minLength: 1, description: The nodes' service account. A cloud can bind it to a role for the bucket. }
                operatorRole: { type: string, minLength: 1, default: orrery, description: The role with which the operator reads shards and forecasts. }
                minReadySeconds: { type: integer, minimum: 0, default: 30, description: How long all other nodes must have been ready before one is stopped. }
                paused: { type: boolean, description: The operator only reports. }
                resources:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  default: { requests: { cpu: 250m }, limits: { memory: 2Gi } }
                affinity: &object { type: object, x-kubernetes-preserve-unknown-fields: true }
                nodeSelector: { type: object, additionalProperties: { type: string } }
                tolerations: { type: array, items: *object }
                imagePullSecrets: { type: array, items: *object }
            status:
              type: object
              properties:
                size: { type: integer, description: The number of pods. }
                targetSize: { type: integer }
                leaving: { type: integer, description: The node that is being drained and removed. }
                lastScaleTime: { type: string, format: date-time }
                readyNodes: { type: integer }
                leader: { type: integer }
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type: { type: string }
                      status: { type: string }
                      reason: { type: string }
                      message: { type: string }
                      observedGeneration: { type: integer }
                      lastTransitionTime: { type: string, format: date-time }
