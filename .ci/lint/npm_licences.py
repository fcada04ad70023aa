"""Checks the licences of the npm packages in the explorer's bundle against deny.toml.

usage: npm_licences.py [EXPLORER_FOLDER]
"""

import json
import re
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent


def is_allowed(expression: str, allowed: set[str]) -> bool:
    """Evaluates an SPDX expression, innermost parentheses first."""
    if group := re.search(r"\(([^()]*)\)", expression):
        value = min(allowed) if is_allowed(group[1], allowed) else "refused"
        return is_allowed(expression.replace(group[0], value), allowed)
    return any(all(name in allowed for name in choice.split(" AND ")) for choice in expression.split(" OR "))


def main() -> int:
    explorer = Path(sys.argv[1]) if len(sys.argv) > 1 else HERE.parents[1] / "components/explorer"
    allowed = set(tomllib.loads((HERE / "deny.toml").read_text())["licenses"]["allow"])
    notices = (explorer / "dist/LICENCES.txt").read_text()
    bundled = {(name, version): licence for name, version, licence in re.findall(r"^(\S+) (\d\S*) \((.+)\)$", notices, re.MULTILINE)}
    problems = [
        f"{name} {version} has the licence {licence}, which .ci/lint/deny.toml does not allow"
        for (name, version), licence in bundled.items()
        if not is_allowed(licence, allowed)
    ]
    for path, package in json.loads((explorer / "ui/package-lock.json").read_text())["packages"].items():
        name = path.rpartition("node_modules/")[2]
        if name and not package.get("dev") and (name, package["version"]) not in bundled:
            problems.append(f"{name} {package['version']} is missing from dist/LICENCES.txt; run `npm run build`")
    print(f"npm licences: {len(bundled)} packages")
    for problem in problems:
        print(f"error: {problem}", file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
