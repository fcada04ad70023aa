"""promtool fires and silences each alert, and each alert has what whoever is on call needs."""

import os
import re
import subprocess

import pytest
import yaml
from cases import CASES
from sources import ALERTS_FILE, ROOT, RULES, metric_names, selectors

NAMES = [rule["alert"] for rule in RULES]


def promtool(*arguments):
    done = subprocess.run([f"{os.environ['VIVACE_TEST_PROMETHEUS']}/debian/promtool", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def parse(labels):
    return dict(re.findall(r'(\w+)="([^"]*)"', labels))


def written(name, labels):
    return name + "{" + ", ".join(f'{key}="{value}"' for key, value in labels.items()) + "}"


def inputs(case, installation):
    series, targets = [], set()
    for line in case.series:
        name, labels, values = re.fullmatch(r"(\w+)(\{.*\})? +(.*)", line).groups()
        labels = {"job": "vivace", "instance": "a"} | parse(labels or "") | installation
        targets.add((labels["job"], labels["instance"]))
        series.append({"series": written(name, labels), "values": values})
    for job, instance in sorted(targets) if case.vivace else []:
        labels = {"job": job, "instance": instance} | installation
        series.append({"series": written("vivace_memory_limit_bytes", labels), "values": f"100x{case.minutes}"})
    return series


def expectations(rule, case, installation):
    firing = written("ALERTS", {"alertstate": "firing"} | installation)

    def expect(expr, minute, samples):
        # The comment puts the name of the case into promtool's report.
        return {"expr": f"{expr} # {case.why}", "eval_time": f"{minute}m", "exp_samples": samples}

    if case.fires is None:
        return [expect(f"count_over_time({firing}[1d])", case.minutes, [])]
    labels = {"alertname": rule["alert"], "alertstate": "firing"} | rule["labels"] | parse(case.labels) | installation
    fires = expect(firing, case.fires, [{"labels": written("ALERTS", labels), "value": 1}])
    return [fires] + ([expect(firing, case.resolves, [])] if case.resolves else [])


@pytest.mark.parametrize("rule", RULES, ids=NAMES)
def test_promtool_fires_and_silences(rule, tmp_path):
    cases = CASES[rule["alert"]]
    assert any(case.fires is not None for case in cases), "no case fires it"
    assert any(case.fires is None for case in cases), "no case leaves it silent"
    # Each case alone, as a plain scrape configuration labels it. Then all in one Prometheus, told apart by one label.
    groups = [[(case, {})] for case in cases]
    for label, other in [("cluster", "namespace"), ("namespace", "cluster")]:
        groups.append([(case, {label: f"case-{number}", other: "shared"}) for number, case in enumerate(cases)])
    tests = [
        {
            "interval": "1m",
            "input_series": [series for case, installation in group for series in inputs(case, installation)],
            "promql_expr_test": [test for case, installation in group for test in expectations(rule, case, installation)],
        }
        for group in groups
    ]
    (tmp_path / "rule.yaml").write_text(yaml.safe_dump({"groups": [{"name": "one", "rules": [rule]}]}))
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"rule_files": ["rule.yaml"], "evaluation_interval": "1m", "tests": tests}))
    promtool("test", "rules", tmp_path / "test.yaml")


def test_the_file_is_valid():
    promtool("check", "rules", "--lint-fatal", ALERTS_FILE)
    assert sorted(NAMES) == sorted(CASES)


@pytest.mark.parametrize("rule", RULES, ids=NAMES)
def test_annotations(rule):
    assert rule["labels"]["severity"] in ("critical", "warning")
    annotations = rule["annotations"]
    assert annotations["runbook"] == f"docs/operate/troubleshooting.md#{rule['alert'].lower()}"
    named = set(re.findall(r"\{\{ \$labels\.(\w+)", annotations["summary"] + annotations["description"]))
    for case in CASES[rule["alert"]]:
        assert case.fires is None or named <= set(parse(case.labels)), case.why


def test_each_alert_has_a_runbook_and_each_runbook_an_alert():
    runbooks = re.findall(r"^### (Vivace\w+)\n\n[^#\n]", (ROOT / "docs/operate/troubleshooting.md").read_text(), re.MULTILINE)
    assert runbooks == NAMES


def test_the_manual_lists_each_alert_with_its_severity():
    rows = re.findall(r"^\| \[(Vivace\w+)\]\(troubleshooting\.md#(\w+)\) \| (\w+) \|", (ROOT / "docs/operate/monitoring.md").read_text(), re.MULTILINE)
    assert rows == [(rule["alert"], rule["alert"].lower(), rule["labels"]["severity"]) for rule in RULES]


def test_selectors_are_found():
    expr = 'sum by (job) (rate(a_total{b="c"}[5m] offset 1h)) > on (job) group_left label_replace(d, "e", "f", "", "") or time()'
    assert selectors(expr) == {("a_total", '{b="c"}'), ("d", "")}


def test_the_server_has_each_metric_of_alerts_and_panels():
    """Finds a renamed metric without a cluster. The soak checks names and labels against real targets."""
    files = [file for folder in ("components", "shards") for file in (ROOT / folder).glob("**/src/**/*.rs") if "tests" not in str(file.relative_to(ROOT))]
    literals = [set(re.findall(r'"([a-z_]+)["{]', file.read_text().split("#[cfg(test)]\nmod tests {")[0])) for file in files]

    def is_registered(name):
        # Some files put their names together from a prefix and a suffix.
        return any(name in own or any(name[:cut] in own and name[cut:] in own for cut in range(len(name))) for own in literals)

    assert [name for name in sorted(metric_names()) if not is_registered(name) and not is_registered(re.sub("_(bucket|sum|count|total)$", "", name))] == []
