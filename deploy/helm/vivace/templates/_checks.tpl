{{/* Fails the render for values that Kubernetes would accept, but that lose spans, authentication or pinning. */}}
{{- define "vivace.check" -}}
{{- include "vivace.check.installed" . }}
{{- range .workloads }}
  {{- if and .zone (gt (len .name) 52) }}
    {{- fail (printf "the StatefulSet %s has a name of more than 52 characters, so Kubernetes could not create its pods. Shorten the zone's name, or set fullnameOverride" .name) }}
  {{- end }}
{{- end }}
{{- range $c := .components }}
  {{- if $.root.Values.pinning.enabled }}{{ include "vivace.check.pinning" (list $c $) }}{{ end }}
  {{- with $scaling := $c.values.autoscaling }}
    {{- if and $scaling.enabled (eq $c.kind "Deployment") }}
      {{- if gt (int ($scaling.minReplicas | default $c.values.replicas)) (int $scaling.maxReplicas) }}
        {{- fail (printf "%s.autoscaling.maxReplicas must be set, and at least minReplicas (by default %s.replicas)" $c.key $c.key) }}
      {{- end }}
      {{- if not (or ($c.values.resources.requests).cpu ($c.values.resources.limits).cpu $scaling.targetMemoryUtilizationPercentage) }}
        {{- fail (printf "%s.autoscaling needs %s.resources.requests.cpu: utilization is a share of the request" $c.key $c.key) }}
      {{- end }}
    {{- else if $scaling.enabled }}
      {{- fail (printf "%s.autoscaling is not supported: only stateless components can be autoscaled" $c.key) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Fails the render with all that is wrong with the values themselves. */}}
{{- define "vivace.check.values" -}}
{{- $v := .root.Values }}
{{- include "vivace.check.config" . }}
{{- if not $v.useExternalConfig }}
  {{- if .kafka }}{{ include "vivace.check.shared" . }}{{ end }}
  {{- if .scalable }}{{ include "vivace.check.scalable" . }}{{ end }}
  {{- if .distributed }}{{ include "vivace.check.cluster" . }}{{ end }}
{{- end }}
{{- include "vivace.check.gateway" . }}
{{- with .problems }}
  {{- $lines := list "" }}
  {{- range uniq . }}{{ $lines = append $lines (print "  - " .) }}{{ end }}
  {{- if and (eq $v.mode "monolithic") (or $v.ingester (($v.ingest).kafka).address $v.minio) }}
    {{- $lines = append $lines "If these values are for the chart tempo-distributed, also set `mode: distributed`, or `mode: scalable-single-binary` for three pods." }}
  {{- end }}
  {{- with include "vivace.ignored" $ | fromYamlArray }}
    {{- $lines = append $lines "These have no effect, and do not fail the render:" }}
    {{- range . }}{{ $lines = append $lines (print "  - " .) }}{{ end }}
  {{- end }}
  {{- fail (print "change these values:" (join "\n" $lines)) }}
{{- end }}
{{- end }}

{{- define "vivace.removeConfig" -}}
If config comes from Tempo's chart, remove it: this chart generates the file. Put your own changes in tempo.structuredConfig
{{- end }}

