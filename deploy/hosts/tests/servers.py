"""Three Kafka brokers with Kafka's default timeouts, MinIO and Prometheus, each on a host of its own."""

import io
import itertools
import json
import os
import socket
import struct
import urllib.parse

from network import request, wait

CREDENTIALS = {"AWS_ACCESS_KEY_ID": "testkey", "AWS_SECRET_ACCESS_KEY": "testsecret"}
BUCKET = {"bucket": "traces", "endpoint": "s3.example.net:9000", "insecure": True, "forcepathstyle": True, "region": "us-east-1"}
BROKER = """
process.roles=broker,controller
controller.quorum.voters=0@kafka-0.example.net:9093,1@kafka-1.example.net:9093,2@kafka-2.example.net:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
log.dirs=data
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
auto.create.topics.enable=false
log.cleaner.dedupe.buffer.size=2000000
num.network.threads=2
num.io.threads=2
"""


class Servers:
    def __init__(self, network):
        self.brokers = [network.add(f"kafka-{number}") for number in range(3)]
        self.bucket, self.prometheus = network.add("s3"), network.add("prometheus")
        kafka = os.environ["VIVACE_TEST_KAFKA"]
        java = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", f"-XX:SharedArchiveFile={kafka}/classes.jsa"]
        for number, host in enumerate(self.brokers):
            (host.folder / "data").mkdir()
            (host.folder / "data/meta.properties").write_text(f"version=1\ncluster.id=dml2YWNlLXRlc3RzLTAwMQ\nnode.id={number}\n")
            (host.folder / "kafka.properties").write_text(f"{BROKER}node.id={number}\nadvertised.listeners=PLAINTEXT://{host.full_name}:9092\n")
            host.start("kafka", [*java, "-cp", f"{kafka}/libs/*", "kafka.Kafka", "kafka.properties"])
        (self.bucket.folder / "data/traces").mkdir(parents=True)
        user, password = CREDENTIALS.values()
        environment = {"MINIO_ROOT_USER": user, "MINIO_ROOT_PASSWORD": password, "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        self.bucket.start("minio", ["minio", "server", "--quiet", "--address=:9000", "--certs-dir=certs", "data"], environment)
        (self.prometheus.folder / "prometheus.yml").write_text("{}\n")
        program = f"{os.environ['VIVACE_TEST_PROMETHEUS']}/debian/prometheus"
        self.prometheus.start("prometheus", [program, "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.enable-remote-write-receiver"])
        wait("MinIO is ready", lambda: request(self.bucket, 9000, "/minio/health/cluster", timeout=3)[0] == 200)
        wait("three brokers have registered", lambda: metadata(self.brokers[0])[0] == 3)

    def leader(self):
        """Returns the broker that leads the ingest topic's partition, once all replicas of all partitions are in sync."""

        def agreed():
            answers = [metadata(broker)[1] for broker in self.brokers]
            is_in_sync = all(in_sync == 3 for answer in answers for _, in_sync in answer.values())
            leaders = {answer.get(("vivace", 0), [None])[0] for answer in answers}
            return is_in_sync and len(leaders) == 1 and None not in leaders and self.brokers[leaders.pop()]

        return wait("Kafka is in sync", agreed)

    def span_counts(self, until):
        """Returns the increase of the span metrics, by service and span name."""
        query = urllib.parse.urlencode({"query": 'traces_spanmetrics_calls_total{span_name=~"period-.*"}[1d]', "time": until})
        counts = {}
        for series in json.loads(request(self.prometheus, 9090, f"/api/v1/query?{query}")[1])["data"]["result"]:
            values = [0, *(float(value) for _, value in series["values"]), 0]
            key = series["metric"]["service"], series["metric"]["span_name"]
            counts[key] = counts.get(key, 0) + sum(value for value, after in itertools.pairwise(values) if after < value)
        return counts


def metadata(broker):
    """Returns the number of brokers, and each partition's leader and number of in-sync replicas, from version 1 of Metadata."""
    try:
        with socket.create_connection((broker.address, 9092), 5) as connection, connection.makefile("rb") as stream:
            connection.sendall(struct.pack(">ihhihi", 14, 3, 1, 0, -1, -1))
            response = io.BytesIO(stream.read(struct.unpack(">i", stream.read(4))[0]))
    except (OSError, struct.error):
        return 0, {}

    def take(layout):
        return struct.unpack(f">{layout}", response.read(struct.calcsize(f">{layout}")))[-1]

    def text():
        return response.read(max(take("h"), 0)).decode()

    def numbers():
        return [take("i") for _ in range(take("i"))]

    brokers = [(take("i"), text(), take("i"), text()) for _ in range(take("ii"))]
    partitions = {}
    for _ in range(take("ii")):
        _, topic = take("h"), text()
        for _ in range(take("bi")):
            number, leader, _, in_sync = take("hi"), take("i"), numbers(), numbers()
            partitions[topic, number] = leader, len(in_sync)
    return len(brokers), partitions
