"""Every operation is called, and its responses are as described. `Api.call` does the checking."""

import time

import pytest
from conftest import eventually
from description import OPERATIONS, seen

JSON = {"Accept": "application/json"}
ANY = {"If-Match": "*"}
# They need a live store of a cluster.
ABSENT = {name for name, operation in OPERATIONS.items() if "downscale" in operation.path}
# Only their errors are checked. They need a cluster, an OIDC provider, a slow query or minutes of traffic, or always fail.
NEVER_SUCCEED = {
    "cancelQuery",
    "changePartition",
    "closeEpisode",
    "forgetBackendWorker",
    "forgetDistributor",
    "forgetLiveStore",
    "jaegerArchiveTrace",
    "jaegerGetMetrics",
    "redeemCode",
}


def trace(trace_id, children=12):
    """A root that has every field of OTLP, and children that fail."""
    now = time.time_ns() - 5 * 10**9
    text = {"stringValue": "x" * 300}
    values = [text, {"boolValue": True}, {"intValue": "7"}, {"doubleValue": 0.5}, {"doubleValue": "NaN"}, {"bytesValue": "AQI="}]
    values += [{"arrayValue": {"values": [text]}}, {"kvlistValue": {"values": [{"key": "k", "value": text}]}}]
    attributes = [{"key": f"a{at}", "value": value} for at, value in enumerate(values)]
    attributes.append({"key": "gen_ai.request.model", "value": {"stringValue": "small"}})
    rich = {"attributes": attributes, "droppedAttributesCount": 1}
    times = {"traceId": trace_id, "startTimeUnixNano": str(now), "endTimeUnixNano": str(now + children * 10**7)}
    root = times | rich | {"spanId": "01" * 8, "name": "root", "kind": 2, "traceState": "a=b", "flags": 1}
    root["events"] = [rich | {"name": "event", "timeUnixNano": str(now)}]
    root["links"] = [rich | {"traceId": "ab" * 16, "spanId": "cd" * 8, "traceState": "a=b", "flags": 1}]
    root |= {"droppedEventsCount": 1, "droppedLinksCount": 1}
    child = times | {"parentSpanId": "01" * 8, "name": "child", "status": {"code": 2, "message": "failed"}}
    spans = [root] + [child | {"spanId": f"{at + 2:016x}"} for at in range(children)]
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": "cart"}}], "droppedAttributesCount": 1}
    scope = {"scope": rich | {"name": "library", "version": "1"}, "spans": spans, "schemaUrl": "urn:scope"}
    return {"resourceSpans": [{"resource": resource, "scopeSpans": [scope], "schemaUrl": "urn:resource"}]}


@pytest.fixture(scope="module")
def one(guarded):
    """The ID of a stored trace, as an argument."""
    guarded.call("exportTraces", body=trace("1a" * 16))
    return {"traceID": "1a" * 16}


def test_ingest(guarded):
    half = trace("1b" * 16)
    half["resourceSpans"][0]["scopeSpans"][0]["spans"][1]["spanId"] = "00" * 8
    assert guarded.call("exportTraces", body=half)["partialSuccess"]["rejectedSpans"] == "1"
    guarded.call("exportTraces", body=trace("00" * 16), status=400)
    guarded.call("exportTraces", headers={"Content-Type": "text/plain"}, status=415)


def test_lookups(guarded, one):
    assert guarded.call("getTrace", one | {"stats": "all"})["trace"]["resourceSpans"]
    assert guarded.call("getTrace", one | {"span_pruning": True})["status"] == "PARTIAL"
    assert guarded.call("getTrace", {"traceID": "f"})["trace"] == {}
    for accept in ("application/protobuf", "application/vnd.grafana.llm"):
        guarded.call("getTrace", one, headers={"Accept": accept})
    assert guarded.call("getTraceV1", one)["batches"]
    assert guarded.call("getTraceSummary", one)["models"]
    assert guarded.call("listChildren", one | {"parent": "01" * 8})["groups"]
    assert guarded.call("listChildren", one | {"parent": "01" * 8, "fold": 0, "limit": 2})["nextCursor"]
    assert guarded.call("listSpans", one | {"ancestors": True, "maxValueBytes": 100})["spans"]
    assert guarded.call("listSpans", one | {"span": ["01" * 8, "ff" * 8], "key": ["a*"]})["notFound"]
    assert guarded.call("listSpans", one | {"span": ["01" * 8], "attribute": "a6", "length": 5})["nextOffset"]
    for name in ("getTraceV1", "getTraceSummary", "listChildren", "listSpans", "jaegerGetTrace", "jaegerV3GetTrace"):
        guarded.call(name, {"traceID": "f"}, status=404)


