#!/usr/bin/python3
"""Publishes three jobs, and runs them in a worker that survives failovers.

    RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 python3 worker.py
"""

import asyncio
import contextlib
import inspect
import os
import signal
import socket
import sys
import threading
import time
import traceback

from client import Refused, connect

RETRY_S = 0.2
# The worker checks `stop` between two takes, so a take waits only briefly.
WAIT_MS = 500
REASON_BYTES_MAX = 1024
# A reason of this size needs no space.
SHORT_REASON_BYTES = 64


def work(client, queue, handler, stop, ttl=30.0):
    """Calls `handler(value)` for each job until the event `stop` is set. An exception retries the job."""
    while not stop.is_set():
        try:
            with hold_lease(client, ttl) as lease:
                run_jobs(client, queue, handler, stop, lease)
        except Refused as error:
            if not error.is_transient and error.code != "LEASE_EXPIRED":
                raise
            print(f"the worker starts again with a new lease: {error}", file=sys.stderr)
            time.sleep(RETRY_S)


def run_jobs(client, queue, handler, stop, lease):
    serial = 1
    while not stop.is_set():
        # A repeated take has the same serial, so it returns the same claim instead of a second one.
        take = {"queue": queue, "lease": lease, "serial": serial, "wait": WAIT_MS}
        # The cluster shows this name with the running job, and gives each name one isolated job at a time.
        take["worker"] = f"{socket.gethostname()}:{os.getpid()}"
        reply = insist(client, stop, "queue.take", **take)
        if reply["claim"] is None:
            continue
        serial += 1
        for job in reply["jobs"]:
            held = {"queue": queue, "claim": reply["claim"], "ids": [job["id"]]}
            try:
                result = handler(job["value"])
                if inspect.iscoroutine(result):  # An `async def` has not run yet.
                    asyncio.run(result)
            except Exception:
                text = traceback.format_exc()
                print(f"job {job['id']} failed on attempt {job['attempt']}: {text}", file=sys.stderr)
                report_failure(client, stop, held, text)
            else:
                insist(client, stop, "queue.ack", **held)


def report_failure(client, stop, held, text):
    """Releases a failed job. If space has run out, it shortens the reason, and then waits for space."""
    size = REASON_BYTES_MAX
    while True:
        reason = text.encode(errors="replace")[-size:].decode(errors="ignore")
        try:
            return insist(client, stop, "queue.release", **held, reason=reason, **{"as": "retry"})
        except Refused as error:
            if error.code != "NO_SPACE" or stop.is_set():
                raise
            if size == SHORT_REASON_BYTES:
                print(f"the failure cannot be recorded yet: {error}", file=sys.stderr)
                time.sleep(1)
            size = SHORT_REASON_BYTES


def insist(client, stop, op, **arguments):
    """Repeats a request throughout an outage. Use it only for requests that are safe to repeat."""
    while True:
        try:
            return client.upkeep(op, **arguments)
        except Refused as error:
            if not error.is_transient or stop.is_set():
                raise
            print(f"{op} failed, and is repeated: {error}", file=sys.stderr)
            time.sleep(RETRY_S)


@contextlib.contextmanager
def hold_lease(client, ttl):
    """Renews a lease in a thread. If this process dies, its jobs return when the lease expires."""
    lease = client.request("lease.grant", ttl=int(ttl * 1000))["lease"]
    ended, pid = threading.Event(), os.getpid()

    def renew():
        while not ended.wait(ttl / 4):
            with contextlib.suppress(Refused):  # The next take reports a lease that has expired.
                client.upkeep("lease.keep", ttl / 4, lease=lease)

    threading.Thread(target=renew, daemon=True).start()
    try:
        yield lease
    finally:
        ended.set()
        if os.getpid() == pid:  # A child that the handler has forked also exits through here.
            with contextlib.suppress(Refused):
                client.upkeep("lease.revoke", lease=lease)


def main():
    names = ["ada", "grace", "edsger"]
    stop = threading.Event()

    def greet(name):
        print(f"hello, {name}")
        if name == names[-1]:
            stop.set()

    with connect() as client:
        client.request("queue.publish", queue="greetings", values=names)
        work(client, "greetings", greet, stop)


if __name__ == "__main__":
    if hasattr(signal, "SIGPIPE"):  # End quietly if a reader such as `head` closes the pipe.
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    main()
