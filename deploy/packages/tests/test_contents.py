"""What the packages say about themselves, and the files beside them."""

import json
import re
import shutil
import sys

import pytest
import yaml
from harness import BINARIES, REPO, VERSION, check_documents, run

BUILD = REPO / "deploy/packages/build.sh"


def only(packages, pattern):
    (file,) = (packages / "1").glob(pattern)
    return file


def test_everything_carries_the_version_of_the_workspace(packages):
    package_version = VERSION.replace("-", "~") + "-1"
    assert run("dpkg-deb", "--field", only(packages, "*.deb"), "Version").strip() == package_version
    assert run("rpm", "--dbpath", packages / "db", "-qp", "--queryformat=%{VERSION}-%{RELEASE}", only(packages, "*.rpm")) == package_version
    assert only(packages, "*.tar.gz").name.startswith(f"vivace-{VERSION}-linux-")
    assert run(BINARIES / "vivace-load", "--version").split()[-1] == VERSION
    chart = yaml.safe_load((REPO / "deploy/helm/vivace/Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (VERSION, VERSION)
    assert json.loads((REPO / "components/explorer/ui/package.json").read_text())["version"] == VERSION
    for file in [*REPO.glob("deploy/*/compose.yaml"), *REPO.glob("docs/**/*.md"), REPO / "README.md"]:
        assert set(re.findall(r"\bvivace[:_-](\d+\.\d+\.\d+)", file.read_text())) <= {VERSION.split("-")[0]}, file


def test_dependencies_follow_from_the_binary(packages):
    debian = run("dpkg-deb", "--field", only(packages, "*.deb"), "Depends")
    rpm = run("rpm", "--dbpath", packages / "db", "-qp", "--requires", only(packages, "*.rpm"))
    assert "libc6 (>= " in debian
    assert "libc.so.6(GLIBC_" in rpm
    for needs in (debian, rpm):
        assert "ca-certificates" in needs
        assert ("libssl" in needs) == ("libssl" in run("ldd", BINARIES / "vivace"))


def test_all_formats_have_the_same_files_with_notices_and_checksums(packages, folder):
    run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=packages / "1")
    run("tar", "-xzf", only(packages, "*.tar.gz"), "-C", folder, "--strip-components=1")
    check_documents(folder / "share/doc/vivace")
    assert list(folder.glob("share/vivace/dashboards/*.json"))
    files = {f"/usr/{file.relative_to(folder)}" for file in folder.rglob("*") if file.is_file()}
    files |= {"/etc/vivace/vivace.yaml", "/etc/vivace/vivace.env"}
    listing = run("dpkg-deb", "--contents", only(packages, "*.deb"))
    assert set(re.findall(r"^-.* \.(/\S+)$", listing, re.MULTILINE)) == files | {"/usr/share/doc/vivace/copyright"}
    listing = run("rpm", "--dbpath", packages / "db", "-qplv", only(packages, "*.rpm"))
    assert set(re.findall(r"^-.* (/\S+)$", listing, re.MULTILINE)) == files


def test_both_units_have_the_same_restrictions():
    single, template = ((REPO / "deploy/systemd" / name).read_text() for name in ["vivace.service", "vivace@.service"])
    assert single[single.index("#CPUAffinity") :] == template[template.index("#CPUAffinity") :]


def test_the_build_explains_what_it_refuses(folder):
    assert "unknown format apk" in run(BUILD, "--formats", "apk", status=1)
    assert "missing value: --output" in run(BUILD, "--output", status=2)
    assert f"{folder}/vivace is missing" in run(BUILD, "--binaries", folder, "--output", folder, status=1)
    for name in ["vivace", "vivace-load"]:
        shutil.copy("/usr/bin/true", folder / name)
    assert f"is not version {VERSION}" in run(BUILD, "--binaries", folder, "--output", folder, status=1)


@pytest.mark.parametrize(
    ("bundled", "status"),
    [
        ("left 1.0.0 (MIT)", 0),
        ("left 1.0.0 ((GPL-3.0-only OR MIT) AND ISC)", 0),
        ("left 1.0.0 (AGPL-3.0-only)", 1),
        ("left 1.0.0 ((MIT OR ISC) AND GPL-3.0-only)", 1),
        ("left 1.0.0 (undefined)", 1),
        ("left 0.9.0 (MIT)", 1),
    ],
)
def test_the_npm_licence_check(folder, bundled, status):
    (folder / "dist").mkdir()
    (folder / "ui").mkdir()
    (folder / "dist/LICENCES.txt").write_text(f"{bundled}\n\ntext\n")
    lock = {"packages": {"": {}, "node_modules/left": {"version": "1.0.0"}, "node_modules/tool": {"version": "2.0.0", "dev": True}}}
    (folder / "ui/package-lock.json").write_text(json.dumps(lock))
    assert ("error: left" in run(sys.executable, REPO / ".ci/lint/npm_licences.py", folder, status=status)) == bool(status)