def test_diffs(guarded, one):
    guarded.call("exportTraces", body=trace("1c" * 16, children=3))
    sides = [{"traceId": one["traceID"]}, {"traceId": "1c" * 16}]
    for form in ("trace-patch-v0", "trace-summary-v0-native", "trace-summary-v0-composed"):
        for base, compare in (sides, sides[::-1]):
            guarded.call("diffTraces", body={"base": base, "compare": compare, "format": form})
    guarded.call("diffTraces", body={"base": sides[0], "compare": {"traceId": "f"}}, status=404)


def test_queries(demo):
    hour = {"since": "1h", "stats": "all"}
    query = "{ status = error } | by(name) | count() > 0 | select(span.http.route)"
    assert demo.call("search", hour | {"q": query, "order": "slowest", "limit": 2})["nextCursor"]
    assert demo.call("search", {"tags": "service.name=stock", "minDuration": "1ms"})["traces"]
    assert demo.call("listTags", hour)["scopes"]
    assert demo.call("listTagsV1", hour)["tagNames"]
    assert demo.call("listTagValues", hour | {"tagName": "resource.service.name"})["tagValues"]
    assert demo.call("listTagValuesV1", hour | {"tagName": "service.name"})["tagValues"]
    assert demo.call("queryRange", hour | {"q": "{} | quantile_over_time(duration, .9)", "step": "5m"})["series"][0]["exemplars"]
    assert demo.call("queryInstant", hour | {"q": "{} | rate() by (name)", "maxSeries": 2})["status"] == "PARTIAL"
    assert demo.call("findCauses")["causes"]
    assert demo.call("findCauses", {"since": "1h", "baseline": "auto"})["deploys"]
    assert demo.call("findAttributes", {"q": "{ status = error }", "since": "1h"})["attributes"]
    assert demo.call("findCauses", {"q": "{ false }"})["status"] == "insufficient_data"
    for name in ("search", "queryRange", "queryInstant", "findCauses"):
        demo.call(name, {"q": "{ wrong"}, status=400)


def test_jaeger(guarded, demo, one):
    cart = {"service": "cart"}
    assert guarded.call("jaegerListServices")["data"]
    assert guarded.call("jaegerV3ListServices")["services"]
    for name in ("jaegerListOperationNames", "jaegerListOperations", "jaegerSearch", "jaegerSearchWithoutPrefix"):
        assert guarded.call(name, cart)["data"]
    assert guarded.call("jaegerSearch", {"traceID": [one["traceID"], "f"]})["errors"]
    assert guarded.call("jaegerV3ListOperations", cart)["operations"]
    for name in ("jaegerGetTrace", "jaegerV3GetTrace"):
        guarded.call(name, one)
    for name in ("jaegerV3Search", "jaegerV3Summarize"):
        guarded.call(name, {"query.serviceName": "cart"})
        guarded.call(f"{name}ByBody", body={"query": {"serviceName": "cart", "attributes": {"a2": "7"}, "searchDepth": 1}})
    assert demo.call("jaegerListDependencies", {"lookback": 60_000})["data"]
    assert guarded.call("jaegerTransform", body=trace("1d" * 16))["data"]
    guarded.call("jaegerGetMetrics", {"name": "calls"}, status=501)
    guarded.call("jaegerArchiveTrace", one, status=501)


def test_parameters_are_those_that_the_server_reads(guarded, one):
    """It ignores unknown parameters, so a wrong name would go unnoticed. It refuses a wrong value of a known one."""
    now = int(time.time())
    span = {"span": ["01" * 8], "attribute": "a0"}
    baseline = {"baselineStart": str(now - 900), "baselineEnd": str(now - 600)}
    beside = {
        "spss": {"q": "{ true }"},
        "match_depth": {"q": "{ true }"},
        "keep_hierarchy": {"q": "{ true }"},
        "ancestor_depth": {"q": "{ true }", "keep_hierarchy": True},
        "span_pruning_min_spans": {"span_pruning": True},
        "span_pruning_max_parent_depth": {"span_pruning": True},
        "maxAncestors": {"ancestors": True},
        "offset": span,
        "length": span,
        "baselineStart": baseline,
        "baselineEnd": baseline,
    }
    required = one | {"tagName": "name", "service": "cart", "q": "{} | rate()", "endpoint": "config"}
    accepted = []
    for name, operation in OPERATIONS.items():
        for key, parameter in operation.parameters.items():
            schema = parameter["schema"]
            is_free_text = schema == {"type": "string"} or schema.get("type") == "array"
            if operation.method != "get" or parameter["in"] != "query" or is_free_text or key == "stats":
                continue
            arguments = {other: required[other] for other, its in operation.parameters.items() if its.get("required")} | beside.get(key, {})
            arguments |= {"q": "{ true }"} if name == "findAttributes" else {}
            headers = {"Accept": "application/vnd.grafana.llm"} if (name, key) == ("getTrace", "maxBytes") else None
            valid = guarded.send(name, arguments, headers=headers)
            assert valid.status_code in (200, 404), (name, key, valid.text)
            if guarded.send(name, arguments | {key: "wrong"}, headers=headers).status_code == valid.status_code:
                accepted.append(f"{name}: {key}")
    assert not accepted