{{/* Names a missing value that `config` reads unconditionally. Helm's own error would quote the whole template. */}}
{{- define "vivace.check.template" -}}
{{- $depth := 0 }}
{{- $missing := "" }}
{{- range $action := regexFindAll `(?s)\{\{(-? ?/\*.*?\*/)?.*?\}\}` .root.Values.config -1 }}
  {{- if and (eq $depth 0) (regexMatch `^\{\{-?\s*((if|with|range|toYaml) +)?\.Values\.` $action) }}
    {{- $path := regexFind `\.Values(\.\w+)+` $action | trimPrefix ".Values." }}
    {{- $parent := $.root.Values }}
    {{- range splitList "." $path | initial }}
      {{- $parent = index $parent . }}
      {{- if not (kindIs "map" $parent) }}
        {{- $missing = $missing | default $path }}
        {{- break }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if regexMatch `^\{\{-?\s*(if|with|range|define|block)\b` $action }}{{ $depth = add1 $depth }}{{ end }}
  {{- if regexMatch `^\{\{-?\s*end\b` $action }}{{ $depth = sub $depth 1 }}{{ end }}
{{- end }}
{{- /* That of tempo-distributed cannot render here. That of the chart `tempo` can, and then gets a warning. */}}
{{- $v := .root.Values }}
{{- $reason := "" }}
{{- if $missing }}
  {{- $reason = printf "config reads the value %s, which does not exist" $missing }}
{{- else if or (and $v.enterprise (contains ".Values.enterprise." $v.config)) (and .problems (include "vivace.isTemposConfig" .)) }}
  {{- $reason = "config needs the defaults of Tempo's chart" }}
{{- end }}
{{- with $reason }}
  {{- include "vivace.refuse" (list $ (printf "%s. %s" . (include "vivace.removeConfig" $))) }}
  {{- /* The other values are checked as they would be without it. */}}
  {{- $_ := set $v "config" "" }}
{{- end }}
{{- end }}

{{- define "vivace.isTemposConfig" -}}
{{ regexFind `\.Values\.(tempo\.)?reportingEnabled` (.root.Values.config | default "") }}
{{- end }}

