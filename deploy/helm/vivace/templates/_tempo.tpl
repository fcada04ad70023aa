{{/* (list state text): a reason to fail the render. All of them are reported together. */}}
{{- define "vivace.refuse" -}}
{{- $_ := set (first .) "problems" (append (first .).problems (last .)) }}
{{- end }}

{{/* (list state path reason): a value that has no effect. */}}
{{- define "vivace.ignore" -}}
{{- $ignored := (first .).root.Values._ignored }}
{{- $_ := set $ignored (last .) (append (get $ignored (last .) | default list) (index . 1) | uniq) }}
{{- end }}

{{/* The same as a YAML list of sentences. */}}
{{- define "vivace.ignored" -}}
{{- $sentences := list }}
{{- range $reason, $paths := .root.Values._ignored }}
  {{- $sentences = append $sentences (printf "`%s` can be dropped: %s." (join "`, `" $paths) $reason) }}
{{- end }}
{{- toYaml $sentences }}
{{- end }}

{{/* (list path value): the value in nested maps, as JSON. */}}
{{- define "vivace.nest" -}}
{{- $value := last . }}
{{- range splitList "." (first .) | reverse }}{{ $value = dict . $value }}{{ end }}
{{- toJson $value }}
{{- end }}

{{/* Prints something unless the value is empty or switched off. */}}
{{- define "vivace.isSet" -}}
{{- if not (kindIs "map" .) }}{{ if . }}true{{ end }}
{{- else if or .enabled (not (hasKey . "enabled")) }}{{ range . }}{{ include "vivace.isSet" . }}{{ end }}
{{- end }}
{{- end }}

{{/*
Turns values for Tempo's charts into those of this chart, in place. Helm's schema validation would stop at unknown keys without
advice, so values.schema.json marks objects as `closed` instead of refusing additional properties, and they are checked here.
*/}}
{{- define "vivace.migrate" -}}
{{- $v := .root.Values }}
{{- $_ := set $v "_ignored" dict }}
{{- $_ = set . "schema" (.root.Files.Get "files/schema.json" | fromJson) }}
{{- $_ = set . "rules" (.root.Files.Get "files/tempo-values.yaml" | fromYamlArray) }}
{{- $_ = set . "moved" dict }}
{{- range $key := list "distributor" "liveStore" "blockBuilder" "queryFrontend" "querier" "backendScheduler" "backendWorker" }}
  {{- if eq (toString (get $v $key | default dict).enabled) "false" }}
    {{- include "vivace.ignore" (list $ (printf "%s.enabled" $key) "Vivace needs that component") }}
    {{- $_ = unset (get $v $key) "enabled" }}
  {{- end }}
{{- end }}
{{- include "vivace.migrate.keys" (dict "state" . "values" $v "schema" .schema "prefix" "") }}
{{- include "vivace.merge" (list $v .moved) }}
{{- end }}

