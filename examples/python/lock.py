#!/usr/bin/python3
"""Uses a distributed lock so that only one process at a time, in any language, runs a job.

    RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 python3 lock.py

docs/locks.md describes the guarantees and the algorithm, which are those of the TypeScript library.
"""

import math
import os
import signal
import sys
import threading
import time
from urllib.parse import quote

from client import Refused, connect

REQUEST_S = 5.0
RETRY_S = 0.1
# A failed `acquire` waits at most this many seconds for its key to be deleted.
CANCEL_WAIT_S = 0.2
# The number of keys to read from the head of the queue, or just ahead of a waiter.
SAMPLE_SIZE = 16
CLOCK_DRIFT_RATIO = 0.01
# The TTL is reported as too short once this many leases in a row ran out before they could be used.
LOST_LEASES_MAX = 10


class Lock:
    """Each waiter creates a key with a lease. The waiter with the oldest key holds the lock.

    `state` is "waiting", "holding", "lost" or "released". A Lock has one user at a time, so create
    one per thread; they can share a `client`. `ttl` is in seconds.
    """

    def __init__(self, name, ttl=10.0, client=None):
        if not isinstance(name, str) or not name:
            raise ValueError(f"the lock name must be a non-empty string, found {name!r}")
        # The TypeScript client.lock uses the same keys.
        self.prefix = "locks/" + quote(name, safe="!*'()") + "/"
        self.ttl = ttl
        self.client = client or connect()
        # While the lock is held: its key, its fencing token, its lease ID, and a threading.Event
        # that is set as soon as the lock is lost or released.
        self.key = self.fence = self.lease = self.ended = None
        self.mutex = threading.Lock()
        self.phase = "released"
        self.entry = None
        self.is_acquiring = False

    def __enter__(self):
        self.acquire()
        return self

    def __exit__(self, *_):
        self.release()

    @property
    def state(self):
        entry = self.entry
        is_lost = self.phase == "holding" and entry is not None and not entry.is_alive()
        return "lost" if is_lost else self.phase

    def is_held(self):
        """Returns False as soon as the lock may have been lost, even right after a pause."""
        return self.state == "holding"

    def acquire(self, blocking=True, timeout=None):
        """Waits for the lock, through outages and pauses, and returns True.

        Returns False after `timeout` seconds, or if `blocking` is false and the lock is taken.
        """
        with self.mutex:
            if self.is_acquiring or self.is_held():
                raise RuntimeError(f"this Lock for {self.prefix} is already in use; create one per thread")
            self.phase, self.entry, self.is_acquiring = "waiting", None, True
        self.client.locks.add(self)
        is_acquired = False
        try:
            is_acquired = self.wait(blocking, math.inf if timeout is None else time.monotonic() + timeout)
            return is_acquired
        finally:
            if not is_acquired:
                self.release(CANCEL_WAIT_S if blocking else REQUEST_S)
            self.is_acquiring = False

    def release(self, timeout=REQUEST_S):
        """Releases the lock, or cancels the wait of another thread. It is safe in every state."""
        entry = self.stop()
        if entry is not None:
            entry.removed.wait(min(timeout, self.ttl))

    def stop(self):
        """Starts a release, and returns the entry that is being removed, if any."""
        with self.mutex:
            self.phase = "lost" if self.state == "lost" else "released"
            entry = self.entry
            self.client.locks.discard(self)
        if entry is not None:
            entry.end()
        return entry

    def wait(self, blocking, deadline):
        lost_leases = 0
        while True:
            try:
                entry = self.entry if self.entry and self.entry.is_alive() else self.join(deadline)
                predecessor, at = entry.find_position()
                if predecessor is None:
                    self.hold(entry, at)
                    return True
                if not blocking:
                    return False
                lost_leases = 0
                entry.wait_for_deletion(predecessor, at)
            except Refused as error:
                self.check_waiting()
                if not blocking or not (error.is_transient or error.code in ("LEASE_EXPIRED", "COMPACTED")):
                    raise
                lost_leases = lost_leases + 1 if error.code == "LEASE_EXPIRED" else 0
                if lost_leases == LOST_LEASES_MAX:
                    raise ValueError(f"a ttl of {self.ttl} s is too short for the latency of this cluster") from error
                # A waiter keeps its place unless its key is gone or the put's outcome is unknown.
                if self.entry and (error.code == "LEASE_EXPIRED" or self.entry.fence is None):
                    self.entry.end()
                time.sleep(RETRY_S)
            self.check_waiting()
            if time.monotonic() >= deadline:
                return False

    def check_waiting(self):
        if self.phase != "waiting":
            raise Refused("CLOSED", "rejected", "the lock was released, or its client closed, during the wait")

    def join(self, deadline):
        entry = Entry(self.client, self.prefix, self.ttl, deadline)
        with self.mutex:
            self.entry = entry
            self.check_waiting()
        entry.create()
        return entry

    def hold(self, entry, at):
        with self.mutex:
            self.check_waiting()
            if not entry.is_alive():
                raise entry.loss_error()
            self.key, self.fence, self.lease, self.ended = entry.key, entry.fence, entry.lease, entry.ended
            self.phase = "holding"
        entry.deadline = math.inf
        threading.Thread(target=entry.monitor, args=(at,), daemon=True).start()


