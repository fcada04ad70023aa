{{- if and (ne .Values.mode "monolithic") .Values.gateway.enabled (not .Values.gateway.clusterKey.existingSecret) }}
{{- $name := printf "%s-cluster-key" (include "vivace.fullname" .) }}
{{- $installed := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
{{ include "vivace.metadata" (dict "ctx" . "name" $name) }}
# Each `helm template` has another key. The API server must refuse it: pods would get it at different times, and reject each other.
immutable: true
data:
  cluster.key: {{ get $installed "cluster.key" | default (randBytes 32 | b64enc) | quote }}
{{- end }}
