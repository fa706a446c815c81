{{/* Short enough for the labels that Kubernetes derives from a StatefulSet's name. */}}
{{- define "orrery.name" -}}
{{ ternary .Release.Name (printf "%s-orrery" .Release.Name) (contains "orrery" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{- define "orrery.selector" -}}
app.kubernetes.io/name: orrery
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "orrery.labels" -}}
{{ include "orrery.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "orrery.peers" -}}
{{- $name := include "orrery.name" . }}
{{- range $index := until (int (add .Values.replicas .Values.nonVotingReplicas)) }}
{{- if $index }},{{ end }}{{ add1 $index }}={{ $name }}-{{ add1 $index }}.{{ $name }}-nodes:7432
{{- end }}
{{- end }}

{{- define "orrery.config" -}}
{{- if .Values.tlsSecret -}}
tls_certificate = "/etc/orrery/tls/tls.crt"
tls_key = "/etc/orrery/tls/tls.key"
{{ end -}}
{{ .Values.config }}
{{- end }}

{{- define "orrery.check" -}}
{{- if or (lt (int .Values.replicas) 1) (lt (int .Values.nonVotingReplicas) 0) }}
{{- fail "replicas must be at least 1, and nonVotingReplicas at least 0" }}
{{- end }}
{{- if not (has .Values.antiAffinity (list "preferred" "required")) }}
{{- fail "antiAffinity must be preferred or required" }}
{{- end }}
{{- with .Values.archive }}
{{- if and .url (or .existingClaim (not (regexMatch "^(s3|gs|az)://[^/]" .url)) (not (or .credentialsSecret $.Values.serviceAccountName))) }}
{{- fail "archive.url must be a bucket under s3://, gs:// or az://, with archive.credentialsSecret or serviceAccountName, and without archive.existingClaim" }}
{{- end }}
{{- end }}
{{- end }}
