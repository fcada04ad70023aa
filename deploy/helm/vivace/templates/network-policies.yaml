{{- if .Values.networkPolicy.enabled }}
{{- $s := dict "root" . }}
{{- include "vivace.prepare" $s }}
{{- $policy := .Values.networkPolicy }}
{{- $release := dict "podSelector" (dict "matchLabels" (include "vivace.selectorLabels" (dict "ctx" .) | fromYaml)) }}
{{- range $c := $s.components }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "vivace.metadata" (dict "ctx" $ "name" $c.name "component" $c.target) }}
spec:
  podSelector:
    matchLabels:
      {{- include "vivace.selectorLabels" (dict "ctx" $ "component" $c.target) | nindent 6 }}
  policyTypes: [Ingress{{ if $policy.extraEgress }}, Egress{{ end }}]
  ingress:
    - from: [{{ toJson $release }}]
    {{- if and $c.client (or (not $s.enforce) (has $c.target (list $s.target "gateway"))) }}
    - ports:
        {{- range $name, $port := omit $c.ports "gossip" "http-internal" }}
        - {port: {{ $port }}, protocol: {{ include "vivace.protocol" $name }}}
        {{- end }}
      {{- with $policy.clients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with get $c.ports $s.scrape.port }}
    {{- /* Without the gateway, metrics share the query port, which must not be opened to all past `clients`. */}}
    {{- if or $policy.monitoring (not $policy.clients) (ne $s.scrape.port "http-metrics") }}
    - ports:
        - {port: {{ . }}, protocol: TCP}
      {{- with $policy.monitoring }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- end }}
  {{- with $policy.extraEgress }}
  egress:
    - to: [{{ toJson $release }}]
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
