"""The same for three equal processes, with the configuration of deploy/compose. The tests run in order."""

import os
import time

import pytest
import yaml
from installation import (
    DEPLOY,
    PROMETHEUS,
    Installations,
    request,
    wait_until_empty,
)
from load import Load
from test_cluster import (
    CLUSTER,
    assert_no_alert_has_fired,
    expect_alerts,
    panels_without_data,
    query,
)

KAFKA = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
"""
LOOPBACK = f"""
shutdown_delay: 0s
server: {{http_listen_address: 127.0.0.1, http_listen_port: "620${{N}}", grpc_listen_address: 127.0.0.1, grpc_listen_port: "420${{N}}"}}
distributor: {{receivers: {{otlp: {{protocols: {{grpc: {{endpoint: "127.0.0.1:430${{N}}"}}, http: {{endpoint: "127.0.0.1:440${{N}}"}}}}}}}}}}
ingest: {{kafka: {{address: "127.0.0.1:9092"}}}}
memberlist: {{bind_port: "520${{N}}", advertise_addr: 127.0.0.1, join_members: ["127.0.0.1:5200", "127.0.0.1:5201", "127.0.0.1:5202"]}}
live_store: {{ring: {{instance_id: "vivace-${{N}}"}}}}
block_builder: {{consume_cycle_duration: 10s}}
metrics_generator: {{storage: {{path: "${{DATA}}/generator-${{N}}", remote_write: [{{url: "{PROMETHEUS}/api/v1/write"}}]}}}}
storage: {{trace: {{local: {{path: "${{DATA}}/blocks"}}, wal: {{path: "${{DATA}}/wal-${{N}}"}}}}}}
"""


@pytest.fixture(scope="module")
def three(tmp_path_factory):
    three = Installations(tmp_path_factory.mktemp("scalable"))
    data, kafka = three.folder / "three", three.folder / "kafka"
    # Prometheus scrapes 3000 above these ports.
    three.members = {f"vivace-{number}": ("vivace", 3200 + number) for number in range(3)}
    three.configure(data, yaml.safe_load((DEPLOY / "compose/vivace.scalable.yaml").read_text()), LOOPBACK)
    kafka.mkdir()
    (kafka / "meta.properties").write_text("version=1\ncluster.id=dml2YWNlLXRlc3RzLTAwMQ\nnode.id=1\n")
    (three.folder / "kafka.properties").write_text(f"{KAFKA}log.dirs={kafka}\n")
    java = "java", "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{os.environ['VIVACE_TEST_KAFKA']}/libs/*"
    try:
        three.launch("kafka", [*java, "kafka.Kafka", three.folder / "kafka.properties"])
        for number, name in enumerate(three.members):
            three.launch(name, [three.program, f"-config.file={data}/vivace.yaml", "-config.expand-env=true"], DATA=str(data), N=str(number))
        wait_until_empty(lambda: [number for number in range(3) if request(f"http://127.0.0.1:620{number}/ready")[0] != 200], 180)
        three.start_prometheus()
        wait_until_empty(lambda: request(f"{PROMETHEUS}/-/ready")[0] != 200 and "Prometheus is not ready", 60)
        yield three
    finally:
        three.stop()


@pytest.mark.usefixtures("three")
def test_each_panel_has_data_and_no_alert_fires():
    loads = [Load(f"http://127.0.0.1:440{number}", f"http://127.0.0.1:620{number}", {}, number) for number in range(2)]
    try:
        # It has no gateway, object store or cache.
        wait_until_empty(lambda: panels_without_data(CLUSTER, lambda name: any(word in name for word in ("vivace-gateway", "vivace-backend: Request", "Memcached"))), 480)
        # 15 minutes for the rules.
        time.sleep(90)
    finally:
        for load in loads:
            load.stopped.set()
    assert_no_alert_has_fired("1h")


def test_the_loss_of_the_builder_is_no_outage(three):
    (builder,) = query("vivace_block_builder_active == 1")
    three.kill(builder["metric"]["pod"])
    expect_alerts(CLUSTER, "ReplicaMissing ProcessDown")
    assert len(query("vivace_block_builder_active == 1")) == 1
    assert query('count_over_time(ALERTS{alertstate="firing", severity="critical"}[1h])') == []