def test_sampling(guarded):
    (first, *_) = guarded.call("listRecommendations", {"refresh": True})
    guarded.call("dismissRecommendation", {"id": first["id"]})
    guarded.call("applyRecommendation", {"id": first["id"]})
    guarded.call("dismissRecommendation", {"id": first["id"]}, status=409)
    assert guarded.call("listPolicies")

    policy = {"name": "failed", "type": "status_code", "body": {"status_codes": ["ERROR"]}, "limit": {"traces_per_second": 100}}
    policy |= {"labels": {"team": "cart"}, "expires_at": "2100-01-01T00:00:00Z"}
    settings = {"decision": {"wait": "100ms"}, "budget": {"kept_spans_per_second": 10000}, "keep_on_read": True, "hash_salt": "salt"}
    policies = [{"name": "anomalies", "type": "anomaly"}, {"name": "rare", "type": "diversity"}]
    guarded.call("replacePolicySet", body=settings, status=428)
    guarded.call("replacePolicySet", {"If-Match": '"99"'}, settings, status=412)
    guarded.call("replacePolicySet", ANY | {"dry_run": True}, {"keep": "5%", "inverted": "veto"})
    guarded.call("replacePolicySet", ANY, settings | {"policies": policies})
    guarded.call("createPolicy", {"dry_run": True}, policy)
    created = {"id": guarded.call("createPolicy", body=policy, status=201)["id"]}
    guarded.call("createPolicy", body=policy, status=409)
    wrong = {"name": "wrong", "type": "traceql_condition", "body": {"query": "{ wrong"}}
    assert guarded.call("createPolicy", body=wrong, status=422)["details"][0]["column"]
    guarded.call("replacePolicy", created, guarded.call("getPolicy", created) | {"mode": "enforce"})
    guarded.call("changeSamplingSettings", body=guarded.call("getSamplingSettings") | {"annotate": "all"})
    version = guarded.call("getPolicySet")["version"]

    sampled = {"id": "2a" * 16}
    guarded.call("exportTraces", body=trace(sampled["id"]))
    eventually(lambda: guarded.send("getDecision", sampled).json().get("decision") == "keep")
    assert guarded.call("getDecision", sampled)["votes"]
    guarded.call("pinTrace", sampled)
    guarded.call("pinTrace", {"id": "f"}, status=404)
    guarded.call("getSamplingStats", {"minutes": 2})
    assert guarded.call("previewPolicySet", body={"policy_set": {"keep": "5%"}, "lookback": "1m", "max_traces": 100})["policies"]
    assert guarded.call("listAnomalies")["enabled"]
    guarded.call("closeEpisode", {"id": "f"}, status=404)

    guarded.call("deletePolicy", created | {"dry_run": True})
    guarded.call("deletePolicy", created, status=204)
    guarded.call("getPolicy", created, status=404)
    guarded.call("rollBackPolicySet", body={"version": version})
    guarded.call("deletePolicySet", {"dry_run": True})
    guarded.call("deletePolicySet", status=204)
    assert guarded.call("listPolicySetVersions")[0]["policy_set"] is None


def test_overrides(guarded):
    match = {"match_type": "strict", "attributes": [{"key": "span.kept", "value": True}]}
    processors = {"span_metrics": {"filter_policies": [{"include": match}], "histogram_buckets": [0.1, 1]}}
    document = {"metrics_generator": {"collection_interval": "30s", "processor": processors}}
    guarded.call("getOverrides", status=404)
    guarded.call("replaceOverrides", {"If-Match": "0"}, document)
    guarded.call("replaceOverrides", {"If-Match": "0"}, document, status=412)
    guarded.call("patchOverrides", body={"cost_attribution": {"dimensions": {"service.name": ""}}})
    guarded.call("patchOverrides", body={"wrong": 1}, status=400)
    guarded.call("getOverrides", {"scope": "merged"})
    eventually(lambda: guarded.call("getEffectiveOverrides", JSON | {"tenant": "shop"})["user_configurable_overrides"])
    assert guarded.call("listTenantsWithOverrides", JSON)["tenants"]
    assert guarded.send("deleteOverrides", {}).status_code == 428
    guarded.call("deleteOverrides", ANY)
    guarded.call("deleteOverrides", ANY, status=404)


