"""Opens Jaeger's own UI in Chromium. Its files come from an empty jaeger-query, and its API calls go to Vivace.

usage: ui.py JAEGER_QUERY HTTP_PORT TRACE_ID
"""

import http.client
import http.server
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack, closing

binary, vivace_port, trace_id = sys.argv[1:]
browser = os.environ["VIVACE_TEST_BROWSER"]

with ExitStack() as sockets:
    free = [sockets.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(3)]
    ui_port, grpc_port, admin_port = (one.getsockname()[1] for one in free)
api_calls = []


class Proxy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        is_api = self.path.startswith("/api/")
        port, path = (int(vivace_port), "/jaeger" + self.path) if is_api else (ui_port, self.path)
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as upstream:
            upstream.request("GET", path)
            response = upstream.getresponse()
            body = response.read()
        if is_api:
            api_calls.append((self.path, response.status))
        self.send_response(response.status)
        self.send_header("Content-Type", response.getheader("Content-Type", ""))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def wait_for_ui():
    deadline = time.monotonic() + 60
    while True:
        try:
            return socket.create_connection(("127.0.0.1", ui_port)).close()
        except ConnectionRefusedError:
            assert time.monotonic() < deadline, "jaeger-query does not listen"
            time.sleep(0.1)


def expect(path, *texts):
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        command = [
            browser,
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--no-proxy-server",
            "--disable-background-networking",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            f"--user-data-dir={profile}",
            "--window-size=1400,900",
            "--virtual-time-budget=5000",
            "--dump-dom",
            f"http://127.0.0.1:{proxy.server_port}{path}",
        ]
        page = subprocess.run(command, capture_output=True, text=True, check=True, timeout=120).stdout
    shown = re.sub(r"<[^>]*>", "", page[page.find("<body") :])
    for text in texts:
        assert text in shown, f"{path} does not show {text!r}: {shown[:2000]} {api_calls}"


jaeger = subprocess.Popen(
    [
        binary,
        "--log-level=error",
        f"--query.http-server.host-port=127.0.0.1:{ui_port}",
        f"--query.grpc-server.host-port=127.0.0.1:{grpc_port}",
        f"--admin.http.host-port=127.0.0.1:{admin_port}",
    ],
    env=os.environ | {"SPAN_STORAGE_TYPE": "memory", "JAEGER_DISABLED": "true"},
)
try:
    wait_for_ui()
    proxy = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    expect(f"/trace/{trace_id}", "storefront: place-order", "charge-card", "Total Spans2", "500ms")
    search = "/search?service=payments&limit=20&lookback=1h&tags=%7B%22error%22%3A%22true%22%7D"
    expect(search, "Service (2)", "1 Trace", "storefront: place-order", "2 Spans", "1 Error")
    assert all(status == 200 for _, status in api_calls), api_calls
finally:
    jaeger.kill()
    jaeger.wait()
