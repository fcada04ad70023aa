tail_sampling:
  decision_wait: 10s
  num_traces: 90000
  expected_new_traces_per_sec: 500
  decision_cache: {sampled_cache_size: 100_000, non_sampled_cache_size: 100_000}
  policies:
    - {name: floor, type: probabilistic, probabilistic: {sampling_percentage: 5}}
    - {name: slow, type: latency, latency: {threshold_ms: 1500}}
    - {name: failed, type: status_code, status_code: {status_codes: [ERROR]}}
    - {name: 5xx, type: numeric_attribute, numeric_attribute: {key: http.response.status_code, min_value: 500}}
    - name: no-probes
      type: drop
      drop:
        drop_sub_policy:
          - name: paths
            type: string_attribute
            string_attribute: {key: url.path, enabled_regex_matching: yes, values: [/internal/ping, '^/(live|ready)z$']}
