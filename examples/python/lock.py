#!/usr/bin/python3
"""Uses a distributed lock so that only one process at a time, in any language, runs a job.

    RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 python3 lock.py
"""

import sys
import threading
import time
from urllib.parse import quote

from client import Refused, connect


class Lock:
    """Each waiter creates a key with a lease. The waiter with the oldest key holds the lock."""

    def __init__(self, name, ttl=10.0):
        # The TypeScript client.lock uses the same keys.
        self.prefix = "locks/" + quote(name, safe="!*'()") + "/"
        self.ttl = ttl
        self.client = connect()
        self.released = threading.Event()

    def __enter__(self):
        self.kept = time.monotonic()
        self.lease = self.client.request("lease.grant", ttl=int(self.ttl * 1000))["lease"]
        threading.Thread(target=self.keep, daemon=True).start()
        try:
            key = f"{self.prefix}{self.lease}"
            self.fence = self.client.request("put", key=key, value=None, lease=self.lease)["rev"]
            while (before := self.before(key)) is not None:
                for change in self.client.watch(before["key"], before["rev"]):
                    if change.get("deleted"):
                        break
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.released.set()
        self.client.request("lease.revoke", lease=self.lease)

    def before(self, own):
        """Returns the entry of the waiter just ahead of this one, or None."""
        entries = self.client.request("range", prefix=self.prefix, limit=10_000)["entries"]
        if not any(entry["key"] == own for entry in entries):
            raise Refused("LEASE_EXPIRED", "rejected", "the lease expired while waiting for the lock")
        earlier = [entry for entry in entries if entry["created"] < self.fence]
        return max(earlier, key=lambda entry: entry["created"], default=None)

    def keep(self):
        client = connect()  # ZeroMQ sockets are not thread-safe.
        while not self.released.wait(self.ttl / 3):
            sent_at = time.monotonic()
            try:
                client.request("lease.keep", self.ttl / 3, lease=self.lease)
                self.kept = sent_at
            except Refused as error:
                if error.code == "LEASE_EXPIRED":
                    return

    def is_held(self):
        """Returns False once the lock may have expired, after a pause or a loss of connectivity."""
        return time.monotonic() - self.kept < self.ttl * 0.99


with Lock("reports", ttl=5) as lock:
    for page in range(1, 4):
        if not lock.is_held():
            sys.exit("the lock may have expired")
        print(f"writing page {page} with fence {lock.fence}")
