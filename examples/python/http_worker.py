"""Works the jobs of a queue through the HTTP gateway, with only Python's standard library.

    TOKEN=... python3 http_worker.py http://127.0.0.1:7500 emails

The token needs the grant work:QUEUE. docs/http-gateway.md explains the steps.
"""

import http.client
import json
import os
import signal
import sys
import threading
import time
import urllib.error
import urllib.request

TTL_MS = 30_000

if len(sys.argv) != 3 or "TOKEN" not in os.environ:
    sys.exit(__doc__)
URL, QUEUE = sys.argv[1:]
stopping = threading.Event()


class LeaseExpired(Exception):
    pass


def handle(job):
    print("sending to", job["value"]["to"], flush=True)


def call(op, arguments):
    """Retries through an outage. Every request of this program is safe to repeat."""
    headers = {"Authorization": f"Bearer {os.environ['TOKEN']}"}
    request = urllib.request.Request(f"{URL}/v1/{op}", json.dumps(arguments).encode(), headers)
    while True:
        try:
            with urllib.request.urlopen(request, timeout=15) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code == 410:
                raise LeaseExpired from None
            problem = error.read().decode().strip()
            if error.code not in (502, 503, 504):
                sys.exit(f"{op} failed: {problem}")
        except (OSError, http.client.HTTPException) as error:
            problem = error
        print(f"{op} failed: {problem}", file=sys.stderr)
        if stopping.wait(1):
            sys.exit(1)


def renew(lease):
    try:
        while True:
            time.sleep(TTL_MS / 3000)
            call("lease.keep", {"lease": lease})
    except LeaseExpired:
        pass  # The next take reports it.


def run(job, claim):
    target = {"queue": QUEUE, "claim": claim, "ids": [job["id"]]}
    try:
        handle(job)
    except Exception as error:
        print(f"job {job['id']} failed: {error!r}", file=sys.stderr)
        call("queue.release", {**target, "as": "retry", "reason": repr(error)[:250]})
    else:
        call("queue.ack", target)


def work():
    lease = call("lease.grant", {"ttl": TTL_MS})["lease"]
    threading.Thread(target=renew, args=[lease], daemon=True).start()
    serial = 1
    while not stopping.is_set():
        taken = call("queue.take", {"queue": QUEUE, "lease": lease, "serial": serial, "wait": 5000})
        if taken["claim"] is not None:
            serial += 1
        for job in taken["jobs"]:
            run(job, taken["claim"])
    call("lease.revoke", {"lease": lease})


for number in (signal.SIGINT, signal.SIGTERM):
    signal.signal(number, lambda *_: stopping.set())
while not stopping.is_set():
    try:
        work()
    except LeaseExpired:
        print("the lease has expired, so its jobs run again", file=sys.stderr)
