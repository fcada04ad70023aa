tail_sampling:
  decision_wait: 20s
  num_traces: 60_000
  policies:
    - {name: floor, type: probabilistic, probabilistic: {sampling_percentage: .5}}
    - {name: failed, type: status_code, status_code: {status_codes: [ERROR]}}
    - {name: large, type: span_count, span_count: {min_spans: 400}}
    - {name: debug, type: boolean_attribute, boolean_attribute: {key: shop.debug, value: true}}
    - {name: payments, type: string_attribute, string_attribute: {key: service.name, values: [refunds, till]}}
    - name: baskets
      type: and
      and:
        and_sub_policy:
          - {type: probabilistic, probabilistic: {sampling_percentage: 25}}
          - {type: string_attribute, string_attribute: {key: service.name, values: [basket]}}
    - name: staging
      type: and
      and:
        and_sub_policy:
          - {type: probabilistic, probabilistic: {sampling_percentage: 50}}
          - {type: string_attribute, string_attribute: {key: deployment.environment.name, values: [production], invert_match: true}}
    - name: searches
      type: and
      and:
        and_sub_policy:
          - {type: latency, latency: {threshold_ms: 800, upper_threshold_ms: 60_000}}
          - {type: string_attribute, string_attribute: {key: http.route, values: [/search]}}
