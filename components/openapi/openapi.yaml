# The HTTP API. README.md says how to change it. Quote a text that has a comma or a colon inside {…}.
openapi: 3.1.0
info:
  title: Vivace
  version: development
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: |
    The HTTP API of Vivace, a distributed tracing backend. Paths such as docs/reference/querying.md name pages of its manual.

    **Authentication** is off unless `gateway.enabled` is set. With it, each operation needs the scope that its security requirement names.
    With `multitenancy_enabled`, `X-Scope-OrgID` names the tenant, unless the credential does.

    **Routes that a process does not serve**, because of its target or its configuration, respond with 404 and plain text.

    **JSON of queries** leaves out zeros and empty strings, and has 64-bit integers as strings. Later releases may add members to any response.
    Queries other than Jaeger's also take POST, with their parameters in a form.

    **Not described** are gRPC, the Jaeger and Zipkin receivers, and the files of the explorer. A redaction is submitted over gRPC, by
    `vivace backend redact`; `/status/backendscheduler` has its progress.
servers:
  - url: /
tags:
  - {name: ingest, description: "OTLP/HTTP, on the receiver's port. See docs/get-started/sending-traces.md"}
  - {name: traces, description: "Lookups by ID, and the summary and pages of a large trace. See docs/concepts/large-traces.md"}
  - {name: search, description: "TraceQL searches, attribute names and values. See docs/reference/querying.md"}
  - {name: metrics, description: "TraceQL metrics. See docs/reference/traceql.md"}
  - {name: causes, description: "The likely causes of a slowdown. See docs/get-started/causes.md"}
  - {name: jaeger, description: "Jaeger's query API. See docs/reference/jaeger.md"}
  - {name: mcp, description: "Needs query_frontend.mcp_server.enabled. See docs/reference/mcp.md"}
  - {name: sampling, description: "Policies, decisions and anomalies. Bodies may also be YAML. See docs/reference/sampling-api.md"}
  - {name: overrides, description: "Needs overrides.user_configurable_overrides.enabled. See docs/reference/overrides-api.md"}
  - {name: gateway, description: "Needs gateway.enabled. See docs/operate/gateway.md"}
  - {name: status, description: "Probes, metrics and status pages. See docs/operate/monitoring.md"}
  - {name: rings, description: "Membership and scaling down. See docs/operate/ring.md"}

# What operations and schemas share. The server expands the aliases, and leaves this section out.
x-shared:
  security:
    - &identity [{bearer: []}, {basic: []}]
    - &tracesRead [{bearer: ["traces:read"]}, {basic: ["traces:read"]}, {}]
    - &tracesWrite [{bearer: ["traces:write"]}, {basic: ["traces:write"]}, {}]
    - &samplingRead [{bearer: ["adaptive-traces:read"]}, {basic: ["adaptive-traces:read"]}, {}]
    - &samplingAdmin [{bearer: ["adaptive-traces:admin"]}, {basic: ["adaptive-traces:admin"]}, {}]
    - &overridesRead [{bearer: ["overrides:read"]}, {basic: ["overrides:read"]}, {}]
    - &overridesWrite [{bearer: ["overrides:write"]}, {basic: ["overrides:write"]}, {}]
    - &operator [{bearer: [operator]}, {basic: [operator]}, {}]
    - &admin [{bearer: [admin]}, {basic: [admin]}]
  types:
    - &string {type: string}
    - &strings {type: array, items: *string}
    - &integer {type: integer, format: int64}
    - &integers {type: array, items: *integer}
    - &number {type: number, format: double}
    - &boolean {type: boolean}
    - &int64 {type: string, pattern: "^-?[0-9]+$"}
    - &double {type: [number, string], description: "NaN, Infinity and -Infinity are strings."}
    - &time {type: string, format: date-time}
    - &timeOrNull {type: [string, "null"], format: date-time}
    - &object {type: object, additionalProperties: true}
    - &attributes {type: array, items: {$ref: "#/components/schemas/KeyValue"}}
  content:
    - &plain {schema: *string}
    - &binary {schema: {type: string, format: binary}}
    - &llm {schema: *object}
    - &text {text/plain: *plain}
  headers:
    - &partial {X-Vivace-Partial: {description: What could not be read. The result lacks it., schema: *string}}
    - &etag {ETag: {description: "The version, for If-Match.", required: true, schema: *string}}
    - &written
      <<: *etag
      X-Vivace-Warnings: {description: The codes of the warnings., schema: *string}
  errors:
    - &gateErrors
      "400": {$ref: "#/components/responses/BadRequest"}
      "401": {$ref: "#/components/responses/Unauthenticated"}
      "403": {$ref: "#/components/responses/Forbidden"}
      "503": {$ref: "#/components/responses/Unavailable"}
    - &queryErrors
      <<: *gateErrors
      "422": {$ref: "#/components/responses/TooLarge"}
      "429": {$ref: "#/components/responses/Busy"}
      "500": {$ref: "#/components/responses/Failed"}
      "504": {$ref: "#/components/responses/Timeout"}
    - &jaegerErrors {default: {$ref: "#/components/responses/JaegerError"}}
    - &jaegerV3Errors {default: {$ref: "#/components/responses/JaegerV3Error"}}
    - &samplingErrors
      "400": {$ref: "#/components/responses/ApiBadRequest"}
      "401": {$ref: "#/components/responses/ApiUnauthenticated"}
      "403": {$ref: "#/components/responses/ApiForbidden"}
      "503": {$ref: "#/components/responses/ApiUnavailable"}
    - &samplingWriteErrors
      <<: *samplingErrors
      "409": {$ref: "#/components/responses/ApiConflict"}
      "412": {$ref: "#/components/responses/ApiOutdated"}
      "413": {$ref: "#/components/responses/ApiTooLarge"}
      "422": {$ref: "#/components/responses/ApiInvalid"}
      "507": {$ref: "#/components/responses/ApiFull"}
    - &adminErrors
      <<: *samplingErrors
      "429": {$ref: "#/components/responses/ApiBusy"}
    - &adminCreateErrors
      <<: *adminErrors
      "409": {$ref: "#/components/responses/ApiConflict"}
      "413": {$ref: "#/components/responses/ApiTooLarge"}
      "422": {$ref: "#/components/responses/ApiInvalid"}
    - &adminChangeErrors
      <<: *adminCreateErrors
      "404": {$ref: "#/components/responses/ApiNotFound"}
      "412": {$ref: "#/components/responses/ApiOutdated"}
      "428": {$ref: "#/components/responses/ApiNeedsIfMatch"}
    - &overridesErrors
      <<: *gateErrors
      "500": {description: The stored document is unusable. The text has the version with which to replace it., content: *text}
    - &overridesWriteErrors
      <<: *overridesErrors
      "412": {description: Another writer has changed the document., content: *text}
      "413": {description: The body exceeds 64 KiB., content: *text}
      "507": {description: The documents of all tenants are at their limit., content: *text}

