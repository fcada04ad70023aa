"""Runs each line of standard input in an embedded ClickHouse, and prints its result and cost as a line of JSON.

Usage: session.py DATA_FOLDER
"""

import importlib
import json
import sys
import time


def main() -> None:
    # Imported by name, since the linters run without chdb.
    session = importlib.import_module("chdb.session").Session(sys.argv[1])
    for statement in sys.stdin:
        began, used = time.perf_counter(), time.process_time()
        result = session.query(statement, "TabSeparatedRaw")
        ms, cpu_ms = (time.perf_counter() - began) * 1e3, (time.process_time() - used) * 1e3
        print(json.dumps({"rows": result.bytes().decode(), "ms": ms, "cpu_ms": cpu_ms}), flush=True)
    session.close()


if __name__ == "__main__":
    main()
