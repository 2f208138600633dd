"""Works the jobs of a queue through the HTTP gateway, with only Python's standard library.

    TOKEN=... python3 http_worker.py http://127.0.0.1:7500 emails

The token needs the grant work:QUEUE. docs/http-gateway.md explains the steps.
"""

import asyncio
import http.client
import inspect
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


class Rejected(Exception):
    pass


def handle(job):
    try:
        print("sending to", job["value"]["to"], flush=True)
    except BrokenPipeError:  # A reader such as `head` has left, so every later job would fail too.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        stopping.set()
        raise


def post(op, arguments):
    """Returns the reply, or None after an error that a retry may resolve."""
    headers = {"Authorization": f"Bearer {os.environ['TOKEN']}"}
    request = urllib.request.Request(f"{URL}/v1/{op}", json.dumps(arguments).encode(), headers)
    try:
        try:
            with urllib.request.urlopen(request, timeout=15) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code == 410:
                raise LeaseExpired from None
            problem = error.read().decode(errors="replace").strip()
            if error.code < 500 and error.code not in (408, 429):
                raise Rejected(f"{op} failed: {problem}") from None
    except (OSError, http.client.HTTPException) as error:
        problem = error
    print(f"{op} failed: {problem}", file=sys.stderr)
    return None


def call(op, arguments):
    """Retries through an outage. Every request of this program is safe to repeat."""
    deadline = time.monotonic() + TTL_MS / 1000
    while True:
        reply = post(op, arguments)
        if reply is not None:
            return reply
        # A worker that is stopping still settles its jobs, for as long as its lease may last.
        if stopping.is_set() and (op == "lease.grant" or time.monotonic() > deadline):
            sys.exit(f"the worker stopped before {op} succeeded; any job that it holds runs again")
        time.sleep(1)


def renew(lease):
    """Sends another renewal every second until one succeeds, because a gateway may hang."""
    expired = threading.Event()

    def keep(renewed):
        try:
            if post("lease.keep", {"lease": lease}) is not None:
                renewed.set()
        except LeaseExpired:
            expired.set()  # The next take reports it.
        except Rejected as error:
            print(error, file=sys.stderr)

    while not expired.wait(TTL_MS / 3000):
        renewed = threading.Event()
        while not renewed.is_set() and not expired.is_set():
            threading.Thread(target=keep, args=[renewed], daemon=True).start()
            renewed.wait(1)


def run(job, claim):
    target = {"queue": QUEUE, "claim": claim, "ids": [job["id"]]}
    try:
        result = handle(job)
        if inspect.iscoroutine(result):  # An `async def` has not run yet.
            asyncio.run(result)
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
# A child of `multiprocessing` would inherit that handler, and `terminate` would then wait forever.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
while not stopping.is_set():
    try:
        work()
    except LeaseExpired:
        print("the lease has expired, so its jobs run again", file=sys.stderr)
    except Rejected as error:
        sys.exit(str(error))
