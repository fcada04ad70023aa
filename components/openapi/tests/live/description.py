"""Sends requests by their operation's ID, and checks both the request and its response against openapi.yaml."""

from pathlib import Path
from urllib.parse import quote

import httpx
import yaml
from jsonschema import Draft202012Validator

SOURCE = yaml.safe_load((Path(__file__).parents[2] / "openapi.yaml").read_text())
# For each operation, the statuses that it has responded with.
seen = {}


def closed(node):
    """The description allows further members, for later releases. The tests allow none that it does not name."""
    if isinstance(node, list):
        return [closed(item) for item in node]
    if not isinstance(node, dict):
        return node
    copy = {key: closed(value) for key, value in node.items()}
    return {"additionalProperties": False} | copy if "properties" in node else copy


STRICT = closed(SOURCE)


def resolve(node):
    if "$ref" not in node:
        return node
    kind, name = node["$ref"].split("/")[2:]
    return STRICT["components"][kind][name]


def check(value, schema, place):
    whole = schema | {"components": STRICT["components"]}
    errors = list(Draft202012Validator(whole, format_checker=Draft202012Validator.FORMAT_CHECKER).iter_errors(value))
    causes = [f"{cause.json_path}: {cause.message[:300]}" for error in errors for cause in error.context or [error]]
    assert not causes, f"{place}: {causes[:5]}"


class Operation:
    def __init__(self, path, method, item):
        own = item[method]
        self.id, self.path, self.method = own["operationId"], path, method
        self.security, self.responses = own["security"], own["responses"]
        self.body = own.get("requestBody")
        self.parameters = {one["name"]: one for one in map(resolve, item.get("parameters", []) + own.get("parameters", []))}

    def check_request(self, arguments, body):
        for name, parameter in self.parameters.items():
            if name in arguments:
                check(arguments[name], parameter["schema"], f"{self.id}, {name}")
            else:
                assert not parameter.get("required"), f"{self.id} needs {name}"
        if body is not None:
            check(body, self.body["content"]["application/json"]["schema"], f"the request of {self.id}")

    def check_response(self, response):
        place = f"{self.id}, status {response.status_code}"
        described = self.responses.get(str(response.status_code)) or (response.is_error and self.responses.get("default"))
        assert described, f"{place} is not described: {response.text[:300]}"
        described = resolve(described)
        seen.setdefault(self.id, set()).add(response.status_code)
        for name, header in described.get("headers", {}).items():
            if name in response.headers or header.get("required"):
                check(response.headers.get(name), header["schema"], f"{place}, {name}")
        if "content" not in described:
            assert not response.content, f"{place} has a body: {response.text[:300]}"
            return
        kind = response.headers.get("content-type", "").split(";")[0]
        assert kind in described["content"], f"{place} has the type {kind!r}: {response.text[:300]}"
        if kind.endswith("json"):
            check(response.json(), described["content"][kind]["schema"], place)


OPERATIONS = {
    item[method]["operationId"]: Operation(path, method, item)
    for path, item in SOURCE["paths"].items()
    for method in ("get", "post", "put", "patch", "delete")
    if method in item
}


class Api:
    """A server. Requests go to the paths of the description that it serves."""

    def __init__(self, url, otlp_url, token=None):
        self.http = httpx.Client(trust_env=False, timeout=60)
        self.url, self.otlp_url, self.token = url, otlp_url, token
        self.served = None

    def load_description(self, path_prefix=""):
        self.served = self.http.get(f"{self.url}{path_prefix}/status/openapi.json", headers=self.credential(self.token)).json()

    @staticmethod
    def credential(token):
        return {"Authorization": f"Bearer {token}"} if token else {}

    def send(self, name, arguments, body=None, token=None, headers=None):
        """Checks only the response."""
        operation = OPERATIONS[name]
        path, item = next((path, item) for path, item in self.served["paths"].items() if item.get(operation.method, {}).get("operationId") == name)
        base = self.otlp_url if "servers" in item else self.url + self.served["servers"][0]["url"].rstrip("/")
        query, headers = {}, self.credential(self.token if token is None else token) | (headers or {})
        for key, value in arguments.items():
            match operation.parameters[key]["in"]:
                case "path":
                    path = path.replace(f"{{{key}}}", quote(value, safe=""))
                case "header":
                    headers[key] = value
                case _:
                    query[key] = value
        response = self.http.request(operation.method, base + path, params=query, headers=headers, json=body)
        operation.check_response(response)
        return response

    def call(self, name, arguments=None, body=None, status=200, **options):
        """A valid request. Returns the JSON or the text of its response."""
        OPERATIONS[name].check_request(arguments or {}, body)
        response = self.send(name, arguments or {}, body, **options)
        assert response.status_code == status, f"{name}: {response.status_code} {response.text[:300]}"
        return response.json() if "json" in response.headers.get("content-type", "") else response.text
