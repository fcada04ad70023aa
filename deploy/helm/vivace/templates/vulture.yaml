{{- if .Values.vulture.enabled }}
{{- $s := dict "root" . }}
{{- include "vivace.prepare" $s }}
{{- $vulture := .Values.vulture }}
{{- $name := printf "%s-vulture" $s.full }}
{{- $selector := include "vivace.selectorLabels" (dict "ctx" . "component" "vulture") | fromYaml }}
{{- /* It runs where and as the pods that serve queries do. */}}
{{- $like := dict }}
{{- range $s.components }}{{ if has .target (list $s.target "query-frontend") }}{{ $like = . }}{{ end }}{{ end }}
{{- $otlp := ternary "grpc-otlp" "http-otlp" (hasKey $s.ports "grpc-otlp") }}
{{- if not (hasKey $s.ports $otlp) }}{{ fail "vulture.enabled needs traces.otlp.grpc.enabled or traces.otlp.http.enabled" }}{{ end }}
{{- if and .Values.gateway.enabled (not (or $vulture.token.existingSecret (without .Values.gateway.auth.modes "token" "oidc"))) }}
  {{- fail "vulture.token.existingSecret must be set: the gateway would refuse the vulture's requests" }}
{{- end }}
{{- $args := list "vulture" "--prometheus-listen-address=:8080"
      (printf "--server=%s://%s:%d%s%s" $s.main.scheme $s.reads (get $s.ports "http-metrics") $s.main.prefix ($s.config.http_api_prefix | default ""))
      (printf "--push-url=%s://%s:%d" (ternary "https" "http" (has (get $s.appProtocols $otlp) (list "https" "tls"))) $s.writes (get $s.ports $otlp))
      (printf "--protocol=%s" (trimSuffix "-otlp" $otlp)) }}
{{- with (($s.config.backend_worker).compaction).block_retention }}{{ $args = append $args (printf "--retention=%s" .) }}{{ end }}
{{- if $s.config.multitenancy_enabled }}{{ $args = append $args (printf "--tenant=%s" $vulture.tenant) }}{{ end }}
{{- $env := $vulture.extraEnv | default list }}
{{- with $vulture.token.existingSecret }}
  {{- $env = prepend $env (dict "name" "VIVACE_TOKEN" "valueFrom" (dict "secretKeyRef" (dict "name" . "key" $vulture.token.key))) }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
{{ include "vivace.metadata" (dict "ctx" . "name" $name "component" "vulture") }}
spec:
  replicas: 1
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (deepCopy $selector) (.Values.global.podLabels | default dict) (.Values.global.commonLabels | default dict) | include "vivace.strings" | nindent 8 }}
      {{- with $vulture.podAnnotations }}
      annotations:
        {{- include "vivace.strings" . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "vivace.podIdentity" (list $like $s) | nindent 6 }}
      containers:
        - name: vulture
          image: {{ include "vivace.image" $like.values.image | quote }}
          imagePullPolicy: {{ $like.values.image.pullPolicy }}
          args:
            {{- concat $args ($vulture.extraArgs | default list) | toYaml | nindent 12 }}
          {{- range $key, $list := dict "env" $env "volumeMounts" $vulture.extraVolumeMounts }}
          {{- with $list }}
          {{- dict $key . | toYaml | nindent 10 }}
          {{- end }}
          {{- end }}
          ports:
            - {name: http-metrics, containerPort: 8080, protocol: TCP}
          readinessProbe:
            httpGet: {path: /metrics, port: http-metrics}
          resources:
            {{- toYaml $vulture.resources | nindent 12 }}
          securityContext:
            {{- toYaml $like.values.containerSecurityContext | nindent 12 }}
      {{- with $vulture.extraVolumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
---
apiVersion: v1
kind: Service
{{ include "vivace.metadata" (dict "ctx" . "name" $name "component" "vulture") }}
spec:
  clusterIP: None
  selector:
    {{- toYaml $selector | nindent 4 }}
  ports:
    - {name: http-vulture, port: 8080, targetPort: http-metrics, protocol: TCP, appProtocol: http}
{{- end }}
