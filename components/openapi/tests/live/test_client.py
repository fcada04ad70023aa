"""The served description is valid, and a client that is generated from it works."""

import importlib
import json
import subprocess
import sys
from http import HTTPStatus

import pytest
from description import OPERATIONS, SOURCE, check
from openapi_spec_validator import OpenAPIV31SpecValidator


def nulls(node, path=""):
    children = node.items() if isinstance(node, dict) else enumerate(node) if isinstance(node, list) else []
    return [path] if node is None else [found for key, child in children for found in nulls(child, f"{path}/{key}")]


def test_the_served_description_is_the_source_and_valid(demo):
    # An unquoted comma inside {…} makes a key without a value.
    assert not nulls(SOURCE)
    version = demo.call("getBuildInfo")["branch"].removeprefix("vivace-")
    expected = {key: value for key, value in SOURCE.items() if key != "x-shared"}
    assert demo.served == expected | {"info": SOURCE["info"] | {"version": version}}
    OpenAPIV31SpecValidator(demo.served).validate()


def test_a_member_that_is_not_described_is_noticed():
    with pytest.raises(AssertionError, match="'new' was unexpected"):
        check({"traces": [{"traceID": "1", "new": 1}]}, {"$ref": "#/components/schemas/SearchResponse"}, "search")


def test_a_generated_client_finds_the_incident_of_the_demo(demo, tmp_path, monkeypatch):
    (tmp_path / "openapi.json").write_text(json.dumps(demo.served))
    # Formatting the code would take longer than generating it.
    config = {"post_hooks": [], "content_type_overrides": {"application/x-protobuf": "application/octet-stream"}}
    (tmp_path / "config.json").write_text(json.dumps(config))
    generate = "-m openapi_python_client generate --path openapi.json --config config.json --meta none --fail-on-warning"
    subprocess.run([sys.executable, *generate.split()], cwd=tmp_path, check=True)
    assert len(list(tmp_path.glob("vivace_client/api/*/[a-z]*.py"))) == len(OPERATIONS)
    monkeypatch.syspath_prepend(tmp_path)
    package, models = map(importlib.import_module, ("vivace_client", "vivace_client.models"))

    def call(name, *arguments, url=demo.url, **options):
        with package.Client(url, httpx_args={"trust_env": False}) as client:
            response = importlib.import_module(f"vivace_client.api.{name}").sync_detailed(*arguments, client=client, **options)
        assert response.status_code == HTTPStatus.OK, response.content
        return response.parsed

    report = call("causes.find_causes", since="1h", baseline=models.FindCausesBaseline.AUTO)
    assert report.status == models.CausesResponseStatus.CHANGED
    assert report.baseline_start < report.changed_at < report.end
    finding = report.causes[0].findings[0]
    (found,) = call("search.search", q=finding.query, since="1h", limit=1).traces
    summary = call("traces.get_trace_summary", found.trace_id)
    assert finding.service in [one.service for one in summary.services]
    assert call("traces.list_spans", found.trace_id).match_count == summary.span_count
    assert call("metrics.query_range", q=f"{finding.query} | rate()").series[0].samples
    assert call("sampling.get_policy_set").policies == []
    assert call("status.get_scheduler_status").redactions == []

    trace = call("traces.get_trace", found.trace_id).trace
    spans = [span for resource in trace.resource_spans for scope in resource.scope_spans for span in scope.spans]
    for span in spans:
        span.trace_id = "3a" * 16
    call("ingest.export_traces", url=demo.otlp_url, body=trace)
    assert call("traces.get_trace_summary", "3a" * 16).span_count == len(spans)
