{{- $s := dict "root" . }}
{{- include "vivace.prepare" $s }}
{{- range $c := $s.components }}
{{- if and $s.kafka $c.values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "vivace.metadata" (dict "ctx" $ "name" $c.name "component" $c.target) }}
spec:
  maxUnavailable: {{ toJson $c.values.maxUnavailable }}
  unhealthyPodEvictionPolicy: {{ $c.values.podDisruptionBudget.unhealthyPodEvictionPolicy | default "AlwaysAllow" }}
  {{- /* One budget covers all zones: two live stores with the same ordinal are all that a partition has. */}}
  selector:
    matchLabels:
      {{- include "vivace.selectorLabels" (dict "ctx" $ "component" $c.target) | nindent 6 }}
{{- end }}
{{- end }}