class Entry:
    """One key in the queue. A thread renews its lease until `end`, and then removes both."""

    def __init__(self, client, prefix, ttl, deadline):
        self.client = client
        self.prefix = prefix
        self.ttl = ttl
        self.deadline = deadline
        self.pid = os.getpid()
        self.fence = None
        # All older keys, and this one, sort before this bound.
        self.bound = None
        self.ended = threading.Event()
        self.removed = threading.Event()
        self.renewed_at = read_clocks()
        self.lease = self.request("lease.grant", ttl=int(ttl * 1000))["lease"]
        self.key = f"{prefix}{self.lease}"
        threading.Thread(target=self.run, daemon=True).start()

    def end(self):
        self.ended.set()

    def is_alive(self):
        # A forked child neither renews the lease nor learns of a release.
        if self.remaining() <= 0 or self.pid != os.getpid():
            self.end()
        return not self.ended.is_set()

    def remaining(self):
        # The monotonic clock can stop during a suspend, and the wall clock can be set back.
        elapsed = max(now - then for now, then in zip(read_clocks(), self.renewed_at))
        return self.ttl * (1 - CLOCK_DRIFT_RATIO) - elapsed

    def timeout(self):
        return max(CANCEL_WAIT_S, min(REQUEST_S, self.deadline - time.monotonic()))

    def request(self, op, **arguments):
        return self.client.upkeep(op, self.timeout(), **arguments)

    def create(self):
        self.fence = self.request("put", key=self.key, value=None, lease=self.lease)["rev"]

    def find_position(self):
        """Returns an older key or None, and a revision at which that was true.

        Keys sort almost in queue order, because lease IDs increase, so a few neighboring keys
        usually contain a predecessor. Only a read of all keys up to `bound` shows that there is none.
        """
        head = self.request("range", prefix=self.prefix, to=self.bound, limit=SAMPLE_SIZE)
        entries = head["entries"]
        if head["more"]:
            entries = [] if self.bound else self.scan(from_=self.key)
        else:
            self.check_own_key(next((entry for entry in entries if entry["key"] == self.key), {}))
        if self.bound is None:
            keys = [entry["key"] for entry in entries if entry["created"] <= self.fence]
            self.bound = (keys or [self.key])[-1] + "\0"
        if not head["more"]:
            return self.find_predecessor(entries), head["at"]
        predecessor = self.find_predecessor(self.read_preceding_keys() + entries)
        predecessor = predecessor or self.find_predecessor(self.scan(to=self.bound))
        return predecessor, head["at"] if predecessor else self.verify()

    def find_predecessor(self, entries):
        older = [(entry["created"], entry["key"]) for entry in entries if entry["created"] < self.fence]
        return max(older)[1] if older else None

    def read_preceding_keys(self):
        """Reads backward from this key, and returns the first page that has an older key."""
        arguments = {"to": self.key, "limit": SAMPLE_SIZE, "reverse": True, "keysOnly": True}
        for page in self.client.pages(self.timeout(), self.client.upkeep, prefix=self.prefix, **arguments):
            if self.find_predecessor(page["entries"]):
                return page["entries"]
        return []

    def scan(self, **bounds):
        pages = self.client.pages(self.timeout(), self.client.upkeep, prefix=self.prefix, **bounds)
        return [entry for page in pages for entry in page["entries"]]

    def verify(self):
        """Checks that the key is still in the queue, and returns the revision of that read."""
        reply = self.request("get", key=self.key)
        self.check_own_key(reply)
        return reply["at"]

    def check_own_key(self, stored):
        if stored.get("created") != self.fence or stored.get("lease") != self.lease:
            raise self.loss_error()

    def loss_error(self):
        return Refused("LEASE_EXPIRED", "rejected", f"the key {self.key} was deleted or lost its lease")

    def watch(self, key, since):
        changes = self.client.watch(key, since, lambda: not self.is_alive() or time.monotonic() >= self.deadline)
        return (change for change in changes if change["key"] == key)

    def wait_for_deletion(self, key, since):
        for change in self.watch(key, since):
            if change.get("deleted"):
                return

    def monitor(self, since):
        """Ends the entry when its key is deleted or loses its lease."""
        try:
            while self.is_alive():
                try:
                    if since is not None:
                        next(self.watch(self.key, since), None)
                    if self.is_alive():
                        since = self.verify()
                except Refused as error:
                    if not error.is_transient and error.code != "COMPACTED":
                        return
                    since = None
                    self.ended.wait(RETRY_S)
        finally:
            self.end()

    def run(self):
        try:
            self.renew_until_ended()
        finally:
            self.end()
            # Both steps are needed. The delete removes a key that was overwritten without its lease,
            # and the revocation makes a put that is still in flight fail.
            self.retry("delete", key=self.key)
            self.retry("lease.revoke", lease=self.lease)
            self.removed.set()

    def renew_until_ended(self):
        interval = min(self.ttl / 3, 600)
        pause = min(interval, self.remaining() / 3)
        while not self.ended.wait(max(0, min(pause, self.remaining()))) and self.is_alive():
            sent_at = read_clocks()
            try:
                timeout = max(0.001, min(REQUEST_S, interval, self.remaining()))
                self.client.upkeep("lease.keep", timeout, lease=self.lease)
                self.renewed_at, pause = sent_at, interval - (time.monotonic() - sent_at[0])
            except Refused as error:
                if not error.is_transient:
                    return
                pause = RETRY_S

    def retry(self, op, **arguments):
        """Repeats an idempotent request throughout an outage, because the lease may outlast it."""
        while True:
            try:
                self.client.upkeep(op, **arguments)
                return
            except Refused as error:
                if not error.is_transient:
                    return
                time.sleep(RETRY_S)


def read_clocks():
    return time.monotonic(), time.time()


def main():
    with connect() as client, Lock("reports", ttl=5, client=client) as lock:
        for page in range(1, 4):
            if not lock.is_held():
                sys.exit("the lock may have been lost")
            print(f"writing page {page} with fence {lock.fence}")


if __name__ == "__main__":
    if hasattr(signal, "SIGPIPE"):  # End quietly if a reader such as `head` closes the pipe.
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    main()
