{{- include "orrery.check" . }}
{{- $name := include "orrery.name" . }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tlsSecret) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "orrery.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ add .Values.replicas .Values.nonVotingReplicas }}
  ordinals:
    start: 1
  # No node is ready before the others run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "orrery.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{ merge (include "orrery.labels" . | fromYaml) .Values.podLabels | toJson }}
      annotations: {{ merge (dict "checksum/config" (include "orrery.config" . | sha256sum)) .Values.podAnnotations | toJson }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "orrery.selector" . | nindent 18 }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "orrery.selector" $ | nindent 20 }}
            {{- end }}
      containers:
        - name: orrery
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: {{ toJson .Values.resources }}
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.archive.credentialsSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          # The shell adds the flags that differ between pods.
          command:
            - sh
            - -c
            - |
              if [ "$NODE" -gt {{ .Values.replicas }} ]; then set -- "$@" --non-voting; fi
              exec orrery serve --node="$NODE" ${ZONE:+--zone="$ZONE"} "$@"
            - orrery
          args:
            - --data=/var/lib/orrery/data
            - --config=/etc/orrery/config/orrery.toml
            - --socket=/tmp
            - --listen=0.0.0.0:5432
            - --http=0.0.0.0:8080
            - --cluster-listen=0.0.0.0:7432
            - --cluster-key=/etc/orrery/cluster/key
            - --peers={{ include "orrery.peers" . }}
            {{- $flags := dict "election-timeout" .Values.cluster.electionTimeout "preferred-leader" .Values.cluster.preferredLeader }}
            {{- with .Values.archive }}
            {{- if or .url .existingClaim }}
            {{- $flags = merge $flags (dict "archive" (.url | default (printf "/var/backups/orrery/%s" $name)) "archive-retention" .retention) }}
            {{- $flags = merge $flags (dict "archive-base-interval" .baseInterval "archive-verify-interval" .verifyInterval) }}
            {{- end }}
            {{- end }}
            {{- range $flag, $value := $flags }}
            {{- if $value }}
            - {{ printf "--%s=%v" $flag $value | quote }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            - { name: postgres, containerPort: 5432 }
            - { name: http, containerPort: 8080 }
            - { name: nodes, containerPort: 7432 }
          # Recovery may take an hour before the liveness probe applies.
          startupProbe:
            httpGet: { path: /health/live, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          # It needs no quorum: a restart would not bring one back.
          livenessProbe:
            httpGet: { path: /health/live, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
          # The Service stops sending connections before the server stops taking them.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          volumeMounts:
            - { name: data, mountPath: /var/lib/orrery }
            - { name: sockets, mountPath: /tmp }
            - { name: config, mountPath: /etc/orrery/config, readOnly: true }
            - { name: key, mountPath: /etc/orrery/cluster, readOnly: true }
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /etc/orrery/tls, readOnly: true }
            {{- end }}
            {{- if .Values.archive.existingClaim }}
            - { name: archive, mountPath: /var/backups/orrery }
            {{- end }}
      volumes:
        - name: sockets
          emptyDir: {}
        - name: config
          configMap: { name: {{ $name }} }
        - name: key
          secret:
            secretName: {{ .Values.cluster.existingKeySecret | default (printf "%s-key" $name) | quote }}
            defaultMode: 288 # 0440
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: { secretName: {{ quote . }}, defaultMode: 288 }
        {{- end }}
        {{- with .Values.archive.existingClaim }}
        - name: archive
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
