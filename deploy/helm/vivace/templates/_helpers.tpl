{{- define "vivace.name" -}}
{{ .Values.nameOverride | default .Chart.Name }}
{{- end }}

{{/* At most 34 characters: with the longest suffix, a StatefulSet's name must leave room for its revision hash. */}}
{{- define "vivace.fullname" -}}
{{- $name := include "vivace.name" . }}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) }}
{{- $full = .Values.fullnameOverride | default $full | replace "." "-" }}
{{- if gt (len $full) 34 }}
{{- $full = printf "%s-%s" (trunc 27 $full | trimSuffix "-") (sha256sum $full | trunc 6) }}
{{- end }}
{{- $full }}
{{- end }}

{{/* These two take `ctx` and an optional `component`. Selectors are immutable: never add to them. */}}
{{- define "vivace.resourceName" -}}
{{ include "vivace.fullname" .ctx }}{{ with .component }}-{{ . }}{{ end }}
{{- end }}

{{- define "vivace.selectorLabels" -}}
app.kubernetes.io/name: {{ include "vivace.name" .ctx | quote }}
app.kubernetes.io/instance: {{ .ctx.Release.Name | quote }}
{{- with .component }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{/* The metadata of an object. Takes `ctx`, `name`, and optionally `component`, `labels` and `annotations`. */}}
{{- define "vivace.metadata" -}}
{{- $chart := .ctx.Chart }}
{{- $own := dict "app.kubernetes.io/managed-by" .ctx.Release.Service
      "app.kubernetes.io/version" ($chart.AppVersion | replace "+" "_")
      "helm.sh/chart" (printf "%s-%s" $chart.Name $chart.Version | replace "+" "_") -}}
metadata:
  name: {{ .name | quote }}
  namespace: {{ .ctx.Release.Namespace | quote }}
  labels:
    {{- merge (include "vivace.selectorLabels" . | fromYaml) $own (.labels | default dict) (.ctx.Values.global.commonLabels | default dict) | include "vivace.strings" | nindent 4 }}
  {{- with .annotations }}
  annotations:
    {{- include "vivace.strings" . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* A map whose values must be strings, although `--set` makes numbers and booleans of some. */}}
{{- define "vivace.strings" -}}
{{- $map := dict }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $map $key (include "vivace.text" $value) }}{{ end }}
{{- end }}
{{- toYaml $map }}
{{- end }}

{{- define "vivace.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* Merges the maps of a list into the first. Later ones win, also with false, 0 and []. Null changes nothing. */}}
{{- define "vivace.merge" -}}
{{- $into := first . }}
{{- range $layer := rest . }}
{{- range $key, $value := $layer }}
{{- if kindIs "map" $value }}
{{- if not (kindIs "map" (get $into $key)) }}{{ $_ := set $into $key dict }}{{ end }}
{{- include "vivace.merge" (list (get $into $key) $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{- $_ := set $into $key $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* (list text root): a template in a value. It may call the naming helpers by the names that they have in Tempo's charts. */}}
{{- define "vivace.tpl" -}}
{{- $text := first . | replace `"tempo.labels"` `"tempo.selectorLabels"` }}
{{- /* The chart `tempo` passes the root, and `tempo-distributed` a dict. */}}
{{- $text = regexReplaceAll `("tempo\.selectorLabels") +([.$])([ |)}])` $text `${1} (dict "ctx" ${2})${3}` -}}
{{ tpl (regexReplaceAll `"tempo\.(name|fullname|resourceName|selectorLabels)"` $text `"vivace.${1}"`) (last .) }}
{{- end }}

{{/* (list value root): YAML from an object, or from a template in a string. */}}
{{- define "vivace.yaml" -}}
{{ if kindIs "string" (first .) }}{{ include "vivace.tpl" . | trim }}{{ else }}{{ toYaml (first .) }}{{ end }}
{{- end }}

{{/* (list service root): the DNS name of a Service of this release. */}}
{{- define "vivace.host" -}}
{{- $root := last . -}}
{{ include "vivace.fullname" $root }}-{{ first . }}.{{ $root.Release.Namespace }}.svc{{ with $root.Values.global.clusterDomain }}.{{ . }}{{ end }}
{{- end }}

{{/* A Kubernetes quantity in thousandths, so that 2 equals 2000m and 1Gi equals 1024Mi. */}}
{{- define "vivace.milli" -}}
{{- $text := include "vivace.text" . }}
{{- $unit := regexFind "([kMGT]|[KMGT]i|m)$" $text }}
{{- $units := dict "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (trimSuffix $unit $text | float64) (get $units $unit | default 1) 1000 | printf "%.0f" }}
{{- end }}

{{- define "vivace.image" -}}
{{ with .registry }}{{ . }}/{{ end }}{{ .repository }}:{{ include "vivace.text" .tag }}{{ with .digest }}@{{ . }}{{ end }}
{{- end }}

{{- define "vivace.serviceAccountName" -}}
{{ .Values.serviceAccount.name | default (ternary (include "vivace.fullname" .) "default" .Values.serviceAccount.create) }}
{{- end }}

{{/*
Every template starts with this. It takes a dict with `root`, and adds:
  full, enforce                    the name of the release's objects, and whether components refuse unsigned requests
  distributed, scalable, kafka     the mode, and whether it is either of these two
  target, claim                    the target of a process that has all components, and the name of the volume claims
  config, configText, ports, ...   see vivace.configure
  components, workloads            see vivace.components
  writes, reads                    the Services to which clients send spans and queries
*/}}
{{- define "vivace.prepare" -}}
{{- $v := .root.Values }}
{{- $_ := set . "full" (include "vivace.fullname" .root) }}
{{- $_ = set . "distributed" (eq $v.mode "distributed") }}
{{- $_ = set . "scalable" (eq $v.mode "scalable-single-binary") }}
{{- $_ = set . "kafka" (or .distributed .scalable) }}
{{- $_ = set . "target" (ternary $v.mode "all" .scalable) }}
{{- $_ = set . "claim" (ternary "data" "storage" .kafka) }}
{{- $enforce := ternary $v.gateway.enforce (not (empty (without $v.gateway.auth.modes "trust"))) (kindIs "bool" $v.gateway.enforce) }}
{{- $_ = set . "enforce" (and $v.gateway.enabled $enforce) }}
{{- $_ = set . "problems" list }}
{{- /* Templates share the values, so only the first one migrates and checks them. */}}
{{- $isFirst := not (hasKey $v "_ignored") }}
{{- if $isFirst }}
  {{- include "vivace.migrate" . }}
  {{- /* Before `config` is rendered, which may fail at once. */}}
  {{- $_ = set . "config" dict }}{{ $_ = set . "ports" dict }}
  {{- include "vivace.components" . }}
  {{- include "vivace.check.unsupported" . }}
  {{- if $v.config }}{{ include "vivace.check.template" . }}{{ end }}
  {{- if not $v.config }}{{ include "vivace.migrate.overrides" . }}{{ end }}
{{- end }}
{{- include "vivace.configure" . }}
{{- include "vivace.components" . }}
{{- if $isFirst }}{{ include "vivace.check.values" . }}{{ end }}
{{- $isDirect := and .distributed (not $v.gateway.enabled) }}
{{- $_ = set . "writes" (ternary (printf "%s-%s" .full (ternary "sampler-gateway" "distributor" $v.samplerGateway.enabled)) .full $isDirect) }}
{{- $_ = set . "reads" (ternary (printf "%s-query-frontend" .full) .full $isDirect) }}
{{- end }}
