{{- $s := dict "root" . }}
{{- include "vivace.prepare" $s }}
{{- $services := list }}
{{- $gateway := ternary "gateway" $s.target $s.distributed }}
{{- /* Ports that clients of Tempo have in their settings, beside those that the process listens on. */}}
{{- $known := dict "http-tempo" (list 3200 "http-metrics") "http-legacy" (list 3100 "http-metrics") "grpc-otlp-legacy" (list 55680 "grpc-otlp") }}

{{- range $c := $s.components }}
  {{- $service := dict "name" $c.name "component" $c.target "values" $c.values.service "ports" (omit $c.ports "gossip" "http-internal") }}
  {{- if $c.client }}
    {{- $_ := set $service "aliases" $known }}
    {{- if and (eq $c.target $gateway) $.Values.gateway.enabled }}
      {{- $own := dict "name" (printf "%s-gateway" $s.full) "values" (merge (deepCopy $.Values.gateway.service) $.Values.tempo.service)
            "aliases" (merge (dict "http" (list (int $.Values.gateway.service.port) "http-metrics")) $known) }}
      {{- $services = append $services (merge $own (pick $service "component" "ports")) }}
      {{- if $s.distributed }}{{ $service = merge (dict "name" $s.full) (omit $service "values") }}{{ end }}
    {{- else if and $s.distributed $s.enforce }}
      {{- /* The component would refuse its clients, so its name leads to the gateway. */}}
      {{- $_ = set $service "selects" "gateway" }}
    {{- end }}
    {{- if ne $c.target "gateway" }}
      {{- /* The gateway balances over the ready pods. The single process needs the name for its StatefulSet. */}}
      {{- $services = append $services (dict "name" (printf "%s-headless" $c.name) "component" $c.target "ports" $service.ports "headless" true) }}
    {{- end }}
  {{- else }}
    {{- $_ := set $service "headless" true }}
  {{- end }}
  {{- $services = append $services $service }}
  {{- /* The names that clients of a cluster have. */}}
  {{- range ternary (list "distributor" "query-frontend") list $s.scalable }}
    {{- $services = append $services (merge (dict "name" (printf "%s-%s" $s.full .)) (omit $service "values")) }}
  {{- end }}
{{- end }}

{{- if $s.distributed }}
  {{- /* Queriers must join a query frontend that starts, and stay with one that drains. */}}
  {{- $services = append $services (dict "name" (printf "%s-query-frontend-discovery" $s.full) "component" "query-frontend"
        "ports" (pick $s.ports "grpc") "headless" true "unready" true) }}
{{- end }}
{{- if $s.kafka }}
  {{- $services = append $services (dict "name" (printf "%s-gossip-ring" $s.full) "label" "vivace/gossip"
        "ports" (pick $s.ports "gossip") "headless" true "unready" true) }}
{{- end }}
{{- /* Each pod once, for Prometheus. */}}
{{- $services = append $services (dict "name" (printf "%s-metrics" $s.full) "label" "vivace/metrics"
      "ports" (pick $s.ports $s.scrape.port) "headless" true "unready" true) }}

{{- range $service := $services }}
{{- $values := $service.values | default $.Values.tempo.service }}
{{- $labels := deepCopy ($values.labels | default dict) }}
{{- with $service.label }}{{ $_ := set $labels . "true" }}{{ end }}
---
apiVersion: v1
kind: Service
{{ include "vivace.metadata" (dict "ctx" $ "name" $service.name "component" $service.component "labels" $labels "annotations" $values.annotations) }}
spec:
  {{- if $service.headless }}
  clusterIP: None
  {{- else }}
  {{- range $key := list "type" "clusterIP" "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges" "externalTrafficPolicy" "internalTrafficPolicy" "trafficDistribution" }}
  {{- with get $values $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- if $service.unready }}
  publishNotReadyAddresses: true
  {{- end }}
  {{- range $key := list "ipFamilies" "ipFamilyPolicy" }}
  {{- with get $values $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  selector:
    {{- include "vivace.selectorLabels" (dict "ctx" $ "component" ($service.selects | default $service.component)) | nindent 4 }}
    {{- with $service.label }}
    {{ . }}: "true"
    {{- end }}
  ports:
    {{- $taken := values $service.ports }}
    {{- range $name, $port := $service.ports }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}, protocol: {{ include "vivace.protocol" $name }}, appProtocol: {{ get $s.appProtocols $name }}}
    {{- end }}
    {{- range $name, $alias := $service.aliases }}
    {{- if and (hasKey $service.ports (last $alias)) (not (has (first $alias) $taken)) }}
    {{- $taken = append $taken (first $alias) }}
    - {name: {{ $name }}, port: {{ first $alias }}, targetPort: {{ last $alias }}, protocol: TCP, appProtocol: {{ get $s.appProtocols (last $alias) }}
      {{- if and (eq $name "http") $values.nodePort }}, nodePort: {{ int $values.nodePort }}{{ end }}}
    {{- end }}
    {{- end }}
{{- end }}