def test_gateway(guarded):
    name = {"name": "team"}
    realm = {"tenant": "shop", "label_policies": [{"selector": "{ resource.a = 1 }"}], "trace_redaction": "attributes", "allowed_attributes": ["span.a"]}
    policy = name | {"scopes": ["traces:read", "traces:write"], "realms": [realm], "write_attributes": {"a": "b"}}
    policy |= {"limits": {"concurrent_reads": 8}, "conditions": {"source_cidrs": ["127.0.0.0/8"], "not_after": "2100-01-01T00:00:00Z"}}
    for kind, body in (("AccessPolicy", policy), ("Token", name | {"access_policy": "team", "expiration": "1d"}), ("Tenant", name)):
        guarded.call(f"get{kind}", name, status=404)
        guarded.call(f"create{kind}", body=body)
        guarded.call(f"create{kind}", body=body, status=409)
        guarded.call(f"get{kind}", name)
    guarded.call("createToken", body={"name": "other", "access_policy": "none"}, status=422)
    guarded.call("replaceAccessPolicy", name | {"If-Match": '"0"'}, policy, status=412)
    guarded.call("replaceAccessPolicy", name | ANY, policy)
    guarded.call("replaceTenant", name | ANY, name | {"status": "read_only"})
    guarded.call("changeToken", name | ANY, {"display_name": "Team"})
    secret = guarded.call("rotateToken", name, {"grace": "1h"})["token"]
    assert guarded.call("whoami", token=secret)["name"] == "team"
    for operation in ("revokeToken", "deactivateTenant"):
        assert guarded.send(operation, name).status_code == 428
        guarded.call(operation, name | ANY, status=204)
    for operation in ("listAccessPolicies", "listTokens", "listTenants"):
        assert guarded.call(operation, {"include-non-active": True})["items"]
    guarded.call("deleteAccessPolicy", name | ANY | {"cascade": "revoke"}, status=204)
    guarded.call("getLoginSettings", token="")
    guarded.call("redeemCode", body={"code": "a", "code_verifier": "b"}, token="", status=404)


def test_status(guarded):
    for name in ("checkReadiness", "echo", "getBuildInfo", "getMetrics", "getUsageMetrics", "getStatus", "getUsageStats", "getOpenapi"):
        guarded.call(name)
    guarded.call("listGossipMembers")
    guarded.call("recordCpuProfile", {"seconds": 1})
    assert guarded.call("listQueries", JSON) == {"queries": []}
    guarded.call("cancelQuery", {"id": "1"}, status=404)
    for section in OPERATIONS["getStatusSection"].parameters["endpoint"]["schema"]["enum"]:
        guarded.call("getStatusSection", {"endpoint": section})
    for name in ("getSchedulerStatus", "getLiveStoreRing", "getDistributorRing", "getBackendWorkerRing", "getPartitionRing"):
        assert isinstance(guarded.call(name, JSON), dict)
        guarded.call(name, {"Accept": "text/html"})
    for name in ("forgetLiveStore", "forgetDistributor", "forgetBackendWorker"):
        guarded.call(name, {"forget": "other"}, status=409)
    guarded.call("changePartition", {"partition_id": 0, "action": "state_change_lock"}, status=409)


def test_flush(guarded):
    progress = guarded.send("flush", {}).json()
    for _ in range(8):
        if not progress["done"]:
            progress = guarded.send("flush", {}, progress).json()
    assert progress["done"], progress


def test_mcp(guarded):
    assert guarded.call("sendMcpMessage", body={"jsonrpc": "2.0", "id": 1, "method": "tools/list"})["result"]
    assert guarded.call("sendMcpMessage", body={"jsonrpc": "2.0", "id": 1, "method": "wrong"})["error"]
    guarded.call("sendMcpMessage", body={"jsonrpc": "2.0", "method": "notifications/initialized"}, status=202)


def test_refusals_of_the_gate(guarded):
    guarded.call("createAccessPolicy", body={"name": "delete", "scopes": ["traces:delete"], "realms": [{"tenant": "shop"}]})
    useless = guarded.call("createToken", body={"name": "delete", "access_policy": "delete"})["token"]
    for name, operation in OPERATIONS.items():
        if name in ABSENT or not operation.security:
            continue
        arguments = {key: "f" for key, parameter in operation.parameters.items() if parameter["in"] == "path"}
        body = operation.body and {}
        assert guarded.send(name, arguments, body, token="").status_code == 401, name
        assert guarded.send(name, arguments, body, token=useless).status_code == (200 if name == "whoami" else 403), name


def test_every_operation_was_called():
    """It needs the tests above."""
    assert OPERATIONS.keys() - seen.keys() == ABSENT
    assert {name for name, statuses in seen.items() if min(statuses) >= 300} == NEVER_SUCCEED
