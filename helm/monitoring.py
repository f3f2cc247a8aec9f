"""Checks the alerts and the dashboard: `python helm/monitoring.py PROMTOOL`, run by `cargo xtask check monitoring`.

Prometheus' own tool reads their expressions and runs alerts-test.yaml. Besides, each alert has to help whom it
wakes, and docs/reference/metrics.md has to know the alerts and every metric that is asked for.
"""

import copy
import json
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import yaml

from render import CHART, render

ROOT = CHART.parent.parent
ALERTS = CHART / "alerts.yaml"
TESTS = CHART.parent / "alerts-test.yaml"
DASHBOARD = CHART.parent / "dashboard.json"
MANUAL = ROOT / "docs" / "reference" / "metrics.md"
# The base URL in the manual's example.
RUNBOOK_BASE = "https://git.example/strongroom/blob/main"

# What a node serves as suffixes of a histogram, and what Prometheus itself adds.
SUFFIX = re.compile(r"_(bucket|sum|count)$")
METRIC = re.compile(r"\b(?:strongroom|process)_\w+")


def main() -> int:
    rules, panels = yaml.safe_load(ALERTS.read_text()), json.loads(DASHBOARD.read_text())["panels"]
    found = [*of_promtool(sys.argv[1], panels), *of_alerts(rules), *of_runbook_links(rules), *of_panels(panels)]
    for problem in found:
        print(f"monitoring: {problem}", file=sys.stderr)
    print(f"monitoring: {len(alerts(rules))} alerts, {len(panels)} panels; {len(found)} problems")
    return 1 if found else 0


def of_promtool(promtool: str, panels: list[Any]) -> Iterator[str]:
    """What Prometheus says of the alerts, of their tests, and of what the panels ask."""
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as asked:
        rules = [
            {
                "record": f"panel_{panel['id']}:{target['refId']}",
                "expr": target["expr"].replace("$__rate_interval", "5m"),
            }
            for panel in panels
            for target in panel.get("targets", [])
        ]
        yaml.safe_dump({"groups": [{"name": "panels", "rules": rules}]}, asked)
        asked.flush()
        for command in (["check", "rules", "--lint-fatal", ALERTS, asked.name], ["test", "rules", TESTS]):
            ran = subprocess.run([promtool, *map(str, command)], capture_output=True, text=True, check=False)
            if ran.returncode != 0:
                yield ran.stdout + ran.stderr


def alerts(rules: Any) -> list[Any]:
    return [rule for group in rules["groups"] for rule in group["rules"]]


def rows() -> set[str]:
    """Alerts and metrics that the manual describes."""
    return set(re.findall(r"^\| `(\w+)` \|", MANUAL.read_text(), re.MULTILINE))


def unknown(expression: str) -> Iterator[str]:
    known = rows()
    for metric in METRIC.findall(expression):
        if not {metric, SUFFIX.sub("", metric)} & known:
            yield f"asks for {metric}, which no node serves"


def of_alerts(rules: Any) -> Iterator[str]:
    names = {alert["alert"] for alert in alerts(rules)}
    for wrong in names ^ {row for row in rows() if row.startswith("Strongroom")}:
        yield f"{wrong} is in one of {ALERTS.name} and docs/reference/metrics.md only"
    for untested in names - set(re.findall(r'alertname="(\w+)"', TESTS.read_text())):
        yield f"{untested} is raised by no test"
    for alert in alerts(rules):
        name, notes = alert["alert"], alert["annotations"]
        yield from (f"{name} {error}" for error in unknown(alert["expr"]))
        if not notes.keys() >= {"summary", "description"} or alert["labels"]["severity"] not in ("critical", "warning"):
            yield f"{name} does not say what it is about"
        yield from (f"{name}: {error}" for error in of_page(notes.get("manual", "")))
        if "runbook_url" in notes:
            yield f"{name} must not have a runbook_url in {ALERTS.name}: the base URL differs by installation"


def installed_rules(base: str | None) -> list[Any]:
    """The rules that the chart installs. `None` leaves the base URL at its default."""
    values = {"metrics": {"expose": True, "prometheusRule": {"enabled": True, "runbookBaseUrl": base}}}
    if base is None:
        del values["metrics"]["prometheusRule"]["runbookBaseUrl"]
    return [one["spec"] for one in render(values).objects if one["kind"] == "PrometheusRule"]


def of_runbook_links(rules: Any) -> Iterator[str]:
    """A base URL adds a link to every alert and changes nothing else, with Helm and without it."""
    linked = copy.deepcopy(rules)
    for alert in alerts(linked):
        alert["annotations"]["runbook_url"] = f"{RUNBOOK_BASE}/{alert['annotations'].get('manual')}"
    for base, expected in ((None, rules), ("", rules), (RUNBOOK_BASE, linked), (f"{RUNBOOK_BASE}/", linked)):
        if installed_rules(base) != [expected]:
            yield f"with runbookBaseUrl {base!r} the chart installs other rules than expected"
    command = re.search(r"^(base=.*\nsed .*) > \S+$", MANUAL.read_text(), re.MULTILINE)
    if not command:
        yield "docs/reference/metrics.md does not show how to add links without Helm"
        return
    ran = subprocess.run(["sh", "-c", command[1]], cwd=ROOT, capture_output=True, text=True, check=False)
    if yaml.safe_load(ran.stdout) != linked:
        yield f"the command in docs/reference/metrics.md does not add the same links as the chart\n{ran.stderr}"


def of_panels(panels: list[Any]) -> Iterator[str]:
    """Each asks for something that there is, and has a place for itself."""
    taken: set[tuple[int, int]] = set()
    for panel in panels:
        for target in panel.get("targets", []):
            yield from (f"the panel {panel['title']!r} {error}" for error in unknown(target["expr"]))
        place = panel["gridPos"]
        cells = {(place["x"] + x, place["y"] + y) for x in range(place["w"]) for y in range(place["h"])}
        if cells & taken or place["x"] + place["w"] > 24:
            yield f"the panel {panel['title']!r} covers another one"
        taken |= cells


def of_page(link: str) -> Iterator[str]:
    """A page of the manual, and a heading that is on it."""
    path, _, anchor = link.partition("#")
    page = ROOT / path
    if not page.is_file():
        yield f"there is no page {link}"
    elif anchor and anchor not in headings(page):
        yield f"{path} has no heading {anchor}"


def headings(page: pathlib.Path) -> set[str]:
    """As GitHub makes anchors of them."""
    titles = re.findall(r"^#+ (.*)$", page.read_text(), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", title).lower().replace(" ", "-") for title in titles}


if __name__ == "__main__":
    sys.exit(main())
