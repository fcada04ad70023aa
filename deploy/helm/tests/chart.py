"""Renders the chart, and has the binary verify what a pod would start with."""

import base64
import functools
import json
import os
import subprocess
import tempfile
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/helm/vivace"
VIVACE = os.environ["VIVACE_BIN"]
DISTRIBUTED, PINNED = "values-distributed.yaml", "values-pinned.yaml"
EXTERNAL = {
    "ingest": {"kafka": {"address": "kafka.infra.svc:9092"}},
    "storage": {"trace": {"backend": "s3", "s3": {"bucket": "traces", "endpoint": "s3.infra.svc:9000"}}},
}
LAYOUTS = {
    "defaults": [],
    "pinned": [PINNED],
    "scalable": [{"mode": "scalable-single-binary"}, EXTERNAL],
    "distributed": [DISTRIBUTED, EXTERNAL],
    "distributed-pinned": [DISTRIBUTED, PINNED, EXTERNAL],
}
SCALABLE, CLUSTER = LAYOUTS["scalable"], LAYOUTS["distributed"]


class Refused(Exception):
    pass


def load(text):
    return yaml.load(text, Loader=yaml.CSafeLoader)


def helm(*arguments, values=()):
    """Each of `values` is a file of the chart, YAML text or a dict."""
    with tempfile.TemporaryDirectory() as folder:
        command = ["helm", *map(str, arguments)]
        for index, layer in enumerate(values):
            if layer in (DISTRIBUTED, PINNED):
                path = CHART / layer
            else:
                path = Path(folder, f"{index}.yaml")
                path.write_text(layer if isinstance(layer, str) else json.dumps(layer))
            command += ["-f", str(path)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=900, check=False)
    if done.returncode:
        raise Refused(done.stderr)
    return done.stdout


def render(*values, release="vivace", chart=CHART, flags=()):
    return _render(json.dumps(values), release, chart, flags)


@functools.cache
def _render(values, release, chart, flags):
    text = helm("template", release, chart, "-n", "tracing", *flags, values=json.loads(values))
    return Release([one for one in yaml.load_all(text, Loader=yaml.CSafeLoader) if one])


def notes(*values):
    return helm("install", "vivace", CHART, "--dry-run=client", values=values).split("\nNOTES:\n")[1]


def selects(selector, labels):
    return selector.items() <= labels.items()


def files_of(volume, get):
    """The files of a volume by name. `get(kind, name)` returns an object."""

    def read(kind, name, items):
        data = get(kind, name)["data"]
        data = {key: base64.b64decode(text) if kind == "Secret" else text.encode() for key, text in data.items()}
        return {item["path"]: data[item["key"]] for item in items} if items else data

    files = {}
    for source in volume.get("projected", {}).get("sources", [volume]):
        for field, kind in ("configMap", "ConfigMap"), ("secret", "Secret"):
            if named := source.get(field):
                files |= read(kind, named.get("name") or named["secretName"], named.get("items"))
    return files


class Release:
    def __init__(self, objects):
        self.objects = objects
        self.workloads = self.all("Deployment") | self.all("StatefulSet")
        names = [(one["kind"], one["metadata"]["name"]) for one in objects]
        assert len(set(names)) == len(names), names

    def all(self, kind):
        return {one["metadata"]["name"]: one for one in self.objects if one["kind"] == kind}

    def get(self, kind, name):
        return self.all(kind)[name]

    def pod(self, name):
        return self.workloads[name]["spec"]["template"]["spec"]

    def container(self, name):
        return self.pod(name)["containers"][0]

    @property
    def config(self):
        return load(files_of(next(filter(None, (self.pod(name).get("volumes") for name in self.workloads)))[0], self.get)["tempo.yaml"])

    def selected(self, selector):
        return [name for name, one in self.workloads.items() if selects(selector, one["spec"]["template"]["metadata"]["labels"])]

    def reach(self, service, port):
        """The workloads and container ports behind a port of a Service."""
        spec = self.get("Service", service)["spec"]
        (target,) = [one["targetPort"] for one in spec["ports"] if one["port"] == port]
        ports = {name: self.container(name)["ports"] for name in self.selected(spec["selector"])}
        return {name: {one["name"]: one["containerPort"] for one in own}[target] for name, own in ports.items()}

    def verify(self, environment=None, warning=None):
        """Runs each Vivace container's arguments on its mounted files, with -config.verify. Only `warning` may be printed."""
        for name in self.workloads:
            container = self.container(name)
            if container["name"] in ("memcached", "vulture"):
                continue
            with tempfile.TemporaryDirectory() as folder:
                volumes = {volume["name"]: volume for volume in self.pod(name)["volumes"]}
                mounted = {
                    f"{mount['mountPath']}/{file}": content
                    for mount in container["volumeMounts"]
                    for file, content in files_of(volumes.get(mount["name"], {}), self.get).items()
                }
                for path, content in mounted.items():
                    for other in mounted:
                        content = content.replace(f" {other}".encode(), f" {folder}{other}".encode())
                    Path(folder + path).parent.mkdir(exist_ok=True)
                    Path(folder + path).write_bytes(content)
                arguments = [argument.replace("=/conf/", f"={folder}/conf/") for argument in container["args"]]
                command = [VIVACE, *arguments, "-config.verify=true"]
                done = subprocess.run(command, env=environment or {}, capture_output=True, text=True, timeout=60, check=False)
                said = [line for line in (done.stdout + done.stderr).splitlines() if not line.startswith("note: ")]
                assert done.returncode == 0 or (warning and said and all(warning in line for line in said)), f"{name}: {said}"
        return self
