"""Hosts as network namespaces on one bridge, and their processes. The test itself is the switch and the client."""

import http.client
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

DOMAIN = "example.net"
# The user of the packages, which exists only in these namespaces.
USER = 64123


def run(*command, text=None, **options):
    done = subprocess.run([*map(str, command)], input=text, text=True, capture_output=True, check=False, **options)
    assert done.returncode == 0, f"{command} {text or ''}: {done.stdout}{done.stderr}"
    return done.stdout


def wait(what, check, seconds=240, pause=0.5):
    deadline = time.monotonic() + seconds
    while not (result := check()):
        assert time.monotonic() < deadline, f"timed out after {seconds} s: {what}"
        time.sleep(pause)
    return result


def request(host, port, path, body=None, headers=None, tls=None, timeout=35):
    """Returns the status, or 0 without a response, and the body and headers."""
    if tls:
        connection = http.client.HTTPSConnection(host.full_name, port, timeout=timeout, context=tls)
    else:
        connection = http.client.HTTPConnection(host.address, port, timeout=timeout)
    try:
        connection.request("POST" if body else "GET", path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace"), response.headers
    except (OSError, http.client.HTTPException) as error:
        return 0, repr(error), {}
    finally:
        connection.close()


class Network:
    def __init__(self, folder):
        assert os.getpid() == 1 and not run("ip", "route", "show", "table", "all"), "run deploy/hosts/test.sh: this needs empty namespaces"
        self.folder, self.hosts = folder, {}
        folder.chmod(0o755)
        # The user `vivace` may not be able to reach the checkout.
        self.bin = folder / "bin"
        self.bin.mkdir()
        shutil.copy(os.environ["VIVACE_BIN"], self.bin / "vivace")
        run("cc", "-std=c23", "-O2", "-shared", "-fPIC", "-o", folder / "skew.so", Path(__file__).with_name("skew.c"))
        additions = {"passwd": f"vivace:x:{USER}:{USER}::/:/bin/false\n", "group": f"vivace:x:{USER}:\n"}
        files = {name: Path("/etc", name).read_text() + line for name, line in additions.items()}
        for name, text in {**files, "hosts": "", "resolv.conf": "nameserver 127.0.0.1\n"}.items():
            (folder / name).write_text(text)
            run("mount", "--bind", folder / name, f"/etc/{name}")
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        run("ip", "-batch", "-", text="link set lo up\nlink add lan up type bridge\naddress add 10.77.0.250/24 dev lan\n")

    def add(self, name):
        host = self.hosts[name] = Host(self, name, len(self.hosts) + 1)
        for own in [None, *self.hosts.values()]:
            # As on Debian, a host's own short name is 127.0.1.1.
            lines = ["127.0.0.1 localhost"] + ([f"127.0.1.1 {own.name}"] if own else [])
            lines += [f"{one.address} {one.full_name} {'' if one is own else one.name}" for one in self.hosts.values()]
            ((own or self).folder / "hosts").write_text("\n".join(lines) + "\n")
        return host

    def heal(self):
        for host in self.hosts.values():
            host.nft("flush chain inet faults in")


class Host:
    """It has no `eth0`, and its first interface is Docker's bridge, which has the same address on every host."""

    def __init__(self, network, name, number):
        self.network, self.name, self.full_name, self.address = network, name, f"{name}.{DOMAIN}", f"10.77.0.{number}"
        self.folder, self.processes = network.folder / name, []
        self.folder.mkdir()
        run("ip", "netns", "add", name)
        run("ip", "-n", name, "-batch", "-", text="link set lo up\nlink add docker0 up type bridge\naddress add 172.17.0.1/16 dev docker0\n")
        run("ip", "link", "add", f"lan{number}", "up", "master", "lan", "type", "veth", "peer", "name", "eno1", "netns", name)
        # Without segmentation offload, packets have their real sizes.
        run("ip", "-n", name, "-batch", "-", text=f"link set eno1 up gso_max_segs 1\naddress add {self.address}/24 dev eno1\n")
        self.nft("add table inet faults\nadd chain inet faults in { type filter hook input priority 0; }")
        self.set_clock_skew(0)

    def __repr__(self):
        return self.name

    def nft(self, rules):
        run("nsenter", f"--net=/run/netns/{self.name}", "nft", "-f", "-", text=rules + "\n")

    def drop(self, match="", senders=()):
        """Drops arriving packets without a response: from all senders, unless some are given."""
        source = f"ip saddr {{ {', '.join(one.address for one in senders)} }}" if senders else ""
        self.nft(f"add rule inet faults in iifname != lo {source} {match} drop")

    def set_clock_skew(self, seconds):
        # The file is mapped, so it must not be truncated.
        file = os.open(self.folder / "skew", os.O_RDWR | os.O_CREAT, 0o644)
        os.write(file, seconds.to_bytes(8, sys.byteorder, signed=True))
        os.close(file)

    def command(self, *command):
        """Returns a command line that runs a command on this host."""
        enter = f'hostname {self.name} && mount --bind {self.folder}/hosts /etc/hosts && exec "$@"'
        return ["nsenter", f"--net=/run/netns/{self.name}", "unshare", "--uts", "--mount", "sh", "-c", enter, "sh", *map(str, command)]

    def start(self, name, command, environment=None):
        self.processes.append(Process(self, name, command, environment or {}))

    def start_vivace(self, name, flags, environment=None):
        clock = [f"LD_PRELOAD={self.network.folder}/skew.so", f"SKEW_FILE={self.folder}/skew"]
        user = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
        self.start(name, [*user, "env", *clock, self.network.bin / "vivace", *flags], environment)

    def signal(self, number):
        for process in self.processes:
            process.child.send_signal(number)


class Process:
    def __init__(self, host, name, command, environment):
        self.host, self.command, self.log = host, command, host.folder / f"{name}.log"
        self.environment = {"PATH": os.environ["PATH"], "AWS_EC2_METADATA_DISABLED": "true", **environment}
        self.start()

    def start(self):
        with self.log.open("a") as log:
            command = self.host.command(*self.command)
            self.child = subprocess.Popen(command, cwd=self.host.folder, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def assert_running(self):
        assert self.child.poll() is None, f"{self.log.stem} on {self.host} has exited: {self.log.read_text()[-2000:]}"

    def kill(self):
        self.child.send_signal(signal.SIGKILL)
        self.child.wait()


def cut(these, those, match=""):
    """Neither side gets the other's packets, or those that match."""
    for side, other in (these, those), (those, these):
        for host in side:
            host.drop(match, other)
