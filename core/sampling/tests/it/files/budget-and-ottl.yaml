tail_sampling:
  policies:
    - name: budget
      type: composite
      composite:
        max_total_spans_per_second: 2000
        composite_sub_policy:
          - {name: failed, type: status_code, status_code: {status_codes: [ERROR]}}
          - {name: slow, type: latency, latency: {threshold_ms: 2500}}
          - {name: others, type: always_sample}
        rate_allocation: [{policy: failed, percent: 55}, {policy: slow, percent: 30}, {policy: others, percent: 15}]
    - name: mail
      type: and
      and:
        and_sub_policy:
          - {name: few, type: rate_limiting, rate_limiting: {spans_per_second: 40}}
          - {name: mailer, type: string_attribute, string_attribute: {key: service.name, values: [mailer]}}
    - name: notable
      type: ottl_condition
      ottl_condition:
        span:
          - attributes["support.ticket"] != nil
          - IsMatch(attributes["http.response.status_code"], "^4[02]9$")
          - end_time - start_time > Duration("3s") and kind == SPAN_KIND_CLIENT
          - resource.attributes["service.name"] == "till" and span.attributes["order.total"] > 1000
        spanevent:
          - IsMatch(attributes["exception.type"], "Deadlock") and name == "exception"
    - name: no-polls
      type: drop
      drop:
        drop_sub_policy:
          - {type: not, not: {not_sub_policy: {type: status_code, status_code: {status_codes: [ERROR]}}}}
          - {type: ottl_condition, ottl_condition: {span: ['IsMatch(span.name, "^poll ") and IsRootSpan()']}}
