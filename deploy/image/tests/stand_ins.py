"""Stand-ins for the third-party images of the Compose files, built from this machine's programs.

Each has the user, paths, volumes and entry point of the image that it is named after.
"""

import os
import re
import shutil
from pathlib import Path

from harness import run

# As in the image, Kafka's own class turns the KAFKA_* variables into server.properties, and formats the storage.
KAFKA_RUN = """#!/bin/sh -e
export CLUSTER_ID="${CLUSTER_ID:-dml2YWNlLXN0YW5kLWluLQ}"
set -- /opt/java/bin/java -Xmx384m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp '/opt/kafka/libs/*'
said="$("$@" kafka.docker.KafkaDockerWrapper setup -D /etc/kafka/docker -M /mnt/shared/config -F /opt/kafka/config 2>&1)" ||
  case "$said" in *"already formatted"*) ;; *) echo "$said"; exit 1 ;; esac
exec "$@" kafka.Kafka /opt/kafka/config/server.properties
"""


def add(root, *files):
    """Copies programs and libraries to the same paths in root, with the libraries that they need."""
    for file in {*map(str, files), *re.findall(r"(/\S+) \(0x", run("ldd", *files, status=None))}:
        run("install", "-D", file, f"{root}{file}")


def directories(root, user, *paths):
    run("install", "-d", "-o", user, "-g", user, *(f"{root}{path}" for path in paths))


def kafka(root):
    java = Path(shutil.which("java")).resolve().parents[1]
    add(root, "/bin/sh", *java.glob("lib/server/libjvm.so"), *java.glob("lib/libzip.so"))
    for name in ["bin", "conf", "lib"]:
        shutil.copytree(java / name, root / "opt/java" / name, ignore=shutil.ignore_patterns("src.zip"))
    shutil.copytree(Path(os.environ["VIVACE_TEST_KAFKA"], "libs"), root / "opt/kafka/libs")
    volumes = ["/etc/kafka/secrets", "/mnt/shared/config", "/var/lib/kafka/data"]
    directories(root, 1000, "/etc/kafka/docker", "/opt/kafka/config", *volumes)
    (root / "etc/kafka/docker/run").write_text(KAFKA_RUN)
    (root / "etc/kafka/docker/run").chmod(0o755)
    return ["USER 1000", *(f"VOLUME {path}" for path in volumes), 'CMD ["/etc/kafka/docker/run"]']


def prometheus(root):
    program = Path(os.environ["VIVACE_TEST_PROMETHEUS"], "debian/prometheus")
    add(root, program)
    run("install", "-D", program, root / "bin/prometheus")
    directories(root, 65534, "/etc/prometheus", "/prometheus")
    return ["USER 65534", "VOLUME /prometheus", "WORKDIR /prometheus", 'ENTRYPOINT ["/bin/prometheus"]']


def debian(root):
    """Has the libraries of curl and apt, and no others for the binary that is mounted into it."""
    add(root, "/bin/sh", "/bin/cat", "/usr/bin/base64", "/usr/bin/head", "/usr/bin/curl", "/usr/bin/apt-get")
    run("install", "-D", "-m", "644", "-t", root / "etc/ssl/certs", "/etc/ssl/certs/ca-certificates.crt")
    return ["ENV PATH=/usr/bin:/bin"]


def build(podman, image, folder):
    """Builds the stand-in for an image, whatever its tag."""
    fill = {"kafka": kafka, "prometheus": prometheus, "buildpack-deps": debian}[re.split("[/:]", image)[-2]]
    root = folder / "root"
    run("install", "-d", "-m", "1777", root / "tmp")
    changes = [f"--change={instruction}" for instruction in fill(root)]
    run("tar", "-cf", folder / "root.tar", "-C", root, "--numeric-owner", ".")
    podman("import", "--quiet", *changes, folder / "root.tar", image)
    shutil.rmtree(folder)
