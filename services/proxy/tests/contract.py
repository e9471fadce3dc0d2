"""Requests and responses, checked against the OpenAPI document."""

from openapi_schema_validator import OAS30Validator, oas30_format_checker


class Contract:
    def __init__(self, api, document):
        self.api = api
        self.document = document
        self.paths = self.resolved(document["paths"])
        self.names = {}
        self.untried = {(method, path) for path, item in self.paths.items() for method in item.keys() - {"parameters"}}

    def resolved(self, part):
        """Without references. An object allows only the properties that the document names."""
        if isinstance(part, list):
            return [self.resolved(item) for item in part]
        if not isinstance(part, dict):
            return part
        if "$ref" in part:
            kind, name = part["$ref"].split("/")[-2:]
            return self.resolved(self.document["components"][kind][name])

        part = {key: self.resolved(value) for key, value in part.items()}
        for base in part.pop("allOf", []):
            part["properties"] = base["properties"] | part.get("properties", {})
            part["required"] = base["required"] + part.get("required", [])
        if "properties" in part:
            part["additionalProperties"] = False
        return part

    def call(self, method, path, body=None, **options):
        """The body of an operation's success. `names` fills the path."""
        operation = self.paths[path][method]
        self.untried.discard((method, path))
        with self.api.call(method, path.format(**self.names), body, stream=True, **options) as response:
            if isinstance(body, dict):
                require(operation["requestBody"], response.request.headers, body)
            described = operation["responses"].get(str(response.status_code))
            assert described, f"{method} {path}: {response.status_code} {response.text}"
            assert all(name in response.headers for name in described.get("headers", {}))
            if "content" not in described:
                assert not response.content
                return None

            is_endless = response.headers["Content-Type"] == "text/event-stream"
            value = next(response.iter_lines()).decode() if is_endless else response.json()
            require(described, response.headers, value)
            return value


def require(described, headers, value):
    schema = described["content"][headers["Content-Type"]]["schema"]
    OAS30Validator(schema, format_checker=oas30_format_checker).validate(value)