paths:
  /v1/traces:
    servers: [{url: "http://localhost:4318", description: The OTLP/HTTP receiver. Its traces_url_path can change the path.}]
    post:
      operationId: exportTraces
      summary: Send spans
      description: The response comes when the spans are durable, and has the content type of the request.
      tags: [ingest]
      security: *tracesWrite
      parameters:
        - $ref: "#/components/parameters/tenant"
        - {name: Content-Encoding, in: header, schema: *string, description: "gzip, zstd, zlib, deflate, snappy, x-snappy-framed or lz4."}
        - {name: no-generate-metrics, in: header, schema: *string, description: Any value keeps the spans from the metrics generator.}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Trace"}}
          application/x-protobuf: *binary
      responses:
        "200":
          description: The spans are stored, except those that partialSuccess counts.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ExportResponse"}}
            application/x-protobuf: *binary
        "415": {description: The content type is neither of the two., content: *text}
        default:
          description: "400: the request is invalid or too large. 401, 403: its credential is refused. Retry after 429 and 503."
          headers: {Retry-After: {description: Seconds., schema: *string}}
          content:
            application/json: {schema: {$ref: "#/components/schemas/RpcStatus"}}
            application/x-protobuf: *binary

  /api/v2/traces/{traceID}:
    get:
      operationId: getTrace
      summary: Look up a trace
      tags: [traces]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/traceID"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/mode"
        - $ref: "#/components/parameters/external"
        - $ref: "#/components/parameters/blockStart"
        - $ref: "#/components/parameters/blockEnd"
        - $ref: "#/components/parameters/stats"
        - {name: q, in: query, schema: *string, description: One TraceQL spanset filter. Only the spans that match are returned.}
        - {name: match_depth, in: query, schema: {type: integer, minimum: -1}, description: "With q: the levels of descendants to keep, by default 0; -1 for all."}
        - {name: keep_hierarchy, in: query, schema: *boolean, description: "With q: keep the ancestors of matches."}
        - {name: ancestor_depth, in: query, schema: {type: integer, minimum: -1}, description: "With keep_hierarchy: the levels to keep, by default all (-1)."}
        - {name: span_pruning, in: query, schema: *boolean, description: Replace similar spans with a summary span. Needs query_frontend.trace_by_id.span_pruning_enabled.}
        - {name: span_pruning_min_spans, in: query, schema: {type: integer, minimum: 2}, description: "The fewest leaves that a summary span replaces, by default 5."}
        - {name: span_pruning_group_by, in: query, schema: *string, description: "Comma-separated attributes whose values split groups. * and ? are wildcards."}
        - {name: span_pruning_max_parent_depth, in: query, schema: {type: integer, minimum: -1}, description: "The levels above the leaves to summarize, by default 1; -1 for all."}
        - {name: maxBytes, in: query, schema: {type: integer, minimum: 4096}, description: "With Accept: application/vnd.grafana.llm, the most bytes of the response."}
      responses:
        "200":
          description: The trace. It is empty if it was not found.
          headers: *partial
          content: {application/json: {schema: {$ref: "#/components/schemas/TraceResponse"}}, application/protobuf: *binary, application/vnd.grafana.llm+json: *llm}
        <<: *queryErrors
  /api/traces/{traceID}:
    get:
      operationId: getTraceV1
      summary: Look up a trace, with 404 if there is none
      tags: [traces]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/traceID"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/mode"
        - $ref: "#/components/parameters/external"
        - $ref: "#/components/parameters/blockStart"
        - $ref: "#/components/parameters/blockEnd"
      responses:
        "200": {description: The trace., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/TraceV1"}}, application/protobuf: *binary}}
        "404": {description: There is no such trace.}
        <<: *queryErrors
  /api/v2/traces/{traceID}/summary:
    get:
      operationId: getTraceSummary
      summary: Summarize a trace of any size
      tags: [traces]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/traceID"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/mode"
        - $ref: "#/components/parameters/external"
        - {name: limit, in: query, schema: {type: integer, maximum: 100}, description: "The length of each list, by default 10."}
      responses:
        "200": {description: The summary., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/TraceSummary"}}}}
        "404": {$ref: "#/components/responses/NotFound"}
        <<: *queryErrors
  /api/v2/traces/{traceID}/children:
    get:
      operationId: listChildren
      summary: List a page of the children of a span
      tags: [traces]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/traceID"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/mode"
        - $ref: "#/components/parameters/external"
        - $ref: "#/components/parameters/pageLimit"
        - $ref: "#/components/parameters/pageBytes"
        - $ref: "#/components/parameters/cursor"
        - {name: parent, in: query, schema: *string, description: "A ref or span ID. Without it, the roots are listed."}
        - {name: fold, in: query, schema: *integer, description: "So many siblings with one service and name become a group, by default 10; 0 for none."}
        - {name: group, in: query, schema: *string, description: List the members of this group.}
      responses:
        "200": {description: The page., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/ChildrenPage"}}}}
        "404": {$ref: "#/components/responses/NotFound"}
        <<: *queryErrors
  /api/v2/traces/{traceID}/spans:
    get:
      operationId: listSpans
      summary: List a page of spans with their attributes, or read a part of one value
      tags: [traces]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/traceID"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/mode"
        - $ref: "#/components/parameters/external"
        - $ref: "#/components/parameters/pageLimit"
        - $ref: "#/components/parameters/pageBytes"
        - $ref: "#/components/parameters/cursor"
        - {name: span, in: query, schema: {type: array, items: *string, maxItems: 200}, description: "Refs or span IDs, by default all spans."}
        - {name: filter, in: query, schema: {type: string, enum: [error, llm]}, description: Instead of span.}
        - {name: details, in: query, schema: *boolean, description: "false leaves out attributes, events and links."}
        - {name: key, in: query, schema: {type: array, items: *string, maxItems: 64}, description: Only these attributes. * matches any characters.}
        - {name: maxValueBytes, in: query, schema: *integer, description: "Cuts each value, by default at 4,096 bytes; 0 for no limit."}
        - {name: ancestors, in: query, schema: *boolean, description: Add the ancestors of each span.}
        - {name: maxAncestors, in: query, schema: {type: integer, maximum: 1000}, description: "How many of the nearest ones, by default 100."}
        - {name: attribute, in: query, schema: *string, description: "Return a part of this value of one span: a key, span:name or span:statusMessage."}
        - {name: scope, in: query, schema: *string, description: "With attribute: span (default), resource, instrumentation, event:N or link:N."}
        - {name: offset, in: query, schema: *integer, description: "With attribute: the first byte."}
        - {name: length, in: query, schema: {type: integer, maximum: 16777216}, description: "With attribute: the most bytes, by default 1 MiB."}
      responses:
        "200":
          description: The page; with attribute, the part of the value.
          headers: *partial
          content: {application/json: {schema: {oneOf: [{$ref: "#/components/schemas/SpansPage"}, {$ref: "#/components/schemas/ValueRange"}]}}}
        "404": {$ref: "#/components/responses/NotFound"}
        <<: *queryErrors
  /api/v2/traces/diff:
    post:
      operationId: diffTraces
      summary: Compare two traces
      tags: [traces]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/DiffRequest"}}}}
      responses:
        "200":
          description: The differences, in the format that was asked for.
          content: {application/json: {schema: {oneOf: [{$ref: "#/components/schemas/DiffPatch"}, {$ref: "#/components/schemas/DiffSummary"}, {$ref: "#/components/schemas/DiffComposed"}]}}}
        "404": {$ref: "#/components/responses/NotFound"}
        <<: *queryErrors

  /api/search:
    get:
      operationId: search
      summary: Find traces
      description: Without a range, it covers the last 15 minutes (query_backend_after).
      tags: [search]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: q, in: query, schema: *string, description: A TraceQL query., example: "{ status = error }"}
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
        - {name: limit, in: query, schema: {type: integer, minimum: 1}, description: "The most traces, by default 20."}
        - {name: spss, in: query, schema: *integer, description: "With q: the most spans of each spanset, by default 3."}
        - {name: order, in: query, schema: {type: string, enum: [newest, slowest]}, description: "Without it, any traces that match are returned, and no cursor."}
        - $ref: "#/components/parameters/cursor"
        - {name: tags, in: query, schema: *string, description: "Instead of q: attributes as logfmt, such as service.name=cart."}
        - {name: minDuration, in: query, schema: *string, description: "Without q: the shortest trace, such as 500ms."}
        - {name: maxDuration, in: query, schema: *string, description: "Without q: the longest trace."}
        - $ref: "#/components/parameters/stats"
      responses:
        "200": {description: The traces that match., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/SearchResponse"}}, application/protobuf: *binary}}
        <<: *queryErrors
  /api/v2/search/tags:
    get:
      operationId: listTags
      summary: List attribute names by scope
      tags: [search]
      security: *tracesRead
      parameters: &tagParameters
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/tagScope"
        - $ref: "#/components/parameters/tagQuery"
        - $ref: "#/components/parameters/strict"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/tagLimit"
        - $ref: "#/components/parameters/maxStaleValues"
        - $ref: "#/components/parameters/stats"
      responses:
        "200": {description: The names., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/TagsResponse"}}, application/protobuf: *binary}}
        <<: *queryErrors
  /api/search/tags:
    get:
      operationId: listTagsV1
      summary: List attribute names without their scopes
      tags: [search]
      security: *tracesRead
      parameters: *tagParameters
      responses:
        "200": {description: The names., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/TagsResponseV1"}}, application/protobuf: *binary}}
        <<: *queryErrors
  /api/v2/search/tag/{tagName}/values:
    get:
      operationId: listTagValues
      summary: List the values of a field, with their types
      tags: [search]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: tagName, in: path, required: true, schema: *string, description: A TraceQL field., example: resource.service.name}
        - $ref: "#/components/parameters/tagQuery"
        - $ref: "#/components/parameters/strict"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/tagLimit"
        - $ref: "#/components/parameters/maxStaleValues"
        - $ref: "#/components/parameters/stats"
      responses:
        "200": {description: The values., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/TagValuesResponse"}}, application/protobuf: *binary, application/vnd.grafana.llm+json: *llm}}
        <<: *queryErrors
  /api/search/tag/{tagName}/values:
    get:
      operationId: listTagValuesV1
      summary: List the values of an attribute as text
      tags: [search]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: tagName, in: path, required: true, schema: *string, description: A key without a scope., example: service.name}
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/tagLimit"
        - $ref: "#/components/parameters/maxStaleValues"
        - $ref: "#/components/parameters/stats"
      responses:
        "200": {description: The values., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/TagValuesResponseV1"}}, application/protobuf: *binary}}
        <<: *queryErrors

  /api/metrics/query_range:
    get:
      operationId: queryRange
      summary: Compute time series from spans
      description: Without a range, it covers the last hour.
      tags: [metrics]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/metricsQuery"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
        - {name: step, in: query, schema: *string, description: A duration or seconds. The default depends on the range.}
        - {name: exemplars, in: query, schema: *integer, description: "The most exemplars, by default and at most metrics.max_exemplars."}
        - $ref: "#/components/parameters/maxSeries"
        - $ref: "#/components/parameters/stats"
      responses:
        "200": {description: The series., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/RangeResponse"}}}}
        <<: *queryErrors
  /api/metrics/query:
    get:
      operationId: queryInstant
      summary: Compute one value for each series
      description: Without a range, it covers the last hour.
      tags: [metrics]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/metricsQuery"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
        - $ref: "#/components/parameters/maxSeries"
        - $ref: "#/components/parameters/stats"
      responses:
        "200": {description: The series., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/InstantResponse"}}}}
        <<: *queryErrors

  /api/causes:
    get:
      operationId: findCauses
      summary: Rank services by how well they explain a slowdown or errors
      description: By default, it compares the last 15 minutes with the hour before.
      tags: [causes]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: q, in: query, schema: *string, description: "A TraceQL query that selects the traces, by default all."}
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
        - name: baseline
          in: query
          schema: {type: string, enum: [auto]}
          description: Find the change within the range, and compare it with the time before it. It excludes the other baseline parameters.
        - {name: change, in: query, schema: {$ref: "#/components/schemas/Moment"}, description: "With baseline=auto, explain the change that began nearest to this time."}
        - {name: baselineStart, in: query, schema: {$ref: "#/components/schemas/Moment"}, description: Give both ends of the baseline or neither.}
        - {name: baselineEnd, in: query, schema: {$ref: "#/components/schemas/Moment"}}
        - {name: baselineQ, in: query, schema: *string, description: "Selects the traces of the baseline, by default q."}
      responses:
        "200": {description: The ranking., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/CausesResponse"}}}}
        <<: *queryErrors

  /api/causes/attributes:
    get:
      operationId: findAttributes
      summary: Find the attribute values that set some traces apart
      description: Among the traces that match baselineQ, it compares those that match q with the others. The default range is 15 minutes.
      tags: [causes]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: q, in: query, required: true, schema: *string, description: A TraceQL query for the affected spans.}
        - {name: baselineQ, in: query, schema: *string, description: "A query for all spans of their kind, by default the roots."}
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - $ref: "#/components/parameters/since"
      responses:
        "200": {description: The values., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/AttributesResponse"}}}}
        <<: *queryErrors

  /api/mcp:
    post:
      operationId: sendMcpMessage
      summary: Send a message of the Model Context Protocol
      tags: [mcp]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/JsonRpcMessage"}}}}
      responses:
        "200": {description: The result or error of a request., content: {application/json: {schema: {$ref: "#/components/schemas/JsonRpcMessage"}}}}
        "202": {description: A notification was accepted.}
        default:
          description: The message or its credential was refused.
          content: {application/json: {schema: {$ref: "#/components/schemas/JsonRpcMessage"}}, text/plain: *plain}

  /jaeger/api/services:
    get:
      operationId: jaegerListServices
      summary: List services
      tags: [jaeger]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}, {$ref: "#/components/parameters/start"}, {$ref: "#/components/parameters/end"}]
      responses:
        "200": {description: The names., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerNames"}}}}
        <<: *jaegerErrors
  /jaeger/api/services/{service}/operations:
    get:
      operationId: jaegerListOperationNames
      summary: List the span names of a service
      tags: [jaeger]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: service, in: path, required: true, schema: *string}
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
      responses:
        "200": {description: The names., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerNames"}}}}
        <<: *jaegerErrors
  /jaeger/api/operations:
    get:
      operationId: jaegerListOperations
      summary: List the span names of a service, with their kinds
      tags: [jaeger]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/service"
        - $ref: "#/components/parameters/spanKind"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
      responses:
        "200": {description: The operations., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerOperations"}}}}
        <<: *jaegerErrors
  /jaeger/api/traces:
    get: &jaegerSearch
      operationId: jaegerSearch
      summary: Find traces, newest first
      tags: [jaeger]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: service, in: query, schema: *string}
        - {name: operation, in: query, schema: *string}
        - {name: tags, in: query, schema: *string, description: Attributes as a JSON object.}
        - {name: tag, in: query, schema: *strings, description: "Attributes as key:value."}
        - {name: minDuration, in: query, schema: *string, description: "Of the span, such as 1.5s."}
        - {name: maxDuration, in: query, schema: *string}
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
        - {name: lookback, in: query, schema: *string, description: "Instead of start: a duration, such as 2h."}
        - {name: limit, in: query, schema: *integer, description: "The most traces, by default 100 and at most 1,500."}
        - {name: traceID, in: query, schema: *strings, description: Look these up instead of searching.}
      responses:
        "200": &jaegerTraces {description: The traces., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerTraces"}}}}
        <<: *jaegerErrors
  /api/traces:
    get:
      <<: *jaegerSearch
      operationId: jaegerSearchWithoutPrefix
      summary: Find traces, for clients that drop /jaeger from their URL
  /jaeger/api/traces/{traceID}:
    get:
      operationId: jaegerGetTrace
      summary: Look up a trace
      tags: [jaeger]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/traceID"
        - $ref: "#/components/parameters/start"
        - $ref: "#/components/parameters/end"
      responses: {"200": *jaegerTraces, <<: *jaegerErrors}
  /jaeger/api/dependencies:
    get:
      operationId: jaegerListDependencies
      summary: Count the calls between services in the newest traces
      tags: [jaeger]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - {name: endTs, in: query, schema: *integer, description: Unix milliseconds.}
        - {name: lookback, in: query, schema: *integer, description: Milliseconds.}
        - {name: service, in: query, schema: *string}
      responses:
        "200": {description: The calls., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerDependencies"}}}}
        <<: *jaegerErrors
  /jaeger/api/transform:
    post:
      operationId: jaegerTransform
      summary: Convert up to 4 MiB of OTLP/JSON to Jaeger's JSON
      tags: [jaeger]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Trace"}}}}
      responses: {"200": *jaegerTraces, <<: *jaegerErrors}
  /jaeger/api/metrics/{name}:
    get:
      operationId: jaegerGetMetrics
      summary: Respond with 501, since the Monitor tab is not supported
      tags: [jaeger]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}, {$ref: "#/components/parameters/name"}]
      responses: *jaegerErrors
  /jaeger/api/archive/{traceID}:
    post:
      operationId: jaegerArchiveTrace
      summary: Respond with 501, since archiving is not supported
      tags: [jaeger]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}, {$ref: "#/components/parameters/traceID"}]
      responses: *jaegerErrors
  /jaeger/api/v3/services:
    get:
      operationId: jaegerV3ListServices
      summary: List services
      tags: [jaeger]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}, {$ref: "#/components/parameters/startTime"}, {$ref: "#/components/parameters/endTime"}]
      responses:
        "200": {description: The names., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerV3Services"}}}}
        <<: *jaegerV3Errors
  /jaeger/api/v3/operations:
    get:
      operationId: jaegerV3ListOperations
      summary: List the span names of a service, with their kinds
      tags: [jaeger]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/service"
        - $ref: "#/components/parameters/spanKind"
        - $ref: "#/components/parameters/startTime"
        - $ref: "#/components/parameters/endTime"
      responses:
        "200": {description: The operations., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerV3Operations"}}}}
        <<: *jaegerV3Errors
  /jaeger/api/v3/traces:
    get:
      operationId: jaegerV3Search
      summary: Find traces, with 404 if none matches
      tags: [jaeger]
      security: *tracesRead
      parameters: &jaegerV3Query
        - $ref: "#/components/parameters/tenants"
        - {name: query.serviceName, in: query, schema: *string}
        - {name: query.operationName, in: query, schema: *string}
        - {name: query.attributes, in: query, schema: *string, description: A JSON object.}
        - {name: query.durationMin, in: query, schema: *string, description: "Of the span, such as 1.5s."}
        - {name: query.durationMax, in: query, schema: *string}
        - {name: query.startTimeMin, in: query, schema: {$ref: "#/components/schemas/Moment"}}
        - {name: query.startTimeMax, in: query, schema: {$ref: "#/components/schemas/Moment"}}
        - {name: query.searchDepth, in: query, schema: *integer, description: "The most traces, by default 100 and at most 1,500."}
      responses: &jaegerV3Traces
        "200": {description: The spans of the traces., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerV3Traces"}}}}
        <<: *jaegerV3Errors
    post:
      operationId: jaegerV3SearchByBody
      summary: Find traces, with the query in the body
      tags: [jaeger]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerV3Search"}}}}
      responses: *jaegerV3Traces
  /jaeger/api/v3/traces/{traceID}:
    get:
      operationId: jaegerV3GetTrace
      summary: Look up a trace
      tags: [jaeger]
      security: *tracesRead
      parameters:
        - $ref: "#/components/parameters/tenants"
        - $ref: "#/components/parameters/traceID"
        - $ref: "#/components/parameters/startTime"
        - $ref: "#/components/parameters/endTime"
      responses: *jaegerV3Traces
  /jaeger/api/v3/trace-summaries:
    get:
      operationId: jaegerV3Summarize
      summary: Find traces, and summarize each
      tags: [jaeger]
      security: *tracesRead
      parameters: *jaegerV3Query
      responses: &jaegerV3Summaries
        "200": {description: The summaries., headers: *partial, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerV3Summaries"}}}}
        <<: *jaegerV3Errors
    post:
      operationId: jaegerV3SummarizeByBody
      summary: Summarize traces, with the query in the body
      tags: [jaeger]
      security: *tracesRead
      parameters: [{$ref: "#/components/parameters/tenants"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/JaegerV3Search"}}}}
      responses: *jaegerV3Summaries

  /adaptive-traces/api/v1/policies:
    parameters: [{$ref: "#/components/parameters/tenant"}]
    get:
      operationId: listPolicies
      summary: List sampling policies, and those of open anomaly episodes
      tags: [sampling]
      security: *samplingRead
      responses:
        "200": {description: The policies., headers: *etag, content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Policy"}}}}}
        "409": {$ref: "#/components/responses/ApiConflict"}
        <<: *samplingErrors
    post:
      operationId: createPolicy
      summary: Add a sampling policy
      description: Once a tenant has an enforced policy, traces that no policy keeps are dropped.
      tags: [sampling]
      security: *samplingAdmin
      parameters: &samplingWrite [{$ref: "#/components/parameters/ifMatch"}, {$ref: "#/components/parameters/dryRun"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Policy"}}}}
      responses:
        "200": {description: The result of a dry run., headers: *written, content: {application/json: {schema: {$ref: "#/components/schemas/Policy"}}}}
        "201": &policy {description: The policy., headers: *written, content: {application/json: {schema: {$ref: "#/components/schemas/Policy"}}}}
        <<: *samplingWriteErrors
  /adaptive-traces/api/v1/policies/{id}:
    parameters: [{$ref: "#/components/parameters/tenant"}, {$ref: "#/components/parameters/id"}]
    get:
      operationId: getPolicy
      summary: Read a sampling policy
      tags: [sampling]
      security: *samplingRead
      responses:
        "200": *policy
        "404": {$ref: "#/components/responses/ApiNotFound"}
        "409": {$ref: "#/components/responses/ApiConflict"}
        <<: *samplingErrors
    put:
      operationId: replacePolicy
      summary: Replace a sampling policy
      tags: [sampling]
      security: *samplingAdmin
      parameters: *samplingWrite
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Policy"}}}}
      responses:
        "200": *policy
        "404": {$ref: "#/components/responses/ApiNotFound"}
        <<: *samplingWriteErrors
    delete:
      operationId: deletePolicy
      summary: Delete a sampling policy
      tags: [sampling]
      security: *samplingAdmin
      parameters: *samplingWrite
      responses:
        "200": &dryDeletion {description: The set that a dry run would leave., headers: *written, content: {application/json: {schema: {$ref: "#/components/schemas/PolicySet"}}}}
        "204": {description: The policy is gone. Without If-Match it need not have existed.}
        "404": {$ref: "#/components/responses/ApiNotFound"}
        <<: *samplingWriteErrors
  /adaptive-traces/api/v1/policy-set:
    parameters: [{$ref: "#/components/parameters/tenant"}]
    get:
      operationId: getPolicySet
      summary: Read the policies and their settings
      tags: [sampling]
      security: *samplingRead
      responses:
        "200": &policySet {description: The set., headers: *written, content: {application/json: {schema: {$ref: "#/components/schemas/PolicySet"}}}}
        <<: *samplingErrors
    put:
      operationId: replacePolicySet
      summary: Replace the whole set atomically
      description: It needs If-Match, except for a dry run. Settings that are left out get their built-in defaults.
      tags: [sampling]
      security: *samplingAdmin
      parameters: *samplingWrite
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/PolicySet"}}}}
      responses:
        "200": *policySet
        "428": {$ref: "#/components/responses/ApiNeedsIfMatch"}
        <<: *samplingWriteErrors
    delete:
      operationId: deletePolicySet
      summary: Delete the stored set, so that the overrides or the configuration apply again
      tags: [sampling]
      security: *samplingAdmin
      parameters: *samplingWrite
      responses:
        "200": *dryDeletion
        "204": {description: The stored set is gone.}
        <<: *samplingWriteErrors
  /adaptive-traces/api/v1/policy-set/versions:
    get:
      operationId: listPolicySetVersions
      summary: List the last ten versions of the set, newest first
      tags: [sampling]
      security: *samplingRead
      parameters: [{$ref: "#/components/parameters/tenant"}]
      responses:
        "200": {description: The versions., content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/PolicySetVersion"}}}}}
        <<: *samplingErrors
  /adaptive-traces/api/v1/policy-set/rollback:
    post:
      operationId: rollBackPolicySet
      summary: Restore a version as a new one
      tags: [sampling]
      security: *samplingAdmin
      parameters: [{$ref: "#/components/parameters/tenant"}, {$ref: "#/components/parameters/ifMatch"}, {$ref: "#/components/parameters/dryRun"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Rollback"}}}}
      responses:
        "200": *policySet
        "404": {$ref: "#/components/responses/ApiNotFound"}
        <<: *samplingWriteErrors
  /adaptive-traces/api/v1/config:
    parameters: [{$ref: "#/components/parameters/tenant"}]
    get:
      operationId: getSamplingSettings
      summary: Read the settings of the set
      tags: [sampling]
      security: *samplingRead
      responses:
        "200": &samplingSettings {description: The settings., headers: *written, content: {application/json: {schema: {$ref: "#/components/schemas/SamplingSettings"}}}}
        "409": {$ref: "#/components/responses/ApiConflict"}
        <<: *samplingErrors
    put:
      operationId: changeSamplingSettings
      summary: Change the settings that the body has
      tags: [sampling]
      security: *samplingAdmin
      parameters: *samplingWrite
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/SamplingSettings"}}}}
      responses: {"200": *samplingSettings, <<: *samplingWriteErrors}
  /adaptive-traces/api/v1/decisions/{id}:
    get:
      operationId: getDecision
      summary: Explain why the trace with this ID was kept or dropped
      tags: [sampling]
      security: *samplingRead
      parameters: [{$ref: "#/components/parameters/tenant"}, {$ref: "#/components/parameters/id"}]
      responses: &decision
        "200": {description: The decision., content: {application/json: {schema: {$ref: "#/components/schemas/Decision"}}}}
        "404": {$ref: "#/components/responses/ApiNotFound"}
        <<: *samplingErrors
  /adaptive-traces/api/v1/decisions/{id}/pin:
    post:
      operationId: pinTrace
      summary: Store the recent trace with this ID, whatever was decided
      tags: [sampling]
      security: *samplingAdmin
      parameters: [{$ref: "#/components/parameters/tenant"}, {$ref: "#/components/parameters/id"}]
      responses:
        <<: *decision
        "429": {$ref: "#/components/responses/ApiBusy"}
  /adaptive-traces/api/v1/anomalies:
    get:
      operationId: listAnomalies
      summary: List anomaly episodes and incidents, open ones first
      tags: [sampling]
      security: *samplingRead
      parameters: [{$ref: "#/components/parameters/tenant"}]
      responses:
        "200": {description: Those that are open or ended in the last 24 hours., content: {application/json: {schema: {$ref: "#/components/schemas/Anomalies"}}}}
        <<: *samplingErrors
  /adaptive-traces/api/v1/anomalies/{id}/close:
    post:
      operationId: closeEpisode
      summary: Close an anomaly episode
      tags: [sampling]
      security: *samplingAdmin
      parameters: [{$ref: "#/components/parameters/tenant"}, {$ref: "#/components/parameters/id"}]
      responses:
        "200": {description: The episode., content: {application/json: {schema: {$ref: "#/components/schemas/Episode"}}}}
        "404": {$ref: "#/components/responses/ApiNotFound"}
        <<: *samplingErrors
  /adaptive-traces/api/v1/preview:
    post:
      operationId: previewPolicySet
      summary: Estimate what a set would keep of recent traffic
      tags: [sampling]
      security: *samplingAdmin
      parameters: [{$ref: "#/components/parameters/tenant"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/PreviewRequest"}}}}
      responses:
        "200": {description: The estimates., content: {application/json: {schema: {$ref: "#/components/schemas/Preview"}}}}
        "409": {$ref: "#/components/responses/ApiConflict"}
        "413": {$ref: "#/components/responses/ApiTooLarge"}
        "422": {$ref: "#/components/responses/ApiInvalid"}
        "429": {$ref: "#/components/responses/ApiBusy"}
        <<: *samplingErrors
  /adaptive-traces/api/v1/recommendations:
    get:
      operationId: listRecommendations
      summary: List suggested changes, newest first
      tags: [sampling]
      security: *samplingRead
      parameters:
        - $ref: "#/components/parameters/tenant"
        - {name: refresh, in: query, schema: *boolean, description: Analyse the traffic again.}
      responses:
        "200": {description: The recommendations., content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Recommendation"}}}}}
        "409": {$ref: "#/components/responses/ApiConflict"}
        <<: *samplingErrors
  /adaptive-traces/api/v1/recommendations/{id}/apply:
    post:
      operationId: applyRecommendation
      summary: Make the actions of a recommendation a new version of the set
      tags: [sampling]
      security: *samplingAdmin
      parameters: [{$ref: "#/components/parameters/tenant"}, {$ref: "#/components/parameters/id"}]
      responses: &recommendation
        "200": {description: The recommendation., content: {application/json: {schema: {$ref: "#/components/schemas/Recommendation"}}}}
        "404": {$ref: "#/components/responses/ApiNotFound"}
        <<: *samplingWriteErrors
  /adaptive-traces/api/v1/recommendations/{id}/dismiss:
    post:
      operationId: dismissRecommendation
      summary: Mute the tag of a recommendation for 30 days
      tags: [sampling]
      security: *samplingAdmin
      parameters: [{$ref: "#/components/parameters/tenant"}, {$ref: "#/components/parameters/id"}]
      responses: *recommendation
  /adaptive-traces/api/v1/stats:
    get:
      operationId: getSamplingStats
      summary: Count input and kept volume by minute and policy
      tags: [sampling]
      security: *samplingRead
      parameters:
        - $ref: "#/components/parameters/tenant"
        - {name: minutes, in: query, schema: {type: integer, minimum: 1, maximum: 180}, description: How far back.}
      responses:
        "200": {description: The counts., content: {application/json: {schema: {$ref: "#/components/schemas/SamplingStats"}}}}
        <<: *samplingErrors

  /api/overrides:
    parameters: [{$ref: "#/components/parameters/tenant"}]
    get:
      operationId: getOverrides
      summary: Read the tenant's overrides
      tags: [overrides]
      security: *overridesRead
      parameters:
        - {name: scope, in: query, schema: {type: string, enum: [api, merged]}, description: merged fills in the values of the overrides file or the defaults.}
      responses:
        "200": {description: The document., headers: {ETag: {description: "The version, for If-Match.", schema: *string}}, content: {application/json: {schema: {$ref: "#/components/schemas/Overrides"}}}}
        "404": &noOverrides {description: The tenant has no document.}
        <<: *overridesErrors
    post:
      operationId: replaceOverrides
      summary: Replace the tenant's overrides
      tags: [overrides]
      security: *overridesWrite
      parameters:
        - {name: If-Match, in: header, required: true, schema: *string, description: "The ETag of the document, * for any, or 0 if there is none."}
        - $ref: "#/components/parameters/skipConflicts"
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Overrides"}}}}
      responses:
        "200": {description: The document is stored., headers: *etag}
        "428": &needsIfMatch {description: If-Match is missing., content: *text}
        <<: *overridesWriteErrors
    patch:
      operationId: patchOverrides
      summary: Change or create the tenant's overrides
      tags: [overrides]
      security: *overridesWrite
      parameters: [{$ref: "#/components/parameters/skipConflicts"}]
      requestBody:
        required: true
        description: A JSON merge patch (RFC 7386) of the document. null removes a field.
        content: {application/json: {schema: *object}}
      responses:
        "200": {description: The new document., headers: *etag, content: {application/json: {schema: {$ref: "#/components/schemas/Overrides"}}}}
        <<: *overridesWriteErrors
    delete:
      operationId: deleteOverrides
      summary: Delete the tenant's overrides
      tags: [overrides]
      security: *overridesWrite
      parameters: [{$ref: "#/components/parameters/requiredIfMatch"}]
      responses:
        "200": {description: The document is gone.}
        "404": *noOverrides
        "428": *needsIfMatch
        <<: *overridesWriteErrors

  /admin/api/v3/accesspolicies:
    get:
      operationId: listAccessPolicies
      summary: List access policies
      tags: [gateway]
      security: *admin
      parameters: &adminList [{$ref: "#/components/parameters/after"}, {$ref: "#/components/parameters/includeNonActive"}]
      responses:
        "200": {description: "Up to 1,000.", content: {application/json: {schema: {$ref: "#/components/schemas/AccessPolicyPage"}}}}
        <<: *adminErrors
    post:
      operationId: createAccessPolicy
      summary: Create an access policy
      tags: [gateway]
      security: *admin
      parameters: [{$ref: "#/components/parameters/dryRun"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/AccessPolicy"}}}}
      responses:
        "200": &accessPolicy {description: The access policy., headers: *etag, content: {application/json: {schema: {$ref: "#/components/schemas/AccessPolicy"}}}}
        <<: *adminCreateErrors
  /admin/api/v3/accesspolicies/{name}:
    parameters: [{$ref: "#/components/parameters/name"}]
    get:
      operationId: getAccessPolicy
      summary: Read an access policy
      tags: [gateway]
      security: *admin
      responses: {"200": *accessPolicy, "404": {$ref: "#/components/responses/ApiNotFound"}, <<: *adminErrors}
    put:
      operationId: replaceAccessPolicy
      summary: Replace an access policy
      tags: [gateway]
      security: *admin
      parameters: &adminChange [{$ref: "#/components/parameters/requiredIfMatch"}, {$ref: "#/components/parameters/dryRun"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/AccessPolicy"}}}}
      responses: {"200": *accessPolicy, <<: *adminChangeErrors}
    delete:
      operationId: deleteAccessPolicy
      summary: Delete an access policy
      tags: [gateway]
      security: *admin
      parameters:
        - $ref: "#/components/parameters/requiredIfMatch"
        - $ref: "#/components/parameters/dryRun"
        - {name: cascade, in: query, schema: {type: string, enum: [revoke]}, description: Needed if the policy has active tokens.}
      responses: &adminDeletion {"204": {description: The change is in force.}, <<: *adminChangeErrors}
  /admin/api/v3/tokens:
    get:
      operationId: listTokens
      summary: List tokens
      tags: [gateway]
      security: *admin
      parameters: *adminList
      responses:
        "200": {description: "Up to 1,000.", content: {application/json: {schema: {$ref: "#/components/schemas/TokenPage"}}}}
        <<: *adminErrors
    post:
      operationId: createToken
      summary: Create a token
      tags: [gateway]
      security: *admin
      parameters: [{$ref: "#/components/parameters/dryRun"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/NewToken"}}}}
      responses:
        "200": &token {description: The token., headers: *etag, content: {application/json: {schema: {$ref: "#/components/schemas/Token"}}}}
        <<: *adminCreateErrors
  /admin/api/v3/tokens/{name}:
    parameters: [{$ref: "#/components/parameters/name"}]
    get:
      operationId: getToken
      summary: Read a token, without its secret
      tags: [gateway]
      security: *admin
      responses: {"200": *token, "404": {$ref: "#/components/responses/ApiNotFound"}, <<: *adminErrors}
    put:
      operationId: changeToken
      summary: Change the display name of a token, or revoke it
      tags: [gateway]
      security: *admin
      parameters: *adminChange
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/TokenChange"}}}}
      responses: {"200": *token, <<: *adminChangeErrors}
    delete:
      operationId: revokeToken
      summary: Revoke a token
      tags: [gateway]
      security: *admin
      parameters: *adminChange
      responses: *adminDeletion
  /admin/api/v3/tokens/{name}/rotate:
    post:
      operationId: rotateToken
      summary: Give a token a new secret
      tags: [gateway]
      security: *admin
      parameters: [{$ref: "#/components/parameters/name"}, {$ref: "#/components/parameters/ifMatch"}, {$ref: "#/components/parameters/dryRun"}]
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/TokenRotation"}}}}
      responses: {"200": *token, <<: *adminChangeErrors}
  /admin/api/v3/tenants:
    get:
      operationId: listTenants
      summary: List the tenants that have an entry
      tags: [gateway]
      security: *admin
      parameters: *adminList
      responses:
        "200": {description: "Up to 1,000.", content: {application/json: {schema: {$ref: "#/components/schemas/TenantPage"}}}}
        <<: *adminErrors
    post:
      operationId: createTenant
      summary: Create the entry of a tenant
      tags: [gateway]
      security: *admin
      parameters: [{$ref: "#/components/parameters/dryRun"}]
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Tenant"}}}}
      responses:
        "200": &tenant {description: The entry., headers: *etag, content: {application/json: {schema: {$ref: "#/components/schemas/Tenant"}}}}
        <<: *adminCreateErrors
  /admin/api/v3/tenants/{name}:
    parameters: [{$ref: "#/components/parameters/name"}]
    get:
      operationId: getTenant
      summary: Read the entry of a tenant
      tags: [gateway]
      security: *admin
      responses: {"200": *tenant, "404": {$ref: "#/components/responses/ApiNotFound"}, <<: *adminErrors}
    put:
      operationId: replaceTenant
      summary: Replace the entry of a tenant
      tags: [gateway]
      security: *admin
      parameters: *adminChange
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/Tenant"}}}}
      responses: {"200": *tenant, <<: *adminChangeErrors}
    delete:
      operationId: deactivateTenant
      summary: Make a tenant inactive, without deleting its spans
      tags: [gateway]
      security: *admin
      parameters: *adminChange
      responses: *adminDeletion
  /whoami:
    get:
      operationId: whoami
      summary: Show what the request's credential may do
      tags: [gateway]
      security: *identity
      responses:
        "200": {description: The principal., content: {application/json: {schema: {$ref: "#/components/schemas/Identity"}}}}
        <<: *adminErrors
  /auth/config:
    get:
      operationId: getLoginSettings
      summary: Show how to log in
      tags: [gateway]
      security: []
      responses:
        "200": {description: The settings., content: {application/json: {schema: {$ref: "#/components/schemas/LoginSettings"}}}}
  /auth/token:
    post:
      operationId: redeemCode
      summary: Redeem an OIDC authorization code
      tags: [gateway]
      security: []
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/AuthorizationCode"}}}}
      responses:
        "200": {description: The ID token., content: {application/json: {schema: {$ref: "#/components/schemas/Login"}}}}
        default: {description: "The code is refused, the provider is unavailable, or with 404, logins are not configured.", content: {application/json: {schema: {$ref: "#/components/schemas/ApiError"}}}}

  /ready:
    get:
      operationId: checkReadiness
      summary: Check whether the process is ready
      tags: [status]
      security: []
      responses:
        "200": {description: It is ready., content: *text}
        "503": {description: Why it is not., content: *text}
  /api/echo:
    get:
      operationId: echo
      summary: Check that the query API responds
      tags: [status]
      security: *tracesRead
      responses: {"200": {description: The word echo., content: *text}, <<: *gateErrors}
  /api/status/buildinfo:
    get:
      operationId: getBuildInfo
      summary: Show the version
      tags: [status]
      security: *tracesRead
      responses:
        "200": {description: The build., content: {application/json: {schema: {$ref: "#/components/schemas/BuildInfo"}}}}
        <<: *gateErrors
  /metrics:
    get:
      operationId: getMetrics
      summary: Scrape the metrics of the process
      tags: [status]
      security: *operator
      responses: &exposition {"200": {description: The text format of Prometheus., content: *text}, <<: *gateErrors}
  /usage_metrics:
    get:
      operationId: getUsageMetrics
      summary: Scrape the received bytes by tenant and attribute
      description: Needs distributor.usage.cost_attribution.enabled.
      tags: [status]
      security: *operator
      responses: *exposition
  /status:
    get:
      operationId: getStatus
      summary: Show all sections of the status
      tags: [status]
      security: *operator
      responses: &textPage {"200": {description: The page., content: *text}, <<: *gateErrors}
  /status/{endpoint}:
    get:
      operationId: getStatusSection
      summary: Show one section of the status
      tags: [status]
      security: *operator
      parameters:
        - {name: endpoint, in: path, required: true, schema: {type: string, enum: [version, services, endpoints, config, runtime_config]}}
        - {name: mode, in: query, schema: {type: string, enum: [diff, defaults]}, description: "Of config: only what differs from the defaults, or the defaults."}
      responses:
        <<: *textPage
        "404": {$ref: "#/components/responses/NotFound"}
        "500": {description: The mode is unknown., content: *text}
  /status/openapi.json:
    get:
      operationId: getOpenapi
      summary: Get this description, with the path prefixes of the server
      tags: [status]
      security: *operator
      responses: {"200": {description: The description., content: {application/json: {schema: *object}}}, <<: *gateErrors}
  /status/usage-stats:
    get:
      operationId: getUsageStats
      summary: Say that no usage statistics are sent
      tags: [status]
      security: *operator
      responses: *textPage
  /status/backendscheduler:
    get:
      operationId: getSchedulerStatus
      summary: List compaction, retention and redaction jobs, and what each redaction waits for
      tags: [status]
      security: *operator
      parameters: [{$ref: "#/components/parameters/acceptJson"}]
      responses:
        "200": {description: The jobs., content: {application/json: {schema: {$ref: "#/components/schemas/SchedulerStatus"}}, text/html: *plain, text/plain: *plain}}
        <<: *gateErrors
  /backend-scheduler/flush:
    post:
      operationId: flush
      summary: Put every span that has been acknowledged so far into blocks that Tempo lists
      description: One request waits for up to 15 s. Repeat it with the previous response as its body until `done` is true.
      tags: [status]
      security: *operator
      requestBody: {required: false, content: {application/json: {schema: {$ref: "#/components/schemas/Flush"}}}}
      responses:
        "200": {description: The flush is done., content: {application/json: {schema: {$ref: "#/components/schemas/Flush"}}}}
        "202": {description: The flush is not done yet., content: {application/json: {schema: {$ref: "#/components/schemas/Flush"}}}}
        <<: *gateErrors
  /status/queries:
    get:
      operationId: listQueries
      summary: List the running and waiting queries of this query frontend, oldest first
      tags: [status]
      security: *operator
      parameters: [{$ref: "#/components/parameters/acceptJson"}]
      responses:
        "200": {description: The queries., content: {application/json: {schema: {$ref: "#/components/schemas/Queries"}}, text/plain: *plain}}
        <<: *gateErrors
  /status/queries/{id}:
    delete:
      operationId: cancelQuery
      summary: Cancel a query. Its client gets the status 499
      tags: [status]
      security: *operator
      parameters: [{name: id, in: path, required: true, schema: *string}]
      responses:
        "204": {description: The query is canceled.}
        "404": {description: "The query has ended, or runs in another query frontend.", content: {text/plain: *plain}}
        <<: *gateErrors
  /status/overrides:
    get:
      operationId: listTenantsWithOverrides
      summary: List the tenants that have overrides
      tags: [status]
      security: *operator
      parameters: [{$ref: "#/components/parameters/acceptJson"}]
      responses:
        "200": {description: The tenants., content: {application/json: {schema: {$ref: "#/components/schemas/TenantsWithOverrides"}}, text/html: *plain}}
        <<: *gateErrors
  /status/overrides/{tenant}:
    get:
      operationId: getEffectiveOverrides
      summary: Show the limits in effect for a tenant
      tags: [status]
      security: *operator
      parameters:
        - {name: tenant, in: path, required: true, schema: *string}
        - $ref: "#/components/parameters/acceptJson"
      responses:
        "200": {description: The limits., content: {application/json: {schema: {$ref: "#/components/schemas/EffectiveOverrides"}}, text/html: *plain}}
        <<: *gateErrors
  /debug/pprof/profile:
    get:
      operationId: recordCpuProfile
      summary: Record a CPU profile of the process
      tags: [status]
      security: *operator
      parameters:
        - {name: seconds, in: query, schema: {type: integer, minimum: 1, maximum: 600, default: 30}}
      responses:
        "200": {description: "The profile in pprof's format, compressed with gzip.", content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        "400": {description: The number of seconds is invalid., content: {text/plain: *plain}}
        "409": {description: Another profile is being recorded., content: {text/plain: *plain}}
        <<: *gateErrors

  /memberlist:
    get:
      operationId: listGossipMembers
      summary: List the members that gossip knows
      tags: [rings]
      security: *operator
      responses: {"200": {description: "A page, or a sentence without gossip.", content: {text/plain: *plain, text/html: *plain}}, <<: *gateErrors}
  /live-store/ring:
    get: &getRing
      operationId: getLiveStoreRing
      summary: List the members of the ring
      tags: [rings]
      security: *operator
      parameters: [{$ref: "#/components/parameters/acceptJson"}]
      responses:
        "200": {description: The members., content: {application/json: {schema: {$ref: "#/components/schemas/Ring"}}, text/html: *plain}}
        <<: *gateErrors
    post: &forget
      operationId: forgetLiveStore
      summary: Remove a member from the ring
      tags: [rings]
      security: *operator
      parameters: [{name: forget, in: query, required: true, schema: *string, description: The ID of the member.}]
      responses: &ringChange
        "200": {description: The ring is changed., content: *text}
        "409": &ringConflict {description: "The change is not possible, as in a single process.", content: *text}
        <<: *gateErrors
  /distributor/ring:
    description: Needs the global rate strategy.
    get: {<<: *getRing, operationId: getDistributorRing}
    post: {<<: *forget, operationId: forgetDistributor}
  /backend-worker/ring:
    description: Of a single process whose configuration names a store for this ring.
    get: {<<: *getRing, operationId: getBackendWorkerRing}
    post: {<<: *forget, operationId: forgetBackendWorker}
  /partition-ring:
    get:
      operationId: getPartitionRing
      summary: List the partitions and their owners
      tags: [rings]
      security: *operator
      parameters: [{$ref: "#/components/parameters/acceptJson"}]
      responses:
        "200": {description: The partitions., content: {application/json: {schema: {$ref: "#/components/schemas/PartitionRing"}}, text/html: *plain}}
        <<: *gateErrors
    post:
      operationId: changePartition
      summary: Change or lock the state of a partition
      tags: [rings]
      security: *operator
      parameters:
        - {name: partition_id, in: query, required: true, schema: *integer}
        - {name: action, in: query, required: true, schema: {type: string, enum: [change_state, change_state_and_lock, state_change_lock]}}
        - {name: partition_state, in: query, schema: *string, description: "The new state, such as PartitionActive or PartitionInactive."}
        - {name: locked, in: query, schema: *boolean, description: With state_change_lock.}
      responses: *ringChange
  /live-store/prepare-partition-downscale:
    description: Only of -target=live-store.
    get: &partitionDownscale
      operationId: getPartitionDownscale
      summary: Show since when the live store's partition is inactive
      tags: [rings]
      security: *operator
      responses:
        "200": {description: The state of the partition., content: {application/json: {schema: {$ref: "#/components/schemas/PartitionDownscale"}}}}
        "409": *ringConflict
        "500": &hookFailed {description: The state cannot be read or written., content: *text}
        <<: *gateErrors
    post: {<<: *partitionDownscale, operationId: preparePartitionDownscale, summary: Make the partition inactive}
    delete: {<<: *partitionDownscale, operationId: cancelPartitionDownscale, summary: Make the partition active again}
  /live-store/prepare-downscale:
    description: Only of -target=live-store.
    get:
      operationId: getDownscale
      summary: Show whether the live store leaves the ring when it stops
      tags: [rings]
      security: *operator
      responses: {"200": {description: set or unset., content: *text}, <<: *gateErrors}
    post: &downscale
      operationId: prepareDownscale
      summary: Have the live store leave the ring when it stops
      tags: [rings]
      security: *operator
      responses:
        "204": {description: The change is made.}
        "409": {description: "Of POST: the partition is not inactive, or queries still need this live store.", content: *text}
        "500": *hookFailed
        <<: *gateErrors
    delete: {<<: *downscale, operationId: cancelDownscale, summary: Have the live store stay in the ring when it stops}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: "A token of the gateway, or a JWT with the mode oidc."}
    basic: {type: http, scheme: basic, description: "The tenant as the user, and a token as the password."}

  parameters:
    tenant: {name: X-Scope-OrgID, in: header, schema: *string, description: "The tenant, with multitenancy_enabled."}
    tenants: {name: X-Scope-OrgID, in: header, schema: *string, description: "The tenant, or several as a|b, with multitenancy_enabled."}
    traceID: {name: traceID, in: path, required: true, schema: {type: string, pattern: "^[0-9a-fA-F]{1,32}$"}}
    id: {name: id, in: path, required: true, schema: *string}
    name: {name: name, in: path, required: true, schema: *string}
    start: {name: start, in: query, schema: {$ref: "#/components/schemas/Moment"}}
    end: {name: end, in: query, schema: {$ref: "#/components/schemas/Moment"}, description: A search that has start needs end too.}
    startTime: {name: startTime, in: query, schema: {$ref: "#/components/schemas/Moment"}}
    endTime: {name: endTime, in: query, schema: {$ref: "#/components/schemas/Moment"}}
    since: {name: since, in: query, schema: *string, description: "Instead of start and end: a duration up to now, such as 90m or 1d."}
    stats: {name: stats, in: query, schema: {type: string, enum: [all]}, description: Add the reads from the bucket and the time of each stage to metrics.}
    mode: {name: mode, in: query, schema: {type: string, enum: [all, ingesters, blocks, external]}, description: Where to look. ingesters means live data.}
    external: {name: external, in: query, schema: *boolean, description: false skips the external endpoint.}
    blockStart: {name: blockStart, in: query, schema: {type: string, format: uuid}, description: The lowest ID of a block to read.}
    blockEnd: {name: blockEnd, in: query, schema: {type: string, format: uuid}, description: The highest ID of a block to read.}
    cursor: {name: cursor, in: query, schema: *string, description: The nextCursor of the previous page.}
    pageLimit: {name: limit, in: query, schema: {type: integer, maximum: 1000}, description: "The most spans, by default 100."}
    pageBytes: {name: maxBytes, in: query, schema: {type: integer, minimum: 4096, maximum: 33554432}, description: "The most bytes of the response, for a page by default 4 MiB."}
    tagScope: {name: scope, in: query, schema: {type: string, enum: [resource, span, intrinsic, event, link, instrumentation, none]}, description: none means all.}
    tagQuery: {name: q, in: query, schema: *string, description: A TraceQL filter. Only its comparisons of fields with constants count.}
    strict: {name: strict, in: query, schema: *boolean, description: Respond with 400 instead of ignoring any part of q.}
    tagLimit: {name: limit, in: query, schema: *integer, description: "The most values, or names of each scope; 0 for no limit."}
    maxStaleValues: {name: maxStaleValues, in: query, schema: *integer, description: Stop after so many jobs in a row have found nothing new.}
    metricsQuery: {name: q, in: query, required: true, schema: *string, description: A TraceQL metrics query., example: "{} | rate() by (name)"}
    maxSeries: {name: maxSeries, in: query, schema: *integer, description: "With more series, the result is partial."}
    service: {name: service, in: query, required: true, schema: *string}
    spanKind: {name: spanKind, in: query, schema: *string, description: "Only this kind, such as server."}
    ifMatch: {name: If-Match, in: header, schema: *string, description: "The ETag of what is changed, or * for any version."}
    requiredIfMatch: {name: If-Match, in: header, required: true, schema: *string, description: "The ETag of what is changed, or * for any version."}
    dryRun: {name: dry_run, in: query, schema: *boolean, description: Check the change without making it.}
    skipConflicts: {name: skip-conflicting-overrides-check, in: query, schema: *boolean, description: Write even if the tenant has an entry in the overrides file.}
    after: {name: after, in: query, schema: *string, description: The next of the previous page.}
    includeNonActive: {name: include-non-active, in: query, schema: *boolean}
    acceptJson: {name: Accept, in: header, schema: {type: string, default: application/json}, description: "Without application/json, the response is a page for people."}

  responses:
    BadRequest: &queryError
      description: A parameter, the body or the tenant is invalid.
      headers: &errorKind
        X-Vivace-Error:
          description: The kind of a query's error.
          schema: {type: string, enum: [invalid, too_large, busy, unavailable, upgrading, timeout, incomplete, corrupt, failed, not_found, unsupported, canceled]}
      content: *text
    Unauthenticated: {description: "The credential is missing or invalid, or no tenant is named.", content: *text}
    Forbidden: {description: The credential lacks the scope or the tenant., content: *text}
    NotFound: {description: The text says what was not found., content: *text}
    TooLarge: {<<: *queryError, description: The query would exceed a limit even on an idle server. The text says what to change.}
    Busy: {<<: *queryError, description: "A limit is reached. Retry, unless the kind of the error is too_large or unsupported."}
    Failed: {<<: *queryError, description: "Data cannot be read, or the query cannot be evaluated on it."}
    Unavailable: {<<: *queryError, description: "A component or store is unavailable, or the request took too long. Retry."}
    Timeout: {<<: *queryError, description: A job took too long. The text names the setting.}
    JaegerError:
      description: "The statuses of other queries, and 404 or 501."
      headers: *errorKind
      content: {application/json: {schema: {$ref: "#/components/schemas/JaegerFailure"}}, text/plain: *plain}
    JaegerV3Error:
      description: "The statuses of other queries, and 404."
      headers: *errorKind
      content: {application/json: {schema: {$ref: "#/components/schemas/JaegerV3Failure"}}, text/plain: *plain}
    ApiBadRequest: {description: "A parameter, the body or the tenant is malformed.", content: &apiError {application/json: {schema: {$ref: "#/components/schemas/ApiError"}}}}
    ApiUnauthenticated: {description: "The credential is missing or invalid, or no tenant is named.", content: *apiError}
    ApiForbidden: {description: "The credential lacks the scope or the tenant, or a browser sent a cross-site request.", content: *apiError}
    ApiNotFound: {description: "The message says what was not found. It is plain text if this process does not serve the API.", content: {<<: *apiError, text/plain: *plain}}
    ApiConflict: {description: "The request conflicts with what is stored, as when a name is taken.", content: *apiError}
    ApiOutdated: {description: If-Match is out of date., content: *apiError}
    ApiTooLarge: {description: The body is too large., content: *apiError}
    ApiInvalid: {description: The body or the result of the change is invalid., content: *apiError}
    ApiNeedsIfMatch: {description: If-Match is missing., content: *apiError}
    ApiBusy: {description: A limit is reached. Retry., content: *apiError}
    ApiUnavailable: {description: "A store or component is unavailable. A change may have been made, so read before you retry.", content: *apiError}
    ApiFull: {description: The policies of all tenants are at their limit., content: *apiError}

  schemas:
    Moment:
      type: string
      description: Unix seconds (also fractional), milliseconds, microseconds or nanoseconds, or RFC 3339.

    # OTLP
    AnyValue:
      type: object
      description: It has at most one member.
      properties:
        stringValue: *string
        boolValue: *boolean
        intValue: *int64
        doubleValue: *double
        bytesValue: {type: string, contentEncoding: base64}
        arrayValue: {$ref: "#/components/schemas/ArrayValue"}
        kvlistValue: {$ref: "#/components/schemas/KeyValueList"}
    ArrayValue: {type: object, properties: {values: {type: array, items: {$ref: "#/components/schemas/AnyValue"}}}}
    KeyValueList: {type: object, properties: {values: *attributes}}
    KeyValue: {type: object, properties: {key: *string, value: {$ref: "#/components/schemas/AnyValue"}}}
    Trace:
      type: object
      description: >-
        Spans in OTLP's JSON. Lookups return IDs in base64 and enums by name, and Jaeger's v3 API IDs in hex and enums by number.
        Requests can have either.
      properties:
        resourceSpans: {type: array, items: {$ref: "#/components/schemas/ResourceSpans"}}
    ResourceSpans:
      type: object
      properties:
        resource: {$ref: "#/components/schemas/Resource"}
        scopeSpans: {type: array, items: {$ref: "#/components/schemas/ScopeSpans"}}
        schemaUrl: *string
    Resource: {type: object, properties: {attributes: *attributes, droppedAttributesCount: *integer}}
    ScopeSpans:
      type: object
      properties:
        scope: {$ref: "#/components/schemas/InstrumentationScope"}
        spans: {type: array, items: {$ref: "#/components/schemas/Span"}}
        schemaUrl: *string
    InstrumentationScope: {type: object, properties: {name: *string, version: *string, attributes: *attributes, droppedAttributesCount: *integer}}
    Span:
      type: object
      required: [traceId, spanId]
      properties:
        traceId: *string
        spanId: *string
        parentSpanId: *string
        traceState: *string
        flags: *integer
        name: *string
        kind: {type: [string, integer], examples: [SPAN_KIND_SERVER, 2]}
        startTimeUnixNano: *int64
        endTimeUnixNano: *int64
        attributes: *attributes
        events: {type: array, items: {$ref: "#/components/schemas/SpanEvent"}}
        links: {type: array, items: {$ref: "#/components/schemas/SpanLink"}}
        status: {$ref: "#/components/schemas/SpanStatus"}
        droppedAttributesCount: *integer
        droppedEventsCount: *integer
        droppedLinksCount: *integer
    SpanEvent: {type: object, properties: {timeUnixNano: *int64, name: *string, attributes: *attributes, droppedAttributesCount: *integer}}
    SpanLink:
      type: object
      properties: {traceId: *string, spanId: *string, traceState: *string, flags: *integer, attributes: *attributes, droppedAttributesCount: *integer}
    SpanStatus: {type: object, properties: {code: {type: [string, integer], examples: [STATUS_CODE_ERROR, 2]}, message: *string}}
    ExportResponse:
      type: object
      properties:
        partialSuccess: {type: object, properties: {rejectedSpans: *int64, errorMessage: *string}}
    RpcStatus:
      type: object
      required: [code, message]
      properties:
        code: {type: integer, description: A status code of gRPC.}
        message: *string
        details: {type: array, items: *object}

    # Lookups
    PartialStatus: {type: string, enum: [PARTIAL], description: Something is missing from the result. The message says what.}
    QueryMetrics:
      type: object
      description: What the query has read.
      properties:
        inspectedTraces: *integer
        inspectedSpans: *int64
        inspectedBytes: *int64
        totalBlocks: *integer
        totalBlockBytes: *int64
        totalJobs: *integer
        completedJobs: *integer
        backendReads: *int64
        backendBytes: *int64
        additionalMetrics: {type: object, additionalProperties: *int64}
    TraceResponse:
      type: object
      required: [trace]
      properties:
        trace: {$ref: "#/components/schemas/Trace"}
        <<: &result
          metrics: {$ref: "#/components/schemas/QueryMetrics"}
          status: {$ref: "#/components/schemas/PartialStatus"}
          message: *string
    TraceV1: {type: object, properties: {batches: {type: array, items: {$ref: "#/components/schemas/ResourceSpans"}}}}
    SpanRow:
      type: object
      required: &rowRequired
        [ref, spanId, service, name, kind, status, startTimeUnixNano, durationNanos, selfNanos, childCount, descendantCount, descendantErrorCount]
      properties: &row
        ref: {type: string, description: "The identity of the span, since span IDs may repeat."}
        spanId: *string
        parentSpanId: *string
        service: *string
        name: *string
        kind: {type: string, examples: [server]}
        status: {type: string, examples: [error]}
        startTimeUnixNano: *int64
        durationNanos: *int64
        selfNanos: *int64
        childCount: *integer
        descendantCount: *integer
        descendantErrorCount: *integer
        llm: {$ref: "#/components/schemas/LlmUsage"}
        missing: {type: boolean, description: A placeholder for a parent that is not in the trace.}
        cycle: {type: boolean, description: Its parents lead back to it.}
        criticalNanos: {<<: *int64, description: "In a critical path, its time on the path."}
        depth: {type: integer, description: With ancestors=true.}
        group: {type: string, description: With ancestors=true.}
        cursor: {type: string, description: "With ancestors=true, the page of its parent's children that begins with it."}
    LlmUsage:
      type: object
      required: [model, inputTokens, outputTokens]
      properties: {model: *string, inputTokens: *integer, outputTokens: *integer, spanCount: {type: integer, description: In a summary.}}
    TraceSummary:
      type: object
      required: [traceId, spanCount, rootService, rootSpanName, startTimeUnixNano, durationNanos, errorCount, criticalPath, services, slowestSpans, errorSpans, models]
      properties:
        <<: &ofTrace
          traceId: *string
          spanCount: {type: integer, description: Of the whole trace.}
          status: {$ref: "#/components/schemas/PartialStatus"}
          message: *string
        rootService: *string
        rootSpanName: *string
        startTimeUnixNano: *int64
        durationNanos: *int64
        errorCount: *integer
        orphanCount: *integer
        maxDepth: *integer
        criticalPath: &rows {type: array, items: {$ref: "#/components/schemas/SpanRow"}}
        criticalPathCount: *integer
        services:
          type: array
          items: {type: object, properties: {service: *string, spanCount: *integer, errorCount: *integer, durationNanos: *int64, selfNanos: *int64}}
        serviceCount: *integer
        slowestSpans: *rows
        errorSpans: *rows
        models: {type: array, items: {$ref: "#/components/schemas/LlmUsage"}}
        modelCount: *integer
        llmSpanCount: *integer
    ChildrenPage:
      type: object
      required: [traceId, spanCount, groups, childCount, spans]
      properties:
        <<: &page
          <<: *ofTrace
          nextCursor: {type: string, description: The last page has none.}
          changed: {type: boolean, description: The trace's span count differs from that at the first page.}
        groups: {type: array, items: {$ref: "#/components/schemas/SpanGroup"}}
        childCount: *integer
        spans: *rows
    SpanGroup:
      type: object
      required: [group, service, name, first, spanCount]
      properties:
        group: *string
        service: *string
        name: *string
        first: {type: string, description: The ref of its first span.}
        spanCount: *integer
        errorCount: *integer
        descendantCount: *integer
        descendantErrorCount: *integer
        startTimeUnixNano: *int64
        endTimeUnixNano: *int64
        durationNanos: *int64
        minDurationNanos: *int64
        maxDurationNanos: *int64
    SpansPage:
      type: object
      required: [traceId, spanCount, matchCount, spans]
      properties:
        <<: *page
        matchCount: {type: integer, description: The spans of all pages.}
        notFound: *strings
        spans: {type: array, items: {$ref: "#/components/schemas/SpanDetails"}}
    SpanDetails:
      type: object
      description: A text that is cut has its whole size in a member that ends with Size.
      required: *rowRequired
      properties:
        <<: *row
        ancestors: *rows
        nameSize: *integer
        statusMessage: *string
        statusMessageSize: *integer
        traceState: *string
        traceStateSize: *integer
        attributes: &cutAttributes {type: array, items: {$ref: "#/components/schemas/CutAttribute"}}
        resource: {type: object, properties: {attributes: *cutAttributes}}
        scope: {type: object, properties: {name: *string, nameSize: *integer, version: *string, versionSize: *integer, attributes: *cutAttributes}}
        events:
          type: array
          items:
            type: object
            properties: {timeUnixNano: *int64, name: *string, nameSize: *integer, attributes: *cutAttributes, droppedAttributesCount: *integer}
        links:
          type: array
          items:
            type: object
            properties:
              {traceId: *string, spanId: *string, traceState: *string, traceStateSize: *integer, attributes: *cutAttributes, droppedAttributesCount: *integer}
        droppedAttributesCount: *integer
        droppedEventsCount: *integer
        droppedLinksCount: *integer
        omitted: {type: object, description: What did not fit into maxBytes., properties: {attributes: *integer, events: *integer, links: *integer}}
    CutAttribute:
      type: object
      required: [key, value]
      properties:
        key: *string
        value: {$ref: "#/components/schemas/AnyValue"}
        size: {type: integer, description: "The bytes of the whole value, if it is cut."}
        encoding: &encoding {type: string, description: "json: the text is the OTLP/JSON of an array, a map or bytes."}
    ValueRange:
      type: object
      required: [traceId, spanCount, ref, key, size, offset, value]
      properties:
        <<: *ofTrace
        ref: *string
        key: *string
        size: *integer
        offset: *integer
        encoding: *encoding
        value: *string
        nextOffset: {type: integer, description: The last part has none.}

    # Diffs
    DiffRequest:
      type: object
      required: [base, compare]
      properties:
        base: {$ref: "#/components/schemas/DiffInput"}
        compare: {$ref: "#/components/schemas/DiffInput"}
        format: {type: string, enum: [trace-patch-v0, trace-summary-v0-native, trace-summary-v0-composed], description: By default the first.}
    DiffInput:
      type: object
      required: [traceId]
      properties: {traceId: *string, start: &seconds {type: integer, format: int64, description: Unix seconds.}, end: *seconds}
    DiffPatch:
      type: object
      required: [version, base, compare, stats, modified, added, removed]
      properties:
        version: {type: string, const: trace-patch-v0}
        base: {$ref: "#/components/schemas/DiffSide"}
        compare: {$ref: "#/components/schemas/DiffSide"}
        stats:
          type: object
          properties:
            <<: &diffCounts
              {matchedSpans: *integer, modifiedSpans: *integer, addedSpans: *integer, removedSpans: *integer, fieldChanges: *integer, attributeChanges: *integer}
            spanCountA: *integer
            spanCountB: *integer
            eventChanges: *integer
            truncated: {type: boolean, description: Not all changes are listed.}
        modified:
          type: array
          items: {type: object, properties: {span: {$ref: "#/components/schemas/DiffSpan"}, changes: {type: array, items: {$ref: "#/components/schemas/DiffChange"}}}}
        added: {type: array, items: {$ref: "#/components/schemas/DiffEntry"}}
        removed: {type: array, items: {$ref: "#/components/schemas/DiffEntry"}}
        warnings: &problems {type: array, items: {$ref: "#/components/schemas/Problem"}}
    DiffSide:
      type: object
      description: A patch has only the required members.
      required: [traceId, spanCount]
      properties:
        traceId: *string
        spanCount: *integer
        rootService: *string
        rootName: *string
        errorSpanCount: *integer
        durationMs: *integer
        sumSpanDurationMs: *integer
    DiffSpan:
      type: object
      required: [path, service, name, kind]
      properties:
        path: {<<: *integers, description: "Its positions among siblings, from the root down."}
        service: *string
        name: *string
        kind: *string
        duration_nanos: *integer
        status: *string
    DiffChange:
      type: object
      required: [op, target]
      properties:
        op: {type: string, enum: [add, remove, modify]}
        target: {type: object, properties: {type: {type: string, enum: [field, attribute]}, name: *string, scope: *string, key: *string}}
        before: {}
        after: {}
    DiffEntry:
      type: object
      properties:
        target: {type: object, properties: {type: *string, path: *integers, parentPath: *integers, index: *integer}}
        span: {$ref: "#/components/schemas/DiffSpan"}
    Direction: {type: string, enum: [increased, decreased, unchanged]}
    DiffSummary:
      type: object
      required: [version, base, compare, signals, trust, stats, changedServices, services]
      properties:
        version: {type: string, const: trace-summary-v0-native}
        base: {$ref: "#/components/schemas/DiffSide"}
        compare: {$ref: "#/components/schemas/DiffSide"}
        signals:
          type: object
          properties:
            traceLatency: {$ref: "#/components/schemas/Direction"}
            sumSpanDuration: {$ref: "#/components/schemas/Direction"}
            errors: {$ref: "#/components/schemas/Direction"}
            spanCount: {$ref: "#/components/schemas/Direction"}
            structure: {type: string, enum: [changed, unchanged]}
        trust: {type: object, properties: {matchedSpanRatio: *number, structureOverlap: *number}}
        stats:
          type: object
          properties: {<<: *diffCounts, traceLatencyDeltaMs: *integer, sumSpanDurationDeltaMs: *integer, spanCountDelta: *integer, errorSpanDelta: *integer}
        changedServices: *strings
        services:
          type: array
          items: {type: object, properties: {name: *string, sumSpanDurationDeltaMs: *integer, modified: *integer, added: *integer, removed: *integer}}
        warnings: *problems
    DiffComposed:
      type: object
      required: [version, summary]
      properties:
        version: {type: string, const: trace-summary-v0-composed}
        summary: {$ref: "#/components/schemas/DiffSummary"}
        patch: {$ref: "#/components/schemas/DiffPatch"}
        patchOmitted: {type: object, description: Instead of a patch above 64 KiB., properties: {size: *integer, reason: *string}}

    # Searches and metrics
    SearchResponse:
      type: object
      required: [traces]
      properties:
        traces: {type: array, items: {$ref: "#/components/schemas/FoundTrace"}}
        nextCursor: {type: string, description: "With order, if there may be more."}
        <<: *result
    FoundTrace:
      type: object
      required: [traceID]
      properties:
        traceID: {type: string, description: "Hex, without leading zeros unless the tenant has read.left_pad_trace_ids."}
        rootServiceName: *string
        rootTraceName: *string
        startTimeUnixNano: *int64
        durationMs: *integer
        spanSet: {$ref: "#/components/schemas/SpanSet"}
        spanSets: {type: array, items: {$ref: "#/components/schemas/SpanSet"}}
        serviceStats: {type: object, additionalProperties: {$ref: "#/components/schemas/ServiceStats"}}
    ServiceStats: {type: object, properties: {spanCount: *integer, errorCount: *integer}}
    SpanSet:
      type: object
      properties:
        spans: {type: array, items: {$ref: "#/components/schemas/FoundSpan"}}
        matched: {type: integer, description: It also counts the spans that spss leaves out.}
        attributes: *attributes
    FoundSpan:
      type: object
      description: It has the name and the attributes that the query filters on or selects.
      required: [spanID]
      properties: {spanID: *string, name: *string, startTimeUnixNano: *int64, durationNanos: *int64, attributes: *attributes}
    TagsResponse:
      type: object
      properties:
        scopes: {type: array, items: {type: object, properties: {name: *string, tags: *strings}}}
        <<: *result
    TagsResponseV1: {type: object, properties: {tagNames: *strings, <<: *result}}
    TagValuesResponse:
      type: object
      properties:
        tagValues: {type: array, items: {$ref: "#/components/schemas/TagValue"}}
        <<: *result
    TagValue: {type: object, properties: {type: {type: string, description: "string, int, float, bool, keyword or duration."}, value: *string}}
    TagValuesResponseV1: {type: object, properties: {tagValues: *strings, <<: *result}}
    RangeResponse:
      type: object
      required: [series]
      properties:
        series: {type: array, items: {$ref: "#/components/schemas/TimeSeries"}}
        <<: *result
    TimeSeries:
      type: object
      properties:
        labels: *attributes
        samples: {type: array, items: {$ref: "#/components/schemas/Sample"}}
        exemplars: {type: array, items: {$ref: "#/components/schemas/Exemplar"}}
    Sample: {type: object, description: A value of 0 is left out., properties: {timestampMs: *int64, value: *double}}
    Exemplar: {type: object, description: "The label trace:id names its trace.", properties: {labels: *attributes, timestampMs: *int64, value: *double}}
    InstantResponse:
      type: object
      required: [series]
      properties:
        series: {type: array, items: {$ref: "#/components/schemas/InstantSeries"}}
        <<: *result
    InstantSeries: {type: object, description: A value of 0 is left out., properties: {labels: *attributes, value: *double}}

    # Causes
    CausesResponse:
      type: object
      description: Durations are in seconds.
      required: [status, message, traces, baselineTraces, duration, baselineDuration, causes, criticalPath, start, end, baselineStart, baselineEnd]
      properties:
        status: {type: string, enum: [changed, unchanged, insufficient_data]}
        message: *string
        traces: *integer
        baselineTraces: *integer
        incompleteTraces: *integer
        baselineIncompleteTraces: *integer
        duration: *number
        baselineDuration: *number
        errorRatio: {<<: *number, description: The share of the requests whose root has failed.}
        baselineErrorRatio: *number
        minor: {type: boolean, description: "The change is brief, or small for the requests that it affects."}
        harm:
          type: object
          description: What the average request has lost against the baseline's requests of the same endpoint. Present if something has changed.
          properties:
            addedSeconds: {<<: *number, description: "Its own time, and that of processing its messages."}
            addedQueueSeconds: *number
            addedErrorRatio: {<<: *number, description: Failed requests and messages.}
            explainedShare: {<<: *number, description: "How much of all this the listed findings account for, from 0 to 1."}
        truncated: {type: boolean, description: There were too many operations to compare all.}
        causes: {type: array, description: The most likely first. Empty unless something has changed., items: {$ref: "#/components/schemas/Cause"}}
        criticalPath: {type: array, items: {$ref: "#/components/schemas/CriticalTime"}}
        rules: {type: array, description: "The names of the rules that have changed something in the analysis, in their order. Names may come and go with a release.", items: *string}
        <<: &ranges {start: *seconds, end: *seconds, baselineStart: *seconds, baselineEnd: *seconds}
        sampleRate: *number
        baselineSampleRate: *number
        partial: {type: string, description: What could not be read.}
        changedAt: {<<: *integer, description: "With baseline=auto, when the change began, in Unix seconds."}
        endedAt: {<<: *integer, description: "With baseline=auto, when the change ended. Absent while it lasts."}
        deploys: {type: array, description: "With baseline=auto, the versions that appeared around the change.", items: {$ref: "#/components/schemas/Deploy"}}
        changes: {type: array, description: "With baseline=auto. The other fields describe the first.", items: {$ref: "#/components/schemas/Change"}}
        excluded: {type: array, description: The times of other changes that were left out of the sides., items: {$ref: "#/components/schemas/Period"}}
    Period: {type: object, required: [start, end], properties: {start: *seconds, end: *seconds}}
    Change:
      type: object
      required: [changedAt, signal, service, operation, kind, baseline, observed, minor, earlier, message, series]
      properties:
        changedAt: *seconds
        endedAt: {<<: *integer, description: Absent while it lasts.}
        signal: {type: string, enum: [latency, errors, queue_time]}
        service: *string
        operation: {type: string, description: The operation that shows it most clearly. Empty if only the whole service does.}
        kind: *string
        baseline: {<<: *number, description: "Typical seconds, or the error ratio."}
        observed: *number
        baselineMean: {<<: *number, description: "The same as a mean, which shows a slow tail."}
        observedMean: *number
        silent: {type: boolean, description: The operation has no spans any more. The error ratio is that of the requests that it should have had.}
        minor: {type: boolean}
        earlier: {type: array, description: Its earlier occurrences., items: {$ref: "#/components/schemas/Period"}}
        deploy: {$ref: "#/components/schemas/Deploy"}
        message: *string
        series: {type: array, description: Pairs of Unix seconds and the signal's value., items: {type: array, items: *number}}
        meanSeries: {type: array, description: The same as means. Absent for errors., items: {type: array, items: *number}}
    AttributesResponse:
      type: object
      required: [traces, baselineTraces, attributes]
      properties:
        traces: {<<: *integer, description: "The affected traces that were compared, at most 200."}
        baselineTraces: {<<: *integer, description: "The others, at most 1,000."}
        attributes: &distinctive {type: array, description: "The largest difference first, and symptoms last.", items: {$ref: "#/components/schemas/DistinctiveValue"}}
        partial: {type: string, description: What could not be read.}
    DistinctiveValue:
      type: object
      required: [attribute, value, condition, share, baselineShare, symptom]
      properties:
        attribute: {type: string, description: A field of TraceQL.}
        value: *string
        service: {type: string, description: "For a value that names an instance, whose it is."}
        condition: {type: string, description: A condition of TraceQL for the spans with this value.}
        share: {<<: *number, description: Of the affected traces.}
        baselineShare: {<<: *number, description: Of the others.}
        symptom: {type: boolean, description: "It only restates the fault, as a status code does."}
    Cause:
      type: object
      required: [service, score, findings]
      properties:
        service: *string
        score: {<<: *number, description: Scores compare only within one response.}
        findings: {type: array, items: {$ref: "#/components/schemas/Finding"}}
    Finding:
      type: object
      required: [type, service, operation, baseline, observed, unit, message, query]
      properties:
        type: {type: string, enum: [self_time, call_gap, call_count, errors, queue_time]}
        detail: {type: string, enum: [connection_pool, moved_calls, critical_time, silent]}
        <<: &comparison
          competingEndpoint:
            type: object
            description: An endpoint that is new or much busier. A finding shares its service or peer with it, and a critical time has only its spans.
            properties: {service: *string, operation: *string, growth: {<<: *number, description: Its growth against that of the typical endpoint. Absent if it is new.}}
          service: *string
          operation: *string
          kind: *string
          peer: {type: string, description: What the spans call.}
          baseline: *number
          observed: *number
          query: {type: string, description: TraceQL that finds such spans.}
          examples: &traceIds {<<: *strings, description: Trace IDs.}
        unit: {type: string, enum: [seconds, calls, ratio]}
        addedSeconds: {<<: *number, description: What it adds to the average request.}
        endpoint:
          type: object
          description: The endpoint that it affects most, with the mean duration of its requests and what the finding adds to one.
          properties: {service: *string, operation: *string, baseline: *number, observed: *number, addedSeconds: *number}
        baselineExamples: *traceIds
        statement: {type: string, description: The database statement of most of its spans.}
        exception: {type: string, description: The exception of most of its spans.}
        attributes: *distinctive
        newValues: {<<: *distinctive, description: "Of the first finding, values that the operation's traces in the baseline lack."}
        url: {type: string, description: "What most of its client spans request, without the query."}
        retries:
          type: object
          description: The mean number of attempts for one call, and the pauses between them together.
          properties: {attempts: *number, baselineAttempts: *number, backoffSeconds: *number}
        concentratedIn: {type: object, properties: {attribute: *string, value: *string, share: *number}}
        message: *string
    CriticalTime: {type: object, required: [service, operation, baseline, observed], properties: {<<: *comparison, baselineExamples: *traceIds}}
    Deploy: {type: object, required: [service, version, firstSeenAt], properties: {service: *string, version: *string, firstSeenAt: *seconds, rollback: {type: boolean, description: It ran earlier in the range and has come back.}}}

    JsonRpcMessage:
      type: object
      required: [jsonrpc]
      properties:
        jsonrpc: {type: string, const: "2.0"}
        id: {type: [string, integer, "null"]}
        method: *string
        params: *object
        result: *object
        error: {type: object, properties: {code: *integer, message: *string, data: {}}}

    # Jaeger
    JaegerFailure:
      type: object
      required: [errors]
      properties:
        data: {type: "null"}
        <<: &envelope
          total: *integer
          limit: *integer
          offset: *integer
          errors: {type: [array, "null"], description: The code 206 marks a partial result., items: {$ref: "#/components/schemas/JaegerProblem"}}
    JaegerProblem: {type: object, properties: {code: *integer, msg: *string, traceID: *string}}
    JaegerNames: {type: object, required: [data], properties: {data: *strings, <<: *envelope}}
    JaegerOperation: {type: object, required: [name], properties: {name: *string, spanKind: *string}}
    JaegerOperations:
      type: object
      required: [data]
      properties: {data: {type: array, items: {$ref: "#/components/schemas/JaegerOperation"}}, <<: *envelope}
    JaegerDependencies:
      type: object
      required: [data]
      properties:
        data: {type: array, items: {type: object, properties: {parent: *string, child: *string, callCount: *integer, source: *string}}}
        <<: *envelope
    JaegerTraces:
      type: object
      required: [data]
      properties: {data: {type: array, items: {$ref: "#/components/schemas/JaegerTrace"}}, <<: *envelope}
    JaegerTrace:
      type: object
      required: [traceID, spans, processes]
      properties:
        traceID: *string
        spans: {type: array, items: {$ref: "#/components/schemas/JaegerSpan"}}
        processes: {type: object, additionalProperties: {$ref: "#/components/schemas/JaegerProcess"}}
        warnings: &warnings {type: [array, "null"], items: *string}
    JaegerProcess: {type: object, properties: {serviceName: *string, tags: &tags {type: array, items: {$ref: "#/components/schemas/JaegerTag"}}}}
    JaegerTag: {type: object, properties: {key: *string, type: {type: string, enum: [string, bool, int64, float64, binary]}, value: {}}}
    JaegerSpan:
      type: object
      description: Times are in microseconds.
      required: [traceID, spanID, operationName, startTime, duration, processID]
      properties:
        traceID: *string
        spanID: *string
        flags: *integer
        operationName: *string
        references: {type: array, items: {type: object, properties: {refType: *string, traceID: *string, spanID: *string}}}
        startTime: *integer
        duration: *integer
        tags: *tags
        logs: {type: array, items: {type: object, properties: {timestamp: *integer, fields: *tags}}}
        processID: *string
        warnings: *warnings
    JaegerV3Failure: {type: object, required: [error], properties: {error: {type: object, properties: {httpCode: *integer, message: *string}}}}
    JaegerV3Services: {type: object, required: [services], properties: {services: *strings}}
    JaegerV3Operations: {type: object, required: [operations], properties: {operations: {type: array, items: {$ref: "#/components/schemas/JaegerOperation"}}}}
    JaegerV3Traces: {type: object, required: [result], properties: {result: {$ref: "#/components/schemas/Trace"}}}
    JaegerV3Search:
      type: object
      properties:
        query:
          type: object
          properties:
            serviceName: *string
            operationName: *string
            attributes: &textMap {type: object, additionalProperties: *string}
            durationMin: *string
            durationMax: *string
            startTimeMin: {$ref: "#/components/schemas/Moment"}
            startTimeMax: {$ref: "#/components/schemas/Moment"}
            searchDepth: *integer
    JaegerV3Summaries:
      type: object
      required: [summaries]
      properties:
        summaries:
          type: array
          items:
            type: object
            properties:
              traceId: *string
              rootServiceName: *string
              rootOperationName: *string
              minStartTimeUnixNano: *int64
              maxEndTimeUnixNano: *int64
              spanCount: *integer
              errorSpanCount: *integer
              orphanSpanCount: *integer
              services: {type: array, items: {type: object, properties: {name: *string, spanCount: *integer, errorSpanCount: *integer}}}

    # Sampling
    ApiError:
      type: object
      required: [code, message]
      properties: {code: *string, message: *string, details: *problems}
    Problem:
      type: object
      required: [code, message]
      properties:
        code: *string
        message: *string
        path: {type: string, description: The field.}
        column: {type: integer, description: In OTTL or TraceQL.}
    Policy:
      type: object
      required: [name, type]
      properties:
        name: {type: string, maxLength: 128, description: Unique in the set.}
        type: {type: string, description: "See docs/reference/sampling-policies.md#policy-types", examples: [probabilistic, status_code, latency]}
        body: {<<: *object, description: The settings of the type.}
        mode: {type: string, enum: [enforce, shadow, "off"]}
        limit: {type: object, properties: {traces_per_second: *number, spans_per_second: *number, bytes_per_second: *number, percentage: *number}}
        expires_at: *time
        labels: *object
        id: &byServer {type: string, readOnly: true}
        etag: *byServer
        version_created_at: &timeByServer {<<: *time, readOnly: true}
        version_created_by: *byServer
        version_recommendation_id: *byServer
        warnings: {<<: *problems, readOnly: true}
    PolicySet:
      type: object
      description: See docs/reference/sampling-policies.md#settings-of-a-set
      properties:
        <<: &setSettings
          enabled: *boolean
          keep: {type: [string, number], description: "A percentage, such as 5%. It adds a default set of policies."}
          decision: {type: object, properties: {wait: *string}}
          budget: {type: object, properties: {kept_spans_per_second: *number, kept_bytes_per_second: *number}}
          head: {type: object, properties: {percentage: *number}}
          late: {type: object, properties: {retention: *string}}
          randomness: {type: string, enum: [auto, trace_id, hash]}
          hash_salt: *string
          annotate: {type: string, enum: [root, all, none]}
          keep_on_read: *boolean
          inverted: {type: string, enum: [veto, vote]}
          version: &version {<<: *integer, readOnly: true}
          source: {type: string, enum: [configuration, overrides, stored], readOnly: true}
          warnings: {<<: *problems, readOnly: true}
        policies: {type: array, items: {$ref: "#/components/schemas/Policy"}}
        tail_sampling: {<<: *object, description: The block of an OpenTelemetry Collector. Its policies are added.}
        errors: {<<: *problems, readOnly: true, description: Why this release cannot use the stored set.}
    SamplingSettings:
      type: object
      properties:
        <<: *setSettings
        recommendations: &switch {type: object, properties: {enabled: *boolean}}
        anomaly: *switch
        disable_anomaly_policies: {type: boolean, description: The opposite of anomaly.enabled.}
    PolicySetVersion:
      type: object
      required: [version, created_at, policy_set]
      properties:
        version: *integer
        created_at: *time
        policy_set: {description: null after a deletion., oneOf: [{$ref: "#/components/schemas/PolicySet"}, {type: "null"}]}
    Rollback: {type: object, required: [version], properties: {version: {<<: *integer, description: 0 deletes the stored set.}}}
    Decision:
      type: object
      description: The votes and what they rest on are known only of recent traces.
      required: [trace_id, decision]
      properties:
        trace_id: *string
        decision: {type: string, enum: [keep, drop, undecided]}
        decided_at: *time
        policy: {type: string, description: The policy that kept the trace.}
        policy_set_version: *integer
        pinned: *boolean
        probability: *number
        probability_before_limits: *number
        threshold: {type: string, description: "After rate limits. The trace is kept if randomness is at least this, padded with zeros on the right."}
        randomness: *string
        randomness_source: *string
        spans: *integer
        duration_ms: *number
        votes: {type: array, items: {$ref: "#/components/schemas/Vote"}}
        anomaly: {type: string, description: Why anomaly detection selected the trace.}
    Vote:
      type: object
      properties:
        name: *string
        error: {type: string, description: Why the policy abstains.}
        type: *string
        mode: *string
        action: {type: string, description: What the policy does with the traces that it matches.}
        vote: {<<: *number, description: The probability that it does so with this one.}
        reason: *string
    Anomalies:
      type: object
      required: [enabled, episodes]
      properties:
        enabled: {type: boolean, description: The tenant has an anomaly policy.}
        operations: *integer
        operations_with_baseline: *integer
        evaluated_at: *timeOrNull
        episodes: {type: array, items: {$ref: "#/components/schemas/Episode"}}
        incidents: {type: array, items: {$ref: "#/components/schemas/Incident"}}
    Episode:
      type: object
      required: [id, state, type, service, operation, message, started_at, opened_at]
      properties:
        id: *string
        state: {type: string, enum: [open, resolved, closed]}
        type: {type: string, examples: [latency, error_rate]}
        service: *string
        operation: *string
        span_kind: *string
        detail: {type: string, description: "The caller of a new edge, or the type of a new exception."}
        message: *string
        started_at: *time
        opened_at: *time
        last_fired_at: *time
        expires_at: *time
        ended_at: *time
        baseline: *number
        observed: *number
        unit: *string
        quantile: *number
        traces: *integer
        examples: *traceIds
        query: *string
    Incident:
      type: object
      required: [id, state, service, message, started_at, opened_at, episodes, ranges]
      properties:
        id: *string
        state: {type: string, enum: [open, resolved]}
        service: *string
        message: *string
        started_at: *time
        opened_at: *time
        ended_at: *time
        episodes: *strings
        cause: {$ref: "#/components/schemas/Cause"}
        ranges: {type: object, description: The parameters for /api/causes., properties: *ranges}
    PreviewRequest:
      type: object
      properties:
        policy_set: {$ref: "#/components/schemas/PolicySet"}
        lookback: {type: string, description: "From 1s to 1h, by default 5m."}
        max_traces: {type: integer, maximum: 200000, description: "The size of the sample, by default 100,000."}
    Estimate:
      type: object
      description: With its 95 % confidence interval.
      required: [value, low, high]
      properties: {value: *number, low: *number, high: *number}
    Estimates:
      type: object
      required: [traces, spans, bytes]
      properties:
        traces: {$ref: "#/components/schemas/Estimate"}
        spans: {$ref: "#/components/schemas/Estimate"}
        bytes: {$ref: "#/components/schemas/Estimate"}
        examples: {<<: *strings, description: "In a diff, trace IDs."}
    Preview:
      type: object
      description: See docs/operate/sampling-preview.md
      required: [window, source, evaluated_traces, input, kept, keep_rate, current, diff, policies]
      properties:
        window: {type: object, properties: {start: *time, end: *time, seconds: *number}}
        source: {type: string, enum: [recent, stored]}
        evaluated_traces: *integer
        sample_rate: *number
        input: {$ref: "#/components/schemas/Estimates"}
        kept: {$ref: "#/components/schemas/Estimates"}
        keep_rate: {$ref: "#/components/schemas/Estimates"}
        current: {type: object, properties: {version: *integer, kept: {$ref: "#/components/schemas/Estimates"}}}
        diff: {type: object, properties: {added: {$ref: "#/components/schemas/Estimates"}, removed: {$ref: "#/components/schemas/Estimates"}}}
        policies: {type: array, items: {$ref: "#/components/schemas/PolicyPreview"}}
        warnings: *problems
        <<: &ofSamplers
          partial: {type: boolean, description: A sampler did not respond.}
          missing: {type: array, description: The partitions that the result lacks., items: *string}
    PolicyPreview:
      type: object
      properties:
        name: *string
        type: *string
        mode: *string
        action: *string
        matched: {$ref: "#/components/schemas/Estimates"}
        alone: {$ref: "#/components/schemas/Estimates"}
        unique: {$ref: "#/components/schemas/Estimates"}
        won: {$ref: "#/components/schemas/Estimates"}
        errors: {$ref: "#/components/schemas/Estimates"}
        examples: *traceIds
    Recommendation:
      type: object
      required: [id, message, tags, created_at, applied, dismissed, stale, actions]
      properties:
        id: *string
        message: *string
        tags: *strings
        labels: *object
        created_at: *time
        applied: *boolean
        applied_at: *time
        dismissed: *boolean
        dismissed_at: *time
        stale: *boolean
        actions:
          type: array
          items:
            type: object
            properties:
              action: {type: string, enum: [create, update]}
              policy_id: *string
              recommendation_seed_id: *string
              seed: {$ref: "#/components/schemas/Policy"}
    Volume: {type: object, required: [traces, spans, bytes], properties: {traces: *integer, spans: *integer, bytes: *integer}}
    SamplingCounts:
      type: object
      required: [input, kept, policies]
      properties:
        time: {<<: *time, description: The start of the minute. The total has none.}
        input: {$ref: "#/components/schemas/Volume"}
        kept: {$ref: "#/components/schemas/Volume"}
        policies: {type: object, additionalProperties: {$ref: "#/components/schemas/Volume"}}
    SamplingStats:
      type: object
      required: [step_seconds, minutes, total]
      properties:
        step_seconds: *integer
        since: {<<: *time, description: The counts are complete from this time.}
        minutes: {type: array, items: {$ref: "#/components/schemas/SamplingCounts"}}
        total: {$ref: "#/components/schemas/SamplingCounts"}
        <<: *ofSamplers

    # Overrides
    Overrides:
      type: object
      description: See docs/reference/overrides-api.md#fields
      properties:
        forwarders: *strings
        cost_attribution: {type: object, properties: {dimensions: *textMap}}
        metrics_generator: {$ref: "#/components/schemas/GeneratorOverrides"}
    GeneratorOverrides:
      type: object
      properties:
        processors: *strings
        disable_collection: *boolean
        collection_interval: &duration {type: string, examples: [30s]}
        ingestion_time_range_slack: *duration
        trace_id_label_name: *string
        span_name_sanitization: {type: string, description: "Empty, dry_run or enabled."}
        generate_native_histograms: {type: string, description: "classic, native or both."}
        native_histogram_bucket_factor: *number
        native_histogram_max_bucket_number: *integer
        native_histogram_min_reset_duration: *duration
        processor:
          type: object
          properties:
            service_graphs: {$ref: "#/components/schemas/ServiceGraphsOverrides"}
            span_metrics: {$ref: "#/components/schemas/SpanMetricsOverrides"}
            host_info: {type: object, properties: {host_identifiers: *strings, metric_name: *string}}
    ServiceGraphsOverrides:
      type: object
      properties:
        <<: &processor
          dimensions: *strings
          filter_policies: {type: array, items: {$ref: "#/components/schemas/FilterPolicy"}}
          histogram_buckets: {type: array, items: *number}
          span_multiplier_key: *string
          enable_tracestate_span_multiplier: *boolean
        peer_attributes: *strings
        enable_client_server_prefix: *boolean
        enable_messaging_system_latency_histogram: *boolean
        enable_virtual_node_label: *boolean
    SpanMetricsOverrides:
      type: object
      properties:
        <<: *processor
        intrinsic_dimensions: {type: object, additionalProperties: *boolean}
        dimension_mappings: {type: array, items: {type: object, properties: {name: *string, source_labels: *strings, join: *string}}}
        target_info_excluded_dimensions: *strings
        enable_target_info: *boolean
        enable_instance_label: *boolean
    FilterPolicy:
      type: object
      properties:
        include: {$ref: "#/components/schemas/FilterMatch"}
        include_any: {$ref: "#/components/schemas/FilterMatch"}
        exclude: {$ref: "#/components/schemas/FilterMatch"}
    FilterMatch:
      type: object
      properties:
        match_type: {type: string, enum: [strict, regex]}
        attributes: {type: array, items: {type: object, properties: {key: *string, value: {type: [string, number, boolean]}}}}

    # Gateway
    Scope:
      type: string
      enum: ["traces:read", "traces:write", "traces:delete", "adaptive-traces:read", "adaptive-traces:admin", "overrides:read", "overrides:write", operator, admin]
    AccessPolicy:
      type: object
      description: See docs/operate/gateway.md#access-policies
      required: [name, scopes]
      properties:
        <<: &entry {name: *string, display_name: *string, created_at: *timeByServer, updated_at: *timeByServer, version: *version}
        status: {type: string, enum: [active, inactive]}
        scopes: &scopes {type: array, items: {$ref: "#/components/schemas/Scope"}}
        realms: {type: array, items: {$ref: "#/components/schemas/Realm"}}
        write_attributes: {<<: *textMap, description: Resource attributes that replace the client's on every write.}
        limits:
          type: object
          properties: {read_requests_per_second: *integer, concurrent_reads: *integer, write_requests_per_second: *integer, write_bytes_per_second: *integer}
        conditions: {type: object, properties: {source_cidrs: *strings, not_before: *time, not_after: *time, require_label_policy_header: *boolean}}
    Realm:
      type: object
      required: [tenant]
      properties:
        tenant: {type: string, description: "A tenant, or * for all."}
        cluster: &ignored {type: string, description: Ignored.}
        label_policies:
          type: array
          description: A reader sees only the spans that match one of them.
          items: {type: object, required: [selector], properties: {selector: *string}}
        trace_redaction: {type: string, enum: [spans, attributes]}
        allowed_attributes: {<<: *strings, description: "With attributes, what is shown of hidden spans: resource.NAME, span.NAME or span:statusMessage."}
    AccessPolicyPage:
      type: object
      required: [items, next]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/AccessPolicy"}}
        next: &next {type: [string, "null"], description: "For the parameter after, or null on the last page."}
    NewToken:
      type: object
      required: [name, access_policy]
      properties:
        name: {type: string, pattern: "^[a-z0-9_-]{3,64}$"}
        access_policy: *string
        display_name: *string
        expiration: &expiration {type: string, description: "A time in RFC 3339, a duration such as 90d, or never."}
    TokenChange: {type: object, properties: {display_name: *string, status: {type: string, enum: [inactive, revoked], description: Either revokes it.}}}
    TokenRotation:
      type: object
      properties:
        grace: {type: string, description: "How long the old secret works, by default 24h."}
        expiration: *expiration
        discard: {type: string, enum: [previous, current], description: The secret to give up during the grace period of an earlier rotation.}
    Token:
      type: object
      required: [name, access_policy, status, expiration, version]
      properties:
        name: *string
        id: *string
        display_name: *string
        access_policy: *string
        status: {type: string, enum: [active, revoked, expired]}
        expiration: {type: string, description: "A time in RFC 3339, or never."}
        created_at: *time
        created_by: *string
        rotated_at: *timeOrNull
        previous_expiration: *timeOrNull
        revoked_at: *timeOrNull
        version: *integer
        token: {type: string, description: The secret. Only the response to a creation or rotation has it.}
    TokenPage:
      type: object
      required: [items, next]
      properties: {items: {type: array, items: {$ref: "#/components/schemas/Token"}}, next: *next}
    Tenant:
      type: object
      required: [name]
      properties: {<<: *entry, status: {type: string, enum: [active, read_only, inactive]}, cluster: *ignored}
    TenantPage:
      type: object
      required: [items, next]
      properties: {items: {type: array, items: {$ref: "#/components/schemas/Tenant"}}, next: *next}
    Identity:
      type: object
      required: [mode, name, access_policies, scopes, tenants]
      properties:
        mode: *string
        name: *string
        access_policies: *strings
        scopes: *scopes
        tenants: *strings
        expiration: *timeOrNull
        client_token: {type: string, description: The name of a token that was sent beside a JWT.}
    LoginSettings:
      type: object
      required: [modes]
      properties:
        modes: *strings
        oidc: {type: [object, "null"], properties: {authorization_endpoint: *string, client_id: *string, redirect_uri: *string, scope: *string}}
    AuthorizationCode: {type: object, required: [code, code_verifier], properties: {code: *string, code_verifier: *string}}
    Login: {type: object, required: [id_token], properties: {id_token: *string}}

    # Status
    BuildInfo:
      type: object
      required: [version, revision, branch]
      properties:
        version: {type: string, description: The version of Tempo whose API is served.}
        revision: *string
        branch: {type: string, description: It has the version of Vivace.}
        buildUser: *string
        buildDate: *string
        goVersion: *string
    Flush:
      type: object
      properties:
        done: *boolean
        waitingFor: *string
        progress: *object
    SchedulerStatus:
      type: object
      required: [active, jobs, backlog, redactions]
      properties:
        active: *boolean
        role: *string
        counts: {type: object, description: The jobs in each state., additionalProperties: *integer}
        jobs:
          type: array
          items:
            type: object
            properties: {id: *string, tenant: *string, type: *string, state: *string, worker: *string, failures: *integer, error: *string}
        backlog: {type: array, items: {type: object, properties: {tenant: *string, blocks: *integer, bytes: *integer, oldestSeconds: *integer}}}
        redactions: {type: array, items: {type: object, properties: {tenant: *string, batch: *string, state: *string, waitingFor: *string}}}
    Queries:
      type: object
      required: [queries]
      properties:
        queries:
          type: array
          items:
            type: object
            properties:
              id: *string
              state: {type: string, enum: [running, queued, limited, waiting_for_memory, waiting_for_client, waiting_for_equal_query]}
              tenant: *string
              principal: *string
              operation: {type: string, enum: [search, metadata, metrics]}
              query: {type: string, description: "Its first 2,048 bytes."}
              start: {type: integer, description: Unix seconds.}
              end: {type: integer, description: Unix seconds.}
              ageSeconds: *number
              cpuSeconds: *number
              completedJobs: *integer
              inspectedBytes: *integer
              memoryBytes: *integer
              restarts: *integer
    TenantsWithOverrides:
      type: object
      required: [tenants]
      properties:
        now: *time
        tenants:
          type: array
          items: {type: object, properties: {name: *string, has_runtime_overrides: *boolean, has_user_configurable_overrides: *boolean}}
    EffectiveOverrides:
      type: object
      required: [tenant, runtime_overrides]
      properties:
        now: *time
        tenant: *string
        runtime_overrides: {type: string, description: YAML.}
        user_configurable_overrides: {oneOf: [{$ref: "#/components/schemas/Overrides"}, {type: "null"}]}
        using_default_or_wildcard_runtime_overrides: *boolean
    Ring:
      type: object
      required: [shards]
      properties:
        now: *time
        shards:
          type: array
          items:
            type: object
            properties:
              {id: *string, state: *string, address: *string, zone: *string, timestamp: *time, registered_timestamp: *time, read_only: *boolean, tokens: *integers}
    PartitionRing:
      type: object
      required: [partitions]
      properties:
        partitions:
          type: array
          items:
            type: object
            properties:
              id: *integer
              state: {type: integer, description: "1 is pending, 2 active and 3 inactive."}
              state_timestamp: *time
              state_change_locked: *boolean
              corrupted: {type: boolean, description: "It has owners, but the ring has lost it."}
              owner_ids: *strings
              tokens: *integers
    PartitionDownscale:
      type: object
      required: [timestamp, state]
      properties:
        state: {type: string, examples: [PartitionInactive]}
        timestamp: {<<: *integer, description: "Since when the partition has its state, in Unix seconds; 0 while it is active."}
