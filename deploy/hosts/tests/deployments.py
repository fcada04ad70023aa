"""The two deployments, set up by the commands and files of the manual."""

import json
import os
import re
import shutil
import ssl
from pathlib import Path

from network import USER, request, run, wait
from servers import BUCKET, CREDENTIALS

REPOSITORY = Path(__file__).resolve().parents[3]
# Blocks, merges and span metrics come sooner than by default. Every timeout is the default.
SOAK = {
    "shards": 1,
    "multitenancy_enabled": True,
    "block_builder": {"consume_cycle_duration": "20s"},
    "backend_scheduler": {"provider": {"compaction": {"max_input_blocks": 3}}},
    "storage": {"trace": {"blocklist_poll": "30s"}},
    "metrics_generator": {"registry": {"collection_interval": "5s"}, "metrics_ingestion_time_range_slack": "1h"},
    "overrides": {"defaults": {"metrics_generator": {"processors": ["span-metrics"]}}},
}
DROP_NOISE = {"drop_sub_policy": [{"type": "string_attribute", "body": {"key": "sampling", "values": ["drop"]}}]}
POLICIES = [{"name": "noise", "type": "drop", "body": DROP_NOISE}, {"name": "all", "type": "always_sample"}]


def blocks(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```", (REPOSITORY / "docs/operate" / page).read_text(), re.DOTALL | re.MULTILINE)


def replaced(text, old, new):
    assert old in text, f"the manual no longer has {old}"
    return text.replace(old, new)


def variables(text):
    return dict(line.split("=", 1) for line in text.splitlines() if re.match(r"\w+=", line))


class Deployment:
    """`entries` are the hosts that clients call. `metrics_ports` has the ports of each host's processes."""

    def __init__(self, network, servers, names):
        self.network, self.servers, self.hosts = network, servers, [network.add(name) for name in names]
        self.tls, self.headers, self.metrics_ports = None, {}, {}
        self.keys = network.folder / "keys"
        self.keys.mkdir()
        self.steps = blocks("several-hosts.md", "sh")
        run("bash", "-euc", self.steps[0], cwd=self.keys)
        overrides, self.overlay = network.folder / "overrides.yaml", network.folder / "soak.yaml"
        ingestion = {"rate_limit_bytes": 10**7, "burst_size_bytes": 10**7}
        sampled = {"adaptive_traces": {"policies": POLICIES}, "ingestion": ingestion, **SOAK["overrides"]["defaults"]}
        overrides.write_text(json.dumps({"overrides": {"sampled": sampled}}))
        self.overlay.write_text(json.dumps({**SOAK, "overrides": {**SOAK["overrides"], "per_tenant_override_config": str(overrides)}}))
        for host in self.hosts:
            for folder in "etc", "data":
                (host.folder / folder).mkdir()
            os.chown(host.folder / "data", USER, USER)

    def local(self, host, text):
        """Hosts share one file system, so each has its own place for the directories of the packages."""
        return text.replace("/etc/vivace", f"{host.folder}/etc").replace("/var/lib/vivace", f"{host.folder}/data")

    def is_ready(self, host):
        return request(host, self.metrics_ports[host][0], "/ready", timeout=3)[0] == 200

    def wait_until_ready(self):
        def is_ready(host, port):
            for process in host.processes:
                process.assert_running()
            return request(host, port, "/ready", timeout=3)[0] == 200

        for host, ports in self.metrics_ports.items():
            for port in ports:
                wait(f"{host}:{port} is ready", lambda host=host, port=port: is_ready(host, port))

    def metric(self, hosts, name):
        """Returns the sum of a metric's series in the processes of some hosts."""
        pages = [request(host, port, "/metrics", timeout=3)[1] for host in hosts for port in self.metrics_ports[host]]
        return sum(float(value) for page in pages for value in re.findall(rf"^{name}(?:{{.*}})? (\S+)$", page, re.MULTILINE))

    def log_lines(self, text):
        return sum(process.log.read_text().count(text) for host in self.hosts for process in host.processes)

    def redact(self, tenant, traces):
        files = [f"--{kind}-file={self.keys / name}" for kind, name in (("ca", "ca.crt"), ("cert", "tls.crt"), ("key", "tls.key"))]
        command = [self.network.bin / "vivace", "backend", "redact", f"--server={self.grpc_name}:9095", f"--tenant={tenant}", "--apply"]
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        run(*command, *files, *(f"--trace-id={trace}" for trace in traces), env={"VIVACE_TOKEN": token} if token else {})


class Replicas(Deployment):
    """high-availability.md, with the mTLS of security.md."""

    def __init__(self, network, servers):
        super().__init__(network, servers, [f"vivace-{number}" for number in range(3)])
        self.entries = self.sampler_hosts = self.hosts
        self.querier_hosts = []
        self.sites = [[host] for host in self.hosts]
        # The certificate has this name.
        self.grpc_name = "vivace"
        with (network.folder / "hosts").open("a") as names:
            names.write(f"{self.hosts[0].address} vivace\n")
        config = replaced(blocks("high-availability.md", "yaml")[0], "/var/tempo", "/var/lib/vivace")
        config = replaced(config, "kafka:9092", ",".join(f"{broker.name}:9092" for broker in servers.brokers))
        config = replaced(config, "{bucket: traces, endpoint: s3.us-east-1.amazonaws.com}", json.dumps(BUCKET))
        config += "metrics_generator: {storage: {path: /var/lib/vivace/generator, remote_write: [{url: 'http://prometheus:9090/api/v1/write'}]}}\n"
        mtls = next(block for block in blocks("security.md", "yaml") if "memberlist: {<<: *tls}" in block)
        for host in self.hosts:
            etc = host.folder / "etc"
            for name in "ca.crt", "tls.crt", "tls.key":
                shutil.copyfile(self.keys / name, etc / name)
            (etc / "vivace.yaml").write_text(self.local(host, config))
            (etc / "mtls.yaml").write_text(mtls.replace("/tls/", f"{etc}/"))
            flags = [f"-config.file={etc}/vivace.yaml", f"-config.overlay={etc}/mtls.yaml", f"-config.overlay={self.overlay}"]
            host.start_vivace("vivace", flags, CREDENTIALS)
            self.metrics_ports[host] = [3200]
        self.wait_until_ready()


class Microservices(Deployment):
    """several-hosts.md. The test stands in for systemd, and starts each instance as its unit says."""

    def __init__(self, network, servers):
        super().__init__(network, servers, [f"{role}-{zone}" for role in ("front", "store", "work") for zone in "ab"])
        self.entries, self.sampler_hosts, self.querier_hosts = self.hosts[:2], self.hosts[2:4], self.hosts[4:]
        self.sites = [self.hosts[0::2], self.hosts[1::2]]
        self.grpc_name = self.entries[0].full_name
        _, start, self.check, tokens, first_span = self.steps
        config = replaced(blocks("several-hosts.md", "yaml")[0], "{bucket: traces, endpoint: s3.example.net}", json.dumps(BUCKET))
        (network.bin / "systemctl").write_text('#!/bin/sh\n[ "$1 $2" = "enable --now" ] && echo "${3#vivace@}"\n')
        (network.bin / "systemctl").chmod(0o755)
        for host in self.hosts:
            (self.keys / "cluster.yaml").write_text(self.local(host, config))
            (host.folder / "etc/vivace.env").write_text("".join(f"{key}={value}\n" for key, value in CREDENTIALS.items()))
            self.metrics_ports[host] = [self.start_unit(host, instance) for instance in self.shell(host, start).split()]
        self.wait_until_ready()
        all_tenants = "admin policy create soak --tenant '*' --scope traces:read --scope traces:write --scope traces:delete"
        self.shell(self.entries[0], f"{tokens}{all_tenants}\nadmin token create soak --policy soak > soak.token")
        assert '"name":"hello"' in self.shell(self.entries[0], first_span)
        self.tls = ssl.create_default_context(cafile=self.keys / "ca.crt")
        self.headers = {"Authorization": f"Bearer {(self.keys / 'soak.token').read_text().strip()}"}
        self.doctor()
        # The page has worked as it is. From here on, its processes have the settings of the soak.
        for process in [process for host in self.hosts for process in host.processes]:
            process.kill()
            process.command.append(f"-config.overlay={self.overlay}")
            process.start()
        self.wait_until_ready()

    def shell(self, host, script):
        environment = {"PATH": f"{self.network.bin}:{os.environ['PATH']}", "AWS_EC2_METADATA_DISABLED": "true"}
        return run(*host.command("bash", "-euc", self.local(host, script)), cwd=self.keys, env=environment)

    def start_unit(self, host, instance):
        """Returns the instance's metrics port."""
        unit = (REPOSITORY / "deploy/systemd/vivace@.service").read_text()
        unit = self.local(host, unit).replace("%i", instance).replace("%l", host.name)
        environment = variables(variables(unit)["Environment"].replace(" ", "\n"))
        for file in re.findall(r"^EnvironmentFile=-(.*)$", unit, re.MULTILINE):
            environment |= variables(Path(file).read_text())
        command = re.sub(r"\$\{?(\w+)\}?", lambda name: environment[name[1]], variables(unit)["ExecStart"])
        host.start_vivace(instance, command.split()[1:], environment)
        return int(environment["METRICS_PORT"])

    def doctor(self):
        """No check fails, and those of the cluster find nothing. Returns the reports."""
        reports = "".join(self.shell(host, self.check) for host in self.hosts)
        findings = re.findall(r"^(?:WARN|note) +(?:address|peers) .*|^WARN +clock +compared.*", reports, re.MULTILINE)
        assert not findings, findings
        assert f"live store live-store-zone-b-0 at {self.sampler_hosts[1].address}:9095: answers" in reports, reports
        return reports
