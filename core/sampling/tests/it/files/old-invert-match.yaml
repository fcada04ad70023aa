tail_sampling:
  decision_wait: 15s
  policies:
    - {name: failed, type: status_code, status_code: {status_codes: [ERROR]}}
    - {name: floor, type: probabilistic, probabilistic: {sampling_percentage: 10}}
    - name: no-scrapes
      type: string_attribute
      string_attribute: {key: http.target, values: ['\/actuator\/', '\/metrics'], enabled_regex_matching: true, invert_match: true}
