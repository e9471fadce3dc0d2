"""Sends one request to a console or a schema registry, and prints the status and the body. With a schema, the request is a POST.

Usage: ask.py SCHEME://[USER:PASSWORD@]HOST:PORT/PATH [SCHEMA]
"""

import base64
import http.client
import json
import sys
from urllib.parse import urlsplit

url = urlsplit(sys.argv[1])
body = json.dumps({"schema": sys.argv[2]}) if len(sys.argv) > 2 else None
headers = {"Content-Type": "application/json"}
if url.username:
    headers["Authorization"] = "Basic " + base64.b64encode(f"{url.username}:{url.password}".encode()).decode()
connect = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
connection = connect(url.hostname, url.port, timeout=30)
connection.request("POST" if body else "GET", url.path, body, headers)
response = connection.getresponse()
print(response.status, response.read().decode())
