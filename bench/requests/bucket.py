"""An S3 bucket in memory, on loopback, which records every request. A client's access key is taken for its name."""

from __future__ import annotations

import bisect
import re
import socketserver
import threading
import time
import zlib
from collections.abc import Callable, Iterable
from email.utils import formatdate
from typing import NamedTuple
from urllib.parse import parse_qsl, unquote
from xml.sax.saxutils import escape

# Dollars for a request to S3 Standard in us-east-1.
PRICES = {"PUT": 5e-6, "LIST": 5e-6, "GET": 4e-7, "DELETE": 0}
PAGE_KEYS = 1000

# Status, headers and body.
Answer = tuple[int, dict[str, str], bytes]


class Request(NamedTuple):
    """`kind` is a key of PRICES: COPY and POST count as PUT, and HEAD as GET. `size`: the bytes of both bodies."""

    time: float
    client: str
    kind: str
    key: str
    size: int


class Object(NamedTuple):
    """`content` is bytes, or a function that makes them."""

    content: bytes | Callable[[], bytes]
    size: int
    tag: str
    time: float


def content_of(stored: Object) -> bytes:
    return stored.content() if callable(stored.content) else stored.content


def error(status: int, code: str) -> Answer:
    return status, {}, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>".encode()


class Bucket:
    def __init__(self) -> None:
        self.objects: dict[str, Object] = {}
        self.keys: list[str] = []
        self.uploads: dict[str, dict[int, bytes]] = {}
        self.requests: list[Request] = []
        self.lock = threading.Lock()
        self.server = Server(("127.0.0.1", 0), Connection)
        self.server.bucket = self
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def config(self, client: str) -> dict[str, object]:
        endpoint = f"127.0.0.1:{self.server.server_address[1]}"
        s3 = {"bucket": "traces", "endpoint": endpoint, "insecure": True, "forcepathstyle": True, "region": "us-east-1"}
        return {"backend": "s3", "s3": {**s3, "access_key": client, "secret_key": "unchecked"}}

    def load(self, objects: Iterable[tuple[str, Object]]) -> None:
        """Adds many objects at once, without requests."""
        with self.lock:
            self.objects.update(objects)
            self.keys = sorted(self.objects)

    def put(self, key: str, content: bytes) -> str:
        if key not in self.objects:
            bisect.insort(self.keys, key)
        self.objects[key] = Object(content, len(content), f'"{zlib.crc32(content):08x}{len(content):x}"', time.time())
        return self.objects[key].tag

    def delete(self, key: str) -> None:
        if self.objects.pop(key, None):
            del self.keys[bisect.bisect_left(self.keys, key)]

    def answer(self, method: str, target: str, headers: dict[str, str], body: bytes) -> Answer:
        path, _, parameters = target.partition("?")
        key, query = unquote(path).removeprefix("/traces").lstrip("/"), dict(parse_qsl(parameters, keep_blank_values=True))
        with self.lock:
            if "list-type" in query:
                kind, key, answer = "LIST", query.get("prefix", ""), self.page(query)
            elif "delete" in query:
                keys = re.findall("<Key>(.*?)</Key>", body.decode())
                for key in keys:
                    self.delete(key)
                deleted = "".join(f"<Deleted><Key>{key}</Key></Deleted>" for key in keys)
                kind, answer = "DELETE", (200, {}, f"<DeleteResult>{deleted}</DeleteResult>".encode())
            elif method == "DELETE":
                if self.uploads.pop(query.get("uploadId", ""), None) is None:
                    self.delete(key)
                kind, answer = "DELETE", (204, {}, b"")
            elif "uploads" in query or "uploadId" in query:
                kind, answer = "PUT", self.upload(key, query, body)
            elif method == "PUT":
                kind, answer = "PUT", self.write(key, headers, body)
            else:
                kind, answer = "GET", self.read(key, headers)
        client = headers.get("authorization", "").partition("Credential=")[2].partition("/")[0]
        size = len(body) + (method != "HEAD") * len(answer[2])
        self.requests.append(Request(time.time(), client, kind, key, size))
        return answer

    def read(self, key: str, headers: dict[str, str]) -> Answer:
        stored = self.objects.get(key)
        if not stored:
            return error(404, "NoSuchKey")
        about = {"ETag": stored.tag, "Last-Modified": formatdate(stored.time, usegmt=True)}
        if headers.get("if-none-match") == stored.tag:
            return 304, about, b""
        content = content_of(stored)
        if wanted := re.fullmatch(r"bytes=(\d+)-(\d+)", headers.get("range", "")):
            first, last = int(wanted[1]), min(int(wanted[2]), len(content) - 1)
            return 206, {**about, "Content-Range": f"bytes {first}-{last}/{len(content)}"}, content[first : last + 1]
        return 200, about, content

    def write(self, key: str, headers: dict[str, str], body: bytes) -> Answer:
        stored = self.objects.get(key)
        if "if-none-match" in headers and stored or "if-match" in headers and (not stored or headers["if-match"] != stored.tag):
            return error(412, "PreconditionFailed")
        if "x-amz-copy-source" not in headers:
            return 200, {"ETag": self.put(key, body)}, b""
        source = self.objects.get(unquote(headers["x-amz-copy-source"]).lstrip("/").removeprefix("traces/"))
        if not source:
            return error(404, "NoSuchKey")
        tag = self.put(key, content_of(source))
        return 200, {"ETag": tag}, f"<CopyObjectResult><ETag>{tag}</ETag></CopyObjectResult>".encode()

    def upload(self, key: str, query: dict[str, str], body: bytes) -> Answer:
        if "uploads" in query:
            number = str(len(self.requests)) + f"-{time.time_ns()}"
            self.uploads[number] = {}
            return 200, {}, f"<InitiateMultipartUploadResult><UploadId>{number}</UploadId></InitiateMultipartUploadResult>".encode()
        if "partNumber" in query:
            self.uploads[query["uploadId"]][int(query["partNumber"])] = body
            return 200, {"ETag": f'"{query["partNumber"]}"'}, b""
        tag = self.put(key, b"".join(part for _, part in sorted(self.uploads.pop(query["uploadId"]).items())))
        return 200, {}, f"<CompleteMultipartUploadResult><ETag>{tag}</ETag></CompleteMultipartUploadResult>".encode()

    def page(self, query: dict[str, str]) -> Answer:
        prefix, after = query.get("prefix", ""), query.get("continuation-token") or query.get("start-after", "")
        at = max(bisect.bisect_left(self.keys, prefix), bisect.bisect_right(self.keys, after))
        files: list[str] = []
        folders: list[str] = []

        def has_more() -> bool:
            return at < len(self.keys) and self.keys[at].startswith(prefix)

        while has_more() and len(files) + len(folders) < PAGE_KEYS:
            after = self.keys[at]
            name, slash, _ = after[len(prefix) :].partition("/")
            if slash and query.get("delimiter"):
                folders.append(f"<CommonPrefixes><Prefix>{escape(prefix + name)}/</Prefix></CommonPrefixes>")
                after = f"{prefix}{name}/~"
                at = bisect.bisect_right(self.keys, after)
                continue
            stored = self.objects[after]
            written = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(stored.time))
            about = f"<LastModified>{written}</LastModified><ETag>{stored.tag}</ETag><Size>{stored.size}</Size>"
            files.append(f"<Contents><Key>{escape(after)}</Key>{about}</Contents>")
            at += 1
        token = f"<NextContinuationToken>{escape(after)}</NextContinuationToken>" if has_more() else ""
        head = f"<Name>traces</Name><IsTruncated>{str(has_more()).lower()}</IsTruncated>{token}"
        return 200, {}, f"<ListBucketResult>{head}{''.join(files + folders)}</ListBucketResult>".encode()


class Server(socketserver.ThreadingTCPServer):
    bucket: Bucket
    daemon_threads = True
    request_queue_size = 1024


class Connection(socketserver.StreamRequestHandler):
    """HTTP/1.1 by hand: `http.server` takes three times as long for a request."""

    server: Server
    disable_nagle_algorithm = True

    def handle(self) -> None:
        try:
            while line := self.rfile.readline():
                method, target, _ = line.decode().split()
                headers = {}
                while header := self.rfile.readline().strip():
                    name, _, value = header.decode().partition(":")
                    headers[name.lower()] = value.strip()
                body = self.rfile.read(int(headers.get("content-length", 0)))
                status, about, content = self.server.bucket.answer(method, target, headers, body)
                head = "".join(f"{name}: {value}\r\n" for name, value in {**about, "Content-Length": len(content)}.items())
                self.wfile.write(f"HTTP/1.1 {status} -\r\n{head}\r\n".encode() + (b"" if method == "HEAD" else content))
        except ConnectionError:
            pass
