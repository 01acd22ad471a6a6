"""Send a pharmacy's ASAP file over HTTP and print the result and any errors. Uses only the standard library.

python examples/send_file.py FILE
"""

import base64
import json
import os
import pathlib
import sys
import urllib.error
import urllib.request
import uuid

url, user, password = (os.environ[name] for name in ("ENTRANCE_URL", "RABBITMQ_USER", "RABBITMQ_PASSWORD"))
file = pathlib.Path(sys.argv[1])
content = file.read_bytes()

request = urllib.request.Request(f"{url}/messages/dispensation.file_submitted", content)
request.add_header("Authorization", "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode())
request.add_header("Content-Type", "text/x-asap")
request.add_header("Content-Disposition", f'attachment; filename="{file.name}"')
# With a new key, a rejected file is validated again. Records that were already accepted are not stored twice.
request.add_header("Idempotency-Key", str(uuid.uuid4()))
request.add_header("Prefer", "wait=60")
try:
    with urllib.request.urlopen(request) as response:
        answer = json.load(response)
except urllib.error.HTTPError as error:
    answer = json.load(error)

print(answer.get("title") or answer["status"])
for fault in (answer.get("result") or {}).get("faults", ()):
    print(f"- prescription {fault.get('prescription') or '(whole file)'}: {fault['message']}")
