# README.md describes each value.
replicas: 3
nonVotingReplicas: 0

image:
  repository: orrery
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

cluster:
  existingKeySecret: ""
  electionTimeout: ""
  preferredLeader: ""

archive:
  url: ""
  credentialsSecret: ""
  existingClaim: ""
  retention: 7d
  baseInterval: ""
  verifyInterval: ""

storage:
  size: 20Gi
  className: ""

resources:
  requests:
    cpu: 250m
  limits:
    memory: 2Gi

service:
  type: ClusterIP
  port: 5432
  httpPort: 8080
  annotations: {}

serviceAccountName: ""
tlsSecret: ""
config: ""
extraArgs: []
extraEnv: []
antiAffinity: preferred
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}
terminationGracePeriodSeconds: 120