{{/* Parts of Tempo's charts that must not vanish unnoticed. */}}
{{- define "vivace.check.unsupported" -}}
{{- $v := .root.Values }}
{{- range $store := list "minio" "rustfs" }}
  {{- if (get $v $store | default dict).enabled }}
    {{- include "vivace.refuse" (list $ (printf "%s.enabled: this chart bundles no object store, and an upgrade would delete that one with its traces. Run it as a release of its own, and name it in storage.trace" $store)) }}
  {{- end }}
{{- end }}
{{- if ($v.gateway.basicAuth).enabled }}
  {{- include "vivace.refuse" (list $ "gateway.basicAuth is not supported, and ignoring it would open the gateway. Set gateway.auth.modes: [token]; clients send a token as their basic auth password") }}
{{- end }}
{{- if or ($v.tempoQuery).enabled ($v.queryFrontend.query).enabled }}
  {{- include "vivace.refuse" (list $ "tempo-query is not needed: the query port has Jaeger's query API and the explorer. Remove tempoQuery and queryFrontend.query") }}
{{- end }}
{{- if and (gt (int $v.replicas) 1) (not .scalable) }}
  {{- include "vivace.refuse" (list $ "replicas must be 1: single processes do not share their recent spans. For three on Kafka, set `mode: scalable-single-binary`") }}
{{- end }}
{{- range $c := .components }}
  {{- $repository := $c.values.image.repository }}
  {{- if regexMatch "(^|/)(grafana/tempo|nginx[a-z-]*)$" $repository }}
    {{- range $path, $image := dict "image" $v.image "tempo" $v.tempo "tempo.image" $v.tempo.image "defaults.image" ($v.defaults).image (print $c.key ".image") $c.own.image }}
      {{- if eq (($image).repository | default "") $repository }}
        {{- $probes := ternary " and the probes of `gateway`" "" (eq $path "gateway.image") }}
        {{- include "vivace.refuse" (list $ (printf "%s.repository: %s cannot run this chart's configuration. Drop it with `%s.tag`%s, and name the registry of your Vivace image in `image.registry`" $path $repository $path $probes)) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* What depends on the generated configuration. */}}
{{- define "vivace.check.config" -}}
{{- $v := .root.Values }}
{{- if not (or (.config.distributor).receivers $v.config) }}
  {{- include "vivace.refuse" (list $ "no receiver is enabled: set traces.otlp.grpc.enabled, or another one in traces") }}
{{- end }}
{{- if and .distributed $v.gateway.enabled (not (or (get .ports "grpc-otlp") (get .ports "http-otlp") $v.config)) }}
  {{- include "vivace.refuse" (list $ "the gateway forwards spans as OTLP: set traces.otlp.grpc.enabled or traces.otlp.http.enabled") }}
{{- end }}
{{- $trace := (.config.storage).trace | default dict }}
{{- range $backend, $keys := dict "s3" (list "bucket" "endpoint") "gcs" (list "bucket_name") "azure" (list "container_name") }}
  {{- range $key := $keys }}
    {{- if and (eq ($trace.backend | default "") $backend) (not (get (get $trace $backend | default dict) $key)) }}
      {{- include "vivace.refuse" (list $ (printf "storage.trace.%s.%s must be set" $backend $key)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Pods on Kafka share nothing else but the bucket. */}}
{{- define "vivace.check.shared" -}}
{{- $v := .root.Values }}
{{- $kafka := (.config.ingest).kafka | default dict }}
{{- if and $v.config (not $kafka.address) }}
  {{- include "vivace.refuse" (list $ (printf "config has no ingest.kafka.address, which %s mode needs. %s" $v.mode (include "vivace.removeConfig" .))) }}
{{- else if not $kafka.address }}
  {{- include "vivace.refuse" (list $ (printf "ingest.kafka.address must be set in %s mode: the chart does not bundle Kafka" $v.mode)) }}
{{- end }}
{{- if eq (((.config.storage).trace).backend | default "local") "local" }}
  {{- include "vivace.refuse" (list $ (printf "storage.trace.backend must be s3, gcs or azure in %s mode: pods do not share a disk" $v.mode)) }}
{{- end }}
{{- $user := (.config.overrides).user_configurable_overrides | default dict }}
{{- if and $user.enabled (eq (($user.client).backend | default "local") "local") }}
  {{- include "vivace.refuse" (list $ (printf "userConfigurableOverrides.client.backend must be s3, gcs or azure in %s mode: pods do not share a disk" $v.mode)) }}
{{- end }}
{{- end }}

{{- define "vivace.check.scalable" -}}
{{- $replicas := include "vivace.replicas" . | int }}
{{- $adaptive := .config.adaptive_traces | default dict }}
{{- if lt $replicas 3 }}
  {{- include "vivace.refuse" (list $ (printf "replicas is %d: this mode has at least 3 processes. Leave it unset" $replicas)) }}
{{- else if ne (int ($adaptive.replicas | default 3)) $replicas }}
  {{- include "vivace.refuse" (list $ "adaptive_traces.replicas differs from replicas: some partitions would have no sampler, or two. Set only replicas") }}
{{- else if gt $replicas (int ($adaptive.partitions | default 12)) }}
  {{- include "vivace.refuse" (list $ (printf "replicas is above adaptiveTraces.partitions (%d): each process samples at least one partition" (int ($adaptive.partitions | default 12)))) }}
{{- end }}
{{- if ne (int (((.config.ingest).kafka).auto_create_topic_default_partitions | default 1)) 1 }}
  {{- include "vivace.refuse" (list $ "ingest.kafka.auto_create_topic_default_partitions must be 1: each of the three processes has all recent spans. Leave it unset, and name a topic that has one partition or does not exist") }}
{{- end }}
{{- end }}

{{- define "vivace.check.cluster" -}}
{{- $v := .root.Values }}
{{- $kafka := (.config.ingest).kafka | default dict }}
{{- $partitions := int $v.liveStore.replicas }}
{{- if lt (int ($kafka.auto_create_topic_default_partitions | default 1000)) $partitions }}
  {{- include "vivace.refuse" (list $ (printf "ingest.kafka.auto_create_topic_default_partitions is below liveStore.replicas (%d): each live store needs a partition. Leave it unset, or lower liveStore.replicas" $partitions)) }}
{{- end }}
{{- range .components }}
  {{- if and (eq .key "blockBuilder") (not ($.config.block_builder).assigned_partitions) }}
    {{- $covered := mul .values.replicas (($.config.block_builder).partitions_per_instance | int) }}
    {{- if lt $covered $partitions }}
      {{- include "vivace.refuse" (list $ (printf "blockBuilder.replicas times partitions_per_instance covers %d of %d partitions: the spans of the others would never reach the bucket. Leave blockBuilder.replicas unset" $covered $partitions)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $v.liveStore.drainedPartitions }}
  {{- if lt (int .) $partitions }}
    {{- include "vivace.refuse" (list $ (printf "liveStore.drainedPartitions lists partition %d, which is in use with liveStore.replicas: %d. Remove it from the list" (int .) $partitions)) }}
  {{- end }}
{{- end }}
{{- range $name, $_ := (.config.distributor).receivers }}
  {{- if and (hasPrefix "kafka" $name) $v.samplerGateway.enabled (not $v.gateway.enabled) }}
    {{- include "vivace.refuse" (list $ "the Kafka receiver with samplers needs gateway.enabled: distributors would join its consumer group too, and store their share of the spans unsampled") }}
  {{- end }}
{{- end }}
{{- $adaptive := .config.adaptive_traces | default dict }}
{{- if ne $v.sampler.enabled $v.samplerGateway.enabled }}
  {{- include "vivace.refuse" (list $ "sampler.enabled and samplerGateway.enabled must be equal: sampler gateways write what samplers read") }}
{{- else if $v.sampler.enabled }}
  {{- if ne (int ($adaptive.replicas | default 1)) (int $v.sampler.replicas) }}
    {{- include "vivace.refuse" (list $ "adaptive_traces.replicas differs from sampler.replicas: some partitions would have no sampler, or two. Set only sampler.replicas") }}
  {{- end }}
  {{- if gt (int $v.sampler.replicas) (int ($adaptive.partitions | default 12)) }}
    {{- include "vivace.refuse" (list $ (printf "sampler.replicas is above adaptiveTraces.partitions (%d): a sampler needs a partition" (int ($adaptive.partitions | default 12)))) }}
  {{- end }}
{{- else if or $adaptive.policies $adaptive.tail_sampling }}
  {{- include "vivace.refuse" (list $ "sampling policies need sampler.enabled and samplerGateway.enabled: distributors do not sample") }}
{{- end }}
{{- end }}

{{- define "vivace.check.gateway" -}}
{{- $v := .root.Values }}
{{- $gateway := .config.gateway | default dict }}
{{- if and (not $v.gateway.enabled) (without $v.gateway.auth.modes "trust") }}
  {{- include "vivace.refuse" (list $ "gateway.auth.modes has no effect without gateway.enabled: nobody would be authenticated") }}
{{- end }}
{{- if and $v.gateway.enabled (not $gateway.enabled) }}
  {{- include "vivace.refuse" (list $ "gateway.enabled is true, but the configuration has no `gateway.enabled: true`. Use tempo.structuredConfig instead of config") }}
{{- end }}
{{- $anonymous := dict }}
{{- range $name, $key := dict "udp-jaeger" "thriftCompact" "udp-jaeger-bin" "thriftBinary" }}
  {{- if hasKey $.listeners $name }}{{ $_ := set $anonymous (printf "traces.jaeger.%s.receiverConfig" $key) (get $.listeners $name) }}{{ end }}
{{- end }}
{{- with ((.config.distributor).receivers).kafka }}{{ $_ := set $anonymous "traces.kafka" . }}{{ end }}
{{- range $path, $receiver := ternary $anonymous dict $v.gateway.enabled }}
  {{- if not $receiver.access_policy }}
    {{- include "vivace.refuse" (list $ (printf "%s.access_policy must be set with gateway.enabled: this receiver's input has no credentials, so name the access policy that it writes under" $path)) }}
  {{- else if and $.policiesInConfigMap (not (get $v.gateway.accessPolicies $receiver.access_policy)) }}
    {{- include "vivace.refuse" (list $ (printf "%s.access_policy is %q, which is not in gateway.accessPolicies" $path $receiver.access_policy)) }}
  {{- end }}
{{- end }}
{{- if .policiesInConfigMap }}
  {{- range $mode := list "trust" "anonymous" }}
    {{- $policy := (get $gateway $mode | default dict).policy | default "" }}
    {{- if and (has $mode $v.gateway.auth.modes) (not (get $v.gateway.accessPolicies $policy)) }}
      {{- include "vivace.refuse" (list $ (printf "gateway.%s.policy is %q, which is not in gateway.accessPolicies" $mode $policy)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Compares with what is installed. Under `helm template`, `lookup` finds nothing and these checks pass. */}}
{{- define "vivace.check.installed" -}}
{{- $v := .root.Values }}
{{- $namespace := .root.Release.Namespace }}
{{- $wanted := dict }}
{{- range .workloads }}{{ $_ := set $wanted .name . }}{{ end }}
{{- range $installed := (lookup "apps/v1" "StatefulSet" $namespace "").items }}
  {{- $name := $installed.metadata.name }}
  {{- $labels := $installed.metadata.labels | default dict }}
  {{- if and (eq (get $labels "app.kubernetes.io/instance") $.root.Release.Name) (hasPrefix "vivace-" (get $labels "helm.sh/chart")) }}
    {{- $component := get $labels "app.kubernetes.io/component" }}
    {{- $mode := get (dict "all" "monolithic" "scalable-single-binary" "scalable-single-binary") $component | default "distributed" }}
    {{- if and (eq $mode "scalable-single-binary") $.distributed }}
      {{- if ne (int $v.liveStore.replicas) 1 }}
        {{- fail "the release runs three processes, whose topic has one partition. Switch with `liveStore.replicas: 1`, and add partitions afterwards (docs/operate/kubernetes.md, \"Grow into a cluster\")" }}
      {{- else if not (and $v.sampler.enabled $v.gateway.enabled) }}
        {{- fail (printf "the release runs three processes. Switch with values-distributed.yaml: its samplers decide the spans that wait in Kafka, and its gateway keeps the Service %s" $.full) }}
      {{- end }}
    {{- else if ne $mode $v.mode }}
      {{- fail (printf "mode is %s, but the release runs in the other mode (StatefulSet %s), and its recent spans would be left behind. Pass the same values files, or uninstall first" $v.mode $name) }}
    {{- else if and (not $.distributed) (not (hasKey $wanted $name)) }}
      {{- fail (printf "the StatefulSet %s would be replaced by %s, which starts with an empty volume. Set fullnameOverride: %s, and add other Services with extraObjects" $name $.full $name) }}
    {{- end }}
    {{- if eq $component "live-store" }}
      {{- $drained := list }}
      {{- range $v.liveStore.drainedPartitions }}{{ $drained = append $drained (int .) }}{{ end }}
      {{- range $partition := untilStep (int $v.liveStore.replicas) (int $installed.spec.replicas) 1 }}
        {{- if not (has $partition $drained) }}
          {{- fail (printf "liveStore.replicas: %d removes partition %d, which would go on receiving spans that nothing stores. Drain it (docs/operate/kubernetes.md, \"Remove a partition\"), then list it in liveStore.drainedPartitions" (int $v.liveStore.replicas) $partition) }}
        {{- end }}
      {{- end }}
    {{- end }}
    {{- if and (eq $component "sampler") (not $v.sampler.enabled) }}
      {{- fail (printf "sampler.enabled: false would leave undecided spans in Kafka. Remove all sampling policies, wait until at_undecided_traces is 0, run `kubectl -n %s delete statefulset %s`, and upgrade again" $namespace $name) }}
    {{- end }}
    {{- with get $wanted $name }}
      {{- $size := "" }}
      {{- range $installed.spec.volumeClaimTemplates }}{{ $size = .spec.resources.requests.storage }}{{ end }}
      {{- $next := ternary (.values.persistence.size | default "10Gi") "" (.values.persistence.enabled | default false) }}
      {{- if ne (include "vivace.milli" $size) (include "vivace.milli" $next) }}
        {{- fail (printf "the volume of StatefulSet %s would change from %s to %s, which Kubernetes refuses. Resize the claims, run `kubectl -n %s delete statefulset %s --cascade=orphan`, and upgrade again" $name ($size | default "none") ($next | default "none") $namespace $name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* (list component state) */}}
{{- define "vivace.check.pinning" -}}
{{- $c := first . }}
{{- $s := last . }}
{{- $values := $c.values }}
{{- $containers := list (dict "path" (printf "%s.resources" $c.key) "resources" $values.resources) }}
{{- range concat ($values.initContainers | default list) ($values.extraContainers | default list) }}
  {{- $containers = append $containers (dict "path" (printf "resources of the container %q in %s" .name $c.name) "resources" (.resources | default dict)) }}
{{- end }}
{{- range $container := $containers }}
  {{- range $resource := list "cpu" "memory" }}
    {{- $limit := get ($container.resources.limits | default dict) $resource }}
    {{- $requests := $container.resources.requests | default dict }}
    {{- $request := ternary (get $requests $resource) $limit (hasKey $requests $resource) }}
    {{- if eq (include "vivace.milli" $limit) "0" }}
      {{- fail (printf "pinning: %s has no %s limit. Only a Guaranteed pod gets exclusive CPUs, and that needs limits in every container" $container.path $resource) }}
    {{- else if ne (include "vivace.milli" $request) (include "vivace.milli" $limit) }}
      {{- fail (printf "pinning: %s has the %s request %v and the limit %v. Only a Guaranteed pod gets exclusive CPUs, and that needs them equal" $container.path $resource $request $limit) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if ne $c.key "memcached" }}
  {{- $milli := include "vivace.milli" $values.resources.limits.cpu | int }}
  {{- if mod $milli 1000 }}
    {{- fail (printf "pinning: %s.resources has %v CPUs. The kubelet gives exclusive CPUs only for a whole number" $c.key $values.resources.limits.cpu) }}
  {{- end }}
  {{- $runtime := $s.config.runtime | default dict }}
  {{- $set := dict "shards" ($values.shards | default $s.config.shards) "runtime.pin" $runtime.pin "runtime.pin-threads" (toString $runtime.pin_threads) }}
  {{- range regexFindAll `(^| )--?(shards|runtime\.pin-threads|runtime\.pin)[= ]\w+` (join " " $values.extraArgs) -1 }}
    {{- $flag := regexSplit "[= ]" (trim . | trimAll "-") 2 }}
    {{- $_ := set $set (first $flag) (last $flag) }}
  {{- end }}
  {{- $pin := get $set "runtime.pin" | default "auto" }}
  {{- if or (eq $pin "never") (has (get $set "runtime.pin-threads" | lower) (list "false" "f" "0")) }}
    {{- fail (printf "pinning: runtime.pin is switched off for %s, so its shards would not be pinned" $c.name) }}
  {{- end }}
  {{- $cpus := div $milli 1000 }}
  {{- $shards := int $set.shards | default $cpus }}
  {{- if or (gt $shards $cpus) (and (lt $shards $cpus) (ne $pin "always")) }}
    {{- fail (printf "pinning: %s has %d shards on %d CPUs. Shards are pinned only if the numbers are equal, or if there are fewer shards and runtime.pin is always" $c.name $shards $cpus) }}
  {{- end }}
  {{- with $s.root.Values.pinning.seccompProfile }}
    {{- if eq (($values.containerSecurityContext.seccompProfile | default $values.podSecurityContext.seccompProfile).type | default "") "RuntimeDefault" }}
      {{- fail (printf "pinning: a security context of %s replaces pinning.seccompProfile with RuntimeDefault, which refuses io_uring. Remove it, or set pinning.seccompProfile to \"\"" $c.name) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
