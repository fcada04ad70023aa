"""deploy/release.sh, on a machine without Rust."""

import json
import os
import platform
import re
import tarfile
from pathlib import Path

import pytest
from harness import BINARIES, REPO, VERSION, run

RELEASE = REPO / "deploy/release.sh"


@pytest.fixture
def without_rust(engine, folder):
    """An environment with this machine's programs except cargo and rustc, and without cargo's cache."""
    programs = folder / "programs"
    programs.mkdir()
    for directory in filter(Path.is_dir, map(Path, [*os.get_exec_path(), "/usr/sbin"])):
        for program in directory.absolute().iterdir():
            if program.name not in {"cargo", "rustc"} and not (programs / program.name).is_symlink():
                (programs / program.name).symlink_to(program)
    return engine.environment | {"PATH": str(programs), "CARGO_HOME": str(folder / "no cache"), "TMPDIR": str(folder)}


def test_a_release_from_existing_binaries(podman, without_rust, folder):
    output = folder / "a release"
    options = ["--binaries", BINARIES, "--engine", "podman", "--level", "1", "--output", output]
    assert "The notices lack the licence texts" in run(RELEASE, *options, env=without_rust, cwd=folder)

    checked = {line.removesuffix(": OK") for line in run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=output).splitlines()}
    assert checked == {str(file.relative_to(output)) for file in output.rglob("*") if file.is_file()} - {"SHA256SUMS"}
    image = f"vivace-{VERSION}-image-{platform.machine()}"
    tarball = f"vivace-{VERSION}-linux-{platform.machine()}.tar.gz"
    others = checked - {"bin/vivace", "bin/vivace-load", tarball, f"{image}.tar", f"{image}.cdx.json", f"vivace-{VERSION}.tgz"}
    assert (len(checked), sorted(Path(name).suffix for name in others)) == (8, [".deb", ".rpm"])

    podman("rmi", f"vivace:{VERSION}")
    podman("load", "--input", output / f"{image}.tar")
    assert f"branch: vivace-{VERSION}," in podman("run", "--rm", "--pull=never", f"vivace:{VERSION}", "-version")
    components = json.loads((output / f"{image}.cdx.json").read_text())["components"]
    assert {component["name"] for component in components} >= {"monoio", "librdkafka", "rust-std", "preact", "libc6"}
    with tarfile.open(output / f"vivace-{VERSION}.tgz") as chart:
        assert {"vivace/Chart.yaml", "vivace/values.yaml", "vivace/files/alerts.yaml"} <= set(chart.getnames())


@pytest.mark.skipif(platform.libc_ver() != ("glibc", "2.36"), reason="the manual's figure is that of Debian 12")
def test_the_binaries_run_on_the_glibc_of_rhel_9():
    symbols = run("objdump", "--dynamic-syms", BINARIES / "vivace", BINARIES / "vivace-load")
    needed = re.findall(r"GLIBC_2\.(\d+)\S*\s+(\S+)", symbols)
    assert needed
    assert [name for minor, name in needed if int(minor) > 34] == []


def test_a_release_is_refused_before_anything_is_built(without_rust, folder):
    def refusal(*options):
        return run(RELEASE, "--parts", "tar,chart", "--output", folder / "new", *options, env=without_rust, status=1)

    assert "unknown part apk" in refusal("--parts", "apk")
    assert "is not empty" in refusal("--output", folder)
    assert "cargo is needed" in refusal()
    assert f"{folder}/vivace is missing" in refusal("--binaries", folder)
    assert not list((folder / "new").iterdir())