{{/* Takes `state`, a map of `values` with its `schema` and the `prefix` of its paths, and `off` below a section that is switched off. */}}
{{- define "vivace.migrate.keys" -}}
{{- $s := .state }}
{{- $known := .schema.properties | default dict }}
{{- if .schema.allOf }}{{ $known = merge dict $known $s.schema.definitions.component.properties }}{{ end }}
{{- $off := or .off (and (hasKey .values "enabled") (not .values.enabled) .prefix) }}
{{- range $key, $value := omit .values "_ignored" }}
  {{- $path := print $.prefix $key }}
  {{- if hasKey $known $key }}
    {{- if and (kindIs "map" $value) $value }}
      {{- $schema := get $known $key }}
      {{- with get $schema "$ref" }}{{ $schema = get $s.schema.definitions (base .) }}{{ end }}
      {{- if $schema.closed }}{{ include "vivace.migrate.keys" (dict "state" $s "values" $value "schema" $schema "prefix" (print $path ".") "off" $off) }}{{ end }}
    {{- end }}
  {{- else }}
    {{- $rule := dict }}
    {{- range $s.rules }}{{ if regexMatch (printf "^(?:%s)$" .key) $path }}{{ $rule = . }}{{ break }}{{ end }}{{ end }}
    {{- $isStock := ternary (or (kindIs "invalid" $value) (deepEqual $value $rule.stock)) (not (include "vivace.isSet" $value)) (hasKey $rule "stock") }}
    {{- if not $rule }}
      {{- include "vivace.refuse" (list $s (printf "%s: %s" $path (include "vivace.migrate.guess" (list $s $.prefix $key $known)))) }}
    {{- else if or $isStock $off }}
    {{- else if $rule.to }}
      {{- include "vivace.merge" (list $s.moved (include "vivace.nest" (list (regexReplaceAll (printf "^(?:%s)$" $rule.key) $path $rule.to) $value) | fromJson)) }}
    {{- else if $rule.ignored }}
      {{- include "vivace.ignore" (list $s $path $rule.ignored) }}
    {{- else }}
      {{- include "vivace.refuse" (list $s (printf "%s: %s" $path $rule.refused)) }}
    {{- end }}
    {{- /* A `config` template may read it. */}}
    {{- if not $s.root.Values.config }}{{ $_ := unset $.values $key }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* (list state prefix key siblings): advice on a key that no rule knows. Tempo's charts ignore misplaced keys, so many files have some. */}}
{{- define "vivace.migrate.guess" -}}
{{- $top := (first .).schema.properties }}
{{- $prefix := index . 1 }}
{{- $key := index . 2 }}
{{- $places := dict "" $top "tempo." $top.tempo.properties "traces." $top.traces.properties "persistence." (first .).schema.definitions.persistence.properties }}
{{- $guesses := list }}
{{- $places = ternary dict $places (has $key (list "enabled" "mode" "config")) }}
{{- if regexMatch `^(metrics_generator|query_frontend|live_store|block_builder|backend_(scheduler|worker)|adaptive_traces|\w+_enabled)$` $key }}
  {{- $guesses = list (print "tempo.structuredConfig." $key) }}
  {{- $component := camelcase $key | untitle }}
  {{- if hasKey (last .) $component }}{{ $guesses = append $guesses (print $prefix $component) }}{{ end }}
{{- else if and (eq $key "replicaCount") (hasKey (last .) "replicas") }}
  {{- $guesses = list (print $prefix "replicas") }}
{{- else if hasPrefix "traces." $prefix }}
  {{- if hasKey (last .) "receiverConfig" }}{{ $guesses = list (print $prefix "receiverConfig." $key) }}{{ end }}
  {{- if hasKey $top.traces.properties $key }}{{ $guesses = list (print "traces." $key) }}{{ end }}
{{- else if has $prefix (list "" "tempo.") }}
  {{- range $place, $known := $places }}
    {{- if hasKey $known $key }}{{ $guesses = append $guesses (print $place $key) }}{{ end }}
  {{- end }}
{{- else if and (hasKey (last .) "config") (regexMatch "_|^(registry|processor|search)$" $key) }}
  {{- $guesses = list (print $prefix "config." $key) }}
{{- end }}
{{- if not $guesses }}
  {{- range $name, $_ := last . }}
    {{- if and (eq (lower $name | trunc 6) (lower $key | trunc 6)) (le (len $key) (add (len $name) 2)) }}{{ $guesses = append $guesses (print $prefix $name) }}{{ end }}
  {{- end }}
{{- end -}}
this chart has no such value. Drop it{{ with $guesses }}, or did you mean `{{ join "` or `" . }}`?{{ end }}
{{- end }}

{{/* In the charts for Tempo 2, the limits of all tenants were `global_overrides`, and `overrides` had the tenants. */}}
{{- define "vivace.migrate.overrides" -}}
{{- $v := .root.Values }}
{{- $isLegacy := regexMatch `enable_legacy_overrides":true|enable-legacy-overrides` (toJson $v) }}
{{- $own := list "defaults" "per_tenant_override_config" "per_tenant_override_period" "per_tenant_inherit_defaults" "user_configurable_overrides" "enable_legacy_overrides" }}
{{- range $parent := list $v $v.tempo }}
  {{- $overrides := $parent.overrides | default dict }}
  {{- $tenants := $parent.per_tenant_overrides | default dict }}
  {{- if kindIs "string" $overrides }}
    {{- $file := include "vivace.tpl" (list $overrides $.root) | fromYaml }}
    {{- with $file.Error }}{{ include "vivace.refuse" (list $ (printf "overrides is not valid YAML: %s" .)) }}{{ end }}
    {{- include "vivace.merge" (list $tenants $file.overrides) }}
    {{- $overrides = dict }}
  {{- end }}
  {{- $global := deepCopy ($parent.global_overrides | default dict) }}
  {{- /* The chart mounts the tenants at both of the paths that Tempo's charts use. */}}
  {{- if regexMatch "^/(conf|runtime-config)/overrides.yaml$" (toString $global.per_tenant_override_config) }}{{ $_ := unset $global "per_tenant_override_config" }}{{ end }}
  {{- $limits := dict }}
  {{- range $source := list $global (ternary dict $overrides $isLegacy) }}
    {{- range $key, $value := $source }}
      {{- /* Without `global_overrides`, any other key is more likely a mistake than a tenant, and the binary names it. */}}
      {{- if ternary (not (has $key $own)) (regexMatch "^(max|ingestion|metrics_generator|block|compaction)_" $key) (hasKey $parent "global_overrides") }}
        {{- $isLimit := or (not (kindIs "map" $value)) (regexMatch "^(metrics_generator.*|ingestion|read|compaction|global|storage|cost_attribution|adaptive_traces)$" $key) }}
        {{- include "vivace.merge" (list (ternary $limits $tenants $isLimit) (dict $key $value)) }}
        {{- $_ := unset $source $key }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if $limits }}{{ include "vivace.merge" (list $global (dict "defaults" $limits)) }}{{ end }}
  {{- range compact (list $global.defaults $overrides.defaults) }}{{ include "vivace.migrate.limits" (list $ .) }}{{ end }}
  {{- range ternary dict $tenants $isLegacy }}{{ if kindIs "map" . }}{{ include "vivace.migrate.limits" (list $ .) }}{{ end }}{{ end }}
  {{- include "vivace.merge" (list $global $overrides) }}
  {{- $_ := set $parent "overrides" $global }}
  {{- $_ = set $parent "per_tenant_overrides" $tenants }}
{{- end }}
{{- end }}

