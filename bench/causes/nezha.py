#!/usr/bin/env python3
"""Scores /api/causes on recorded, labelled latency faults; see README.md. Prints a table, and each fault that is not ranked first."""

import argparse
import json
import subprocess
from pathlib import Path

from server import get, running

# By day: the file, and a range without a fault in Unix seconds.
RECORDINGS = {
    "2023-01-30": ("trainticket-2023-01-30.pb.zst", 1675078730, 1675078795),
    "2023-01-29": ("trainticket-2023-01-29.pb.zst", 1674982090, 1674982270),
    "2022-08-23": ("boutique-2022-08-23.pb.zst", 1661273965, 1661274030),
}
# These leave no mark in spans without a status.
FAULTS_IN_CODE = ("return", "exception")


def score(binary: Path, data: Path, http: int, otlp: int) -> None:
    labels, misses = json.loads((data / "labels.json").read_text()), []
    print("| recording | latency faults | first | in the first three |\n|---|---|---|---|")
    for day, (file, baseline_start, baseline_end) in RECORDINGS.items():
        subprocess.run([binary, "import", "--quiet", "--server", f"http://127.0.0.1:{otlp}", data / file], check=True, stdout=subprocess.DEVNULL)
        faults = first = three = 0
        for fault in labels[day]:
            window = {"start": fault["start"], "end": fault["end"]}
            # Not all labelled faults have traces.
            if fault["type"] in FAULTS_IN_CODE or len(json.loads(get(http, "/api/search", q="{}", limit=10, **window)).get("traces", [])) < 10:
                continue
            report = json.loads(get(http, "/api/causes", baselineStart=baseline_start, baselineEnd=baseline_end, **window))
            services = [cause["service"] for cause in report["causes"][:3]]
            faults, first, three = faults + 1, first + (fault["service"] in services[:1]), three + (fault["service"] in services)
            if fault["service"] not in services[:1]:
                misses.append(f"{fault['start']} {fault['type']} in {fault['service']}: {report['status']} {services}")
        print(f"| {file.removesuffix('.pb.zst')} | {faults} | {first} | {three} |")
    print("", *misses, sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the vivace binary")
    parser.add_argument("data", type=Path, help="the folder with labels.json and the recordings")
    arguments = parser.parse_args()
    with running(arguments.binary) as (http, otlp):
        score(arguments.binary.resolve(), arguments.data, http, otlp)


if __name__ == "__main__":
    main()
