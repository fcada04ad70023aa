import http.server
import json
import queue
import ssl
import subprocess
import threading
from pathlib import Path

import pytest
from harness import (
    CPU,
    REPO,
    VERSION,
    check_cluster,
    check_documents,
    cluster_members,
    drivers,
    eventually,
    get,
    has_trace,
    run,
    send_trace,
    wait_until_ready,
)

PROFILE = REPO / "deploy/seccomp/vivace.json"
# Without --read-only-tmpfs=false, Podman makes /tmp and /run writable.
RESTRICTED = ["--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "--security-opt=no-new-privileges", "--memory=1g"]
IO_URING = [f"--security-opt=seccomp={PROFILE}"]
BUNDLE = "/etc/ssl/certs/ca-certificates.crt"


def test_contents(podman, image, scratch):
    config = podman.inspect(image)["Config"]
    assert (config["User"], config["Entrypoint"]) == ("10001:10001", ["/vivace"])
    assert config["Labels"]["org.opencontainers.image.version"] == VERSION
    root = Path(podman("image", "mount", image).strip())
    programs = {file.name for file in root.rglob("*") if file.is_file() and file.stat().st_mode & 0o111 and ".so" not in file.name}
    assert programs == {"vivace", "vivace-load", "tempo"}
    assert (root / "var/tempo").stat().st_uid == 10001
    assert (root / "var/tempo").stat().st_mode & 0o7777 == 0o1777
    assert check_documents(root / "usr/share/doc/vivace") >= {"libc6", "libgcc-s1", "ca-certificates"}
    assert (scratch / "sbom.json").read_text() == (root / "usr/share/doc/vivace/sbom.cdx.json").read_text()
    assert ssl.create_default_context(cafile=root / BUNDLE[1:]).cert_store_stats()["x509"] > 100
    podman("image", "unmount", image)
    assert "valid, without warnings" in podman("run", "--rm", image, "-config.verify=true")


@pytest.mark.soak
@pytest.mark.usefixtures("image")
def test_the_sbom_conforms_to_the_schema(scratch):
    # The import alone takes seconds.
    from cyclonedx.schema import SchemaVersion
    from cyclonedx.validation.json import JsonStrictValidator

    assert JsonStrictValidator(SchemaVersion.V1_5).validate_str((scratch / "sbom.json").read_text()) is None


@pytest.mark.parametrize(("profile", "driver"), [([], "epoll"), (IO_URING, "io_uring")], ids=["default profile", "our profile"])
def test_pins_its_shards_and_keeps_a_trace_over_restarts(podman, image, profile, driver):
    arguments = [*RESTRICTED, *profile, f"--cpuset-cpus={CPU}", "-v", f"{driver}:/var/tempo", image]
    podman.start("vivace", *arguments)
    wait_until_ready()
    assert drivers() == {driver}
    assert "shards=1 pinned=true" in podman("logs", "vivace")
    assert f"cpu=Some({CPU})" in podman("logs", "vivace")
    tasks = Path(f"/proc/{podman.inspect('vivace')['State']['Pid']}/task")
    shard = next(task for task in tasks.iterdir() if (task / "comm").read_text() == "shard-0\n")
    assert f"Cpus_allowed_list:\t{CPU}\n" in (shard / "status").read_text()
    podman("healthcheck", "run", "vivace")
    traces = [send_trace()]
    assert has_trace(traces[0])

    podman("stop", "--time=60", "vivace")
    assert podman.inspect("vivace")["State"]["ExitCode"] == 0
    podman("start", "vivace")
    wait_until_ready()
    traces.append(send_trace())
    # SIGKILL, and a new container on the same volume.
    podman("rm", "--force", "--time=0", "vivace")
    podman.start("vivace", *arguments)
    wait_until_ready()
    assert all(has_trace(trace) for trace in traces)


def test_doctor_checks_the_container(podman, image):
    refused, allowed = (podman("run", "--rm", *RESTRICTED, *profile, image, "doctor") for profile in ([], IO_URING))
    assert "seccomp" in refused
    assert "seccomp" not in allowed
    assert "/var/tempo" in allowed


def test_flags_alone_keep_the_default_configuration(podman, image):
    podman.start("vivace", *RESTRICTED, "--user=1000680000:0", image, "-target=all", "-server.http-listen-port=3300")
    wait_until_ready(3300)
    assert has_trace(send_trace(), 3300)
    listening = run("ss", "--listening", "--tcp", "--numeric")
    assert "127.0.0.1:" not in listening
    assert all(f":{port} " in listening for port in (4317, 9411, 14250, 14268))
    assert all(f":{port} " in run("ss", "--listening", "--udp", "--numeric") for port in (6831, 6832))
    assert "unhealthy" in podman("healthcheck", "run", "vivace", status=1)


def test_replaces_tempos_image(podman, image, folder):
    """The command, user, mounts and health check of Tempo's charts and compose files."""
    (folder / "tempo.yaml").write_text(
        "distributor: {receivers: {otlp: {protocols: {http: {endpoint: '0.0.0.0:${PORT}'}}}}}\n"
        "storage: {trace: {backend: local, local: {path: /var/tempo/traces}, wal: {path: /var/tempo/wal}}}\n"
    )
    flags = ["-config.file=/conf/tempo.yaml", "-config.expand-env=true", "-target=all", "-mem-ballast-size-mbs=1024"]
    options = ["--user=1000:1000", "--env=PORT=5318", "--env=GOMEMLIMIT=1GiB", "-v", f"{folder}:/conf:ro", "--entrypoint=/tempo"]
    podman.start("tempo", *RESTRICTED, *options, image, *flags)
    wait_until_ready()
    podman("exec", "tempo", "/tempo", "--health")
    assert has_trace(send_trace(5318))


@pytest.mark.parametrize("profile", [[], IO_URING], ids=["default profile", "our profile"])
def test_reaches_a_bucket_by_dns_and_verifies_it_against_the_bundle(podman, image, folder, profile):
    name, key, certificate = "bucket.vivace.test", folder / "key.pem", folder / "certificate.pem"
    run(
        *["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}"],
        *["-addext", f"subjectAltName=DNS:{name}", "-addext", "basicConstraints=CA:FALSE", "-keyout", key, "-out", certificate],
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    events = queue.Queue()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            events.put("request")
            self.send_error(404)

        do_HEAD = do_PUT = do_GET

    class Bucket(http.server.HTTPServer):
        def get_request(self):
            connection, address = super().get_request()
            try:
                return context.wrap_socket(connection, server_side=True), address
            except ssl.SSLError as error:
                events.put(error.reason)
                raise

    # The short name only resolves through the search domain, as the names of Kubernetes services do.
    resolver = ["--dns=127.0.0.1", "--dns-search=vivace.test"]
    storage = {"backend": "s3", "s3.bucket": "traces", "s3.endpoint": f"{name}:8443", "s3.access_key": "key", "s3.secret_key": "secret"}
    flags = [f"-storage.trace.{flag}={value}" for flag, value in storage.items()]
    dnsmasq = ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/test/", f"--host-record={name},127.0.0.1"]
    with subprocess.Popen(dnsmasq) as dns, Bucket(("127.0.0.1", 8443), Handler) as bucket:
        threading.Thread(target=bucket.serve_forever, daemon=True).start()
        try:
            podman.start("untrusted", *RESTRICTED, *profile, *resolver, image, *flags)
            assert events.get(timeout=60) == "TLSV1_ALERT_UNKNOWN_CA"
            podman("rm", "--force", "--time=0", "untrusted")
            podman.start("trusted", *RESTRICTED, *profile, *resolver, "-v", f"{certificate}:{BUNDLE}:ro", image, *flags)
            eventually(lambda: events.get(timeout=60) == "request")
            eventually(lambda: get("/metrics"))
            podman("exec", "trusted", "/vivace", "-health", "-health.url=http://bucket:3200/metrics")
        finally:
            bucket.shutdown()
            dns.terminate()


def test_the_seccomp_profile_adds_only_io_uring_to_the_default():
    def allowed(path):
        return {name for rule in json.loads(path.read_text())["syscalls"] if rule["action"] == "SCMP_ACT_ALLOW" for name in rule["names"]}

    assert allowed(PROFILE) - allowed(Path("/usr/share/containers/seccomp.json")) == {"io_uring_enter", "io_uring_register", "io_uring_setup"}
    assert not allowed(PROFILE) & {"bpf", "clone3", "keyctl", "mount", "ptrace", "setns", "unshare"}


@pytest.mark.soak
@pytest.mark.usefixtures("kafka")
def test_a_cluster_runs_under_the_seccomp_profile(podman, image, folder):
    folder.chmod(0o777)
    mounts = ["-v", f"{REPO}/deploy/cluster/vivace.yaml:/etc/vivace/vivace.yaml:ro", "-v", f"{folder}:/var/tempo"]
    for name, environment in cluster_members().items():
        variables = [f"--env={variable}" for variable in environment]
        podman.start(name, *RESTRICTED, *IO_URING, *mounts, *variables, image, "-config.expand-env=true", "-shards=1")
    check_cluster(lambda: list(folder.glob("blocks/*/*/data.parquet")))