{{/* (list state limits): gives limits with Tempo's old, flat names their scoped ones, and removes what Tempo 3 no longer has. */}}
{{- define "vivace.migrate.limits" -}}
{{- $limits := last . }}
{{- range $key, $value := $limits }}
  {{- $path := $key }}
  {{- range list
        (list `^metrics_generator_processor_(service_graphs|span_metrics|host_info|local_blocks)_` "metrics_generator.processor.${1}.")
        (list `^metrics_generator_forwarder_` "metrics_generator.forwarder.")
        (list `^(ingestion|metrics_generator)_` "${1}.")
        (list `^max_(global_)?traces_per_user$` "ingestion.${0}")
        (list `^(max_\w+_tag(_values)?_query|max_(search|metrics)_duration|unsafe_query_hints)$` "read.${0}")
        (list `^max_bytes_per_trace$` "global.${0}")
        (list `^(block_retention|compaction_(window|disabled))$` "compaction.${0}")
        (list `^parquet_dedicated_columns$` "storage.${0}") }}
    {{- $path = regexReplaceAll (first .) $path (last .) }}
  {{- end }}
  {{- if ne $path $key }}
    {{- include "vivace.merge" (list $limits (include "vivace.nest" (list $path $value) | fromJson)) }}
    {{- $_ := unset $limits $key }}
  {{- end }}
{{- end }}
{{- $_ := unset $limits "max_search_bytes_per_trace" }}
{{- with $generator := $limits.metrics_generator }}
  {{- with .processor }}{{ $_ = unset . "local_blocks" }}{{ end }}
  {{- with .processors }}{{ $_ = set $generator "processors" (without . "local-blocks") }}{{ end }}
{{- end }}
{{- end }}

{{/* (list config state): keys in the components' `config` that Tempo's charts rename, or that would keep the pods from starting. */}}
{{- define "vivace.migrate.config" -}}
{{- $config := first . }}
{{- $s := last . }}
{{- range $from, $to := dict
      "distributor.cost_attribution" "distributor.usage.cost_attribution"
      "distributor.log_received_traces" "distributor.log_received_spans.enabled"
      "metrics_generator.storage_remote_write" "metrics_generator.storage.remote_write"
      "backend_worker.backend_scheduler_client" "backend_scheduler_client" }}
  {{- $steps := splitList "." $from }}
  {{- $block := get $config (first $steps) | default dict }}
  {{- with get $block (last $steps) }}{{ include "vivace.merge" (list $config (include "vivace.nest" (list $to .) | fromJson)) }}{{ end }}
  {{- $_ := unset $block (last $steps) }}
{{- end }}
{{- range $path, $keys := dict
      "distributor" "extend_writes|search_tags_deny_list"
      "metrics_generator" "traces_storage"
      "metrics_generator.processor" "local_blocks"
      "querier.search" `prefer_self|external_\w+|google_cloud_run`
      "query_frontend" "tolerate_failed_blocks"
      "query_frontend.trace_by_id" `hedge_requests_\w+` }}
  {{- $block := $config }}
  {{- range splitList "." $path }}{{ $block = get $block . | default dict }}{{ end }}
  {{- range $key, $_ := $block }}
    {{- if regexMatch (printf "^(%s)$" $keys) $key }}{{ $_ = unset $block $key }}{{ end }}
  {{- end }}
{{- end }}
{{- range ($config.cache).caches }}
  {{- if (.memcached).host }}{{ $_ := set .memcached "host" (include "vivace.tpl" (list .memcached.host $s.root)) }}{{ end }}
{{- end }}
{{- end }}
