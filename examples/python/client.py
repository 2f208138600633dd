#!/usr/bin/python3
"""A raftmq client in Python that needs only ZeroMQ and msgpack.

    apt-get install -y python3-zmq python3-msgpack      (or: pip install pyzmq msgpack)

    python3 client.py put greeting '"hello"'
    python3 client.py put online/7 true --ttl 30000     (expires after 30 s)
    python3 client.py get greeting
    python3 client.py increment visits
    python3 client.py watch greet                       (stop with Ctrl-C)
    python3 client.py                                   (runs a short demonstration)

--endpoints and --events select the nodes; the default is the local cluster that `npm start` runs.
--keys is the path of a NAME.key_secret file, for a cluster that requires authentication.
The exit code is 0 on success, 1 if a request failed, and 2 for a usage error.
"""

import argparse
import contextlib
import json
import os
import random
import sys
import threading
import time

import msgpack
import zmq
import zmq.auth

ENDPOINTS = ",".join(f"tcp://127.0.0.1:{7200 + n}" for n in range(1, 6))
EVENTS = ",".join(f"tcp://127.0.0.1:{7300 + n}" for n in range(1, 6))

# Transient errors: a retry, on the same node or another one, may succeed.
RETRY_CODES = {
    "NOT_LEADER", "NO_LEADER", "NOT_READY", "SHUTTING_DOWN", "BUSY", "TRANSFERRING", "OTHER_HISTORY",
    "TIMEOUT", "LEADERSHIP_LOST",
}
READS = {"get", "range", "changes", "status", "members", "lease.get", "lease.list"}
# `id` identifies the request on the wire, so a member ID is sent as `node`. Python reserves the other names.
WIRE_NAMES = {"id": "node", "from_": "from", "if_": "if", "else_": "else"}
# The maximum number of concurrent requests. Further threads wait for their turn.
CHANNELS_MAX = 32
# Closing a client waits at most this many seconds for its locks to be released.
CLOSE_S = 2.0
# A read is retried on another node if a connected node does not reply within this many seconds.
SILENCE_S = 1.0
# The timeout of a watch's requests, in seconds. It is short, so that a watch can end during an outage.
WATCH_REQUEST_S = 1.5


def keys_in(path):
    """Returns the CURVE socket options from a key file, or no options if there is no path."""
    if not path:
        return {}
    public, secret = zmq.auth.load_certificate(path)
    with open(path, encoding="utf-8-sig") as file:
        server = [line.split("=", 1)[1].strip(" \t\r\n\"'") for line in file if line.strip().startswith("server-key")]
    if secret is None or not server:
        sys.exit(f"{path} is not a NAME.key_secret file; create one with `raftmq keys add`")
    return {"curve_publickey": public, "curve_secretkey": secret, "curve_serverkey": server[0].encode()}


def connect():
    """Returns a client for RAFTMQ_ENDPOINTS, or for the cluster that `npm start` runs."""
    endpoints = os.environ.get("RAFTMQ_ENDPOINTS") or ENDPOINTS
    return Client(endpoints.split(","), keys_in(os.environ.get("RAFTMQ_KEYS")))


class Refused(Exception):
    """A failed request. It either had no effect (`rejected`) or may have had one (`unknown`)."""

    def __init__(self, code, outcome, message, limit=None):
        super().__init__(f"{code} ({outcome}): {message}")
        self.code = code
        self.outcome = outcome
        self.limit = limit

    @property
    def is_transient(self):
        """True if an outage, a failover or an overload caused the error."""
        codes = RETRY_CODES - {"OTHER_HISTORY"} | {"UNREACHABLE", "TOO_MANY_PENDING"}
        return self.code in codes and self.limit is None


class Client:
    """Sends requests to the cluster, and fails over when a node cannot serve them.

    Threads may share a client. A ZeroMQ socket is not thread-safe, so each request borrows a
    `Channel` from a pool and has it to itself.
    """

    def __init__(self, endpoints, keys=None):
        self.keys = keys or {}
        self.endpoints = list(endpoints)
        # The ID of the first cluster that replies. It guards against another cluster reusing an address.
        self.history = None
        self.next_status_at = 0.0
        self.is_closed = False
        # The locks that `close` releases.
        self.locks = set()
        self.reset_pool()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def reset_pool(self):
        self.pid = os.getpid()
        self.mutex = threading.Lock()
        self.capacity = threading.Semaphore(CHANNELS_MAX)
        self.idle = []

    def close(self):
        """Releases the client's locks, ends its watches and closes its sockets."""
        # Waiters leave first, so that none of them acquires a lock that this call releases.
        locks = sorted(self.locks.copy(), key=lambda lock: lock.state != "waiting")
        deadline = time.monotonic() + CLOSE_S
        for entry in [lock.stop() for lock in locks]:
            if entry is not None:
                entry.removed.wait(max(0, deadline - time.monotonic()))
        with self.mutex:
            self.is_closed = True
            while self.idle:
                self.idle.pop().close()

    def request(self, op, timeout=5.0, **arguments):
        """Sends a request and returns the reply as a dict. Raises Refused on failure.

        `timeout` is in seconds; arguments such as `ttl` are in milliseconds, as on the wire.
        Write `from_`, `if_` and `else_` for the arguments whose names Python reserves.
        """
        deadline = time.monotonic() + timeout
        if op != "status" and self.history is None and time.monotonic() >= self.next_status_at:
            history = self.request("status", timeout).get("history")
            self.history = self.history or history
            self.next_status_at = time.monotonic() + SILENCE_S  # A new cluster has no ID yet.
        request = {"op": op, "timeout": max(1, int(timeout * 1000))}
        if self.history is not None:
            request["history"] = self.history
        request.update((WIRE_NAMES.get(name, name), value) for name, value in arguments.items())
        with self.borrow_channel(deadline) as channel:
            return channel.request(request, deadline)

    @contextlib.contextmanager
    def borrow_channel(self, deadline):
        if self.pid != os.getpid():  # A child process cannot use its parent's sockets or locks.
            self.locks = set()
            self.reset_pool()
        if not self.capacity.acquire(timeout=max(0, deadline - time.monotonic())):
            message = f"{CHANNELS_MAX} other requests were pending until the deadline; retry, or use another client"
            raise Refused("TOO_MANY_PENDING", "rejected", message)
        channel = None
        try:
            with self.mutex:
                if self.is_closed:
                    raise Refused("CLOSED", "rejected", "the client is closed")
                channel = self.idle.pop() if self.idle else Channel(self.endpoints, self.keys)
            yield channel
        finally:
            with self.mutex:
                if channel is not None and self.is_closed:
                    channel.close()
                elif channel is not None:
                    self.idle.append(channel)
            self.capacity.release()

    def prefix(self, prefix):
        """Returns the values of all keys under a prefix, and the revision to watch from."""
        pages = list(self.pages(prefix=prefix))
        return {entry["key"]: entry["value"] for page in pages for entry in page["entries"]}, pages[0]["at"]

    def pages(self, timeout=5.0, **arguments):
        """Yields the reply for each page of a `range`."""
        arguments = {WIRE_NAMES.get(name, name): value for name, value in arguments.items()}
        while True:
            page = self.request("range", timeout, **arguments)
            yield page
            if not page["more"]:
                return
            last = page["entries"][-1]["key"]
            arguments.update({"to": last} if arguments.get("reverse") else {"from": last + "\0"})

    def watch(self, prefix, since, until=None):
        """Yields every change under a prefix after revision `since`, until `until()` is true."""
        return Watch(self, None, prefix, since).changes(until)


class Channel:
    """One socket per node. It sends one request at a time, to the node that served the last one."""

    def __init__(self, endpoints, keys):
        self.keys = keys
        self.sockets = {}
        self.current = endpoints[0]
        self.last_id = 0
        for endpoint in endpoints:
            self.connect(endpoint)

    def connect(self, endpoint):
        if endpoint in self.sockets:
            return
        socket = zmq.Context.instance().socket(zmq.DEALER)
        socket.linger = 0
        socket.sndtimeo = 0
        socket.immediate = 1  # Sending to a disconnected node fails instead of queueing.
        for option, value in self.keys.items():
            setattr(socket, option, value)
        socket.connect(endpoint)
        self.sockets[endpoint] = socket

    def close(self):
        for socket in self.sockets.values():
            socket.close()

    def request(self, request, deadline):
        self.last_id += 1
        frame = msgpack.packb({"id": self.last_id, **request})
        is_read = request["op"] in READS
        last = Refused("UNREACHABLE", "rejected", f"cannot reach any node at {', '.join(self.sockets)}")
        pause = 0.02
        while time.monotonic() < deadline:
            try:
                self.sockets[self.current].send(frame)
            except zmq.Again:
                self.switch_node()
                time.sleep(0.01)
                continue
            reply = self.receive(min(deadline, time.monotonic() + SILENCE_S) if is_read else deadline)
            if reply is None:
                self.switch_node()
                if is_read:
                    continue
                # The write may have been applied, so a retry could apply it twice.
                raise Refused("TIMEOUT", "unknown", f"no reply within {request['timeout'] / 1000} s")
            if reply["ok"]:
                return reply
            last = Refused(reply["code"], reply["outcome"], reply["message"], reply.get("limit"))
            is_repeatable = last.outcome == "rejected" or is_read
            if last.code not in RETRY_CODES or last.limit is not None or not is_repeatable:
                raise last
            self.switch_node(reply.get("leader"))
            time.sleep(max(0, min(pause * random.uniform(0.5, 1), deadline - time.monotonic())))
            pause = min(pause * 2, 0.4)
        raise last

    def receive(self, deadline):
        """Returns the reply to the last request, or None on a timeout. A message may hold several replies."""
        socket = self.sockets[self.current]
        while (left := deadline - time.monotonic()) > 0:
            if not socket.poll(left * 1000):
                break
            for frame in socket.recv_multipart():
                reply = msgpack.unpackb(frame, strict_map_key=False)
                if reply["id"] == self.last_id:  # Other IDs are late replies to earlier requests.
                    return reply
        return None

    def switch_node(self, leader=None):
        """Switches to the leader named in an error reply, or to the next node if there is none."""
        if leader is not None:
            self.connect(leader["client"])
            self.current = leader["client"]
            return
        endpoints = list(self.sockets)
        self.current = endpoints[(endpoints.index(self.current) + 1) % len(endpoints)]


class Watch:
    """Delivers the changes under `prefix` in order, without gaps or duplicates.

    `rev` is the revision up to which all changes have been delivered. Each event covers a range of
    revisions. A range that starts after `rev` reveals a gap, which a `changes` request fills.
    """

    def __init__(self, client, endpoints, prefix, since):
        self.client = client
        self.endpoints = endpoints
        self.rev = since
        self.prefix = prefix
        self.socket = None

    def listen(self):
        """Subscribes to the next node in turn. All nodes publish the same changes."""
        if self.socket is not None:
            self.socket.close()
        self.socket = zmq.Context.instance().socket(zmq.SUB)
        self.socket.linger = 0
        for option, value in self.client.keys.items():
            setattr(self.socket, option, value)
        self.socket.reconnect_ivl = -1  # After a reconnect, another cluster may be at this address.
        self.socket.subscribe(f"kv.{self.prefix}")
        self.socket.subscribe(f"mark.{self.prefix}")  # Enables progress notifications and `after`.
        self.socket.connect(self.endpoints[0])
        self.endpoints = self.endpoints[1:] + self.endpoints[:1]
        self.is_ours = False

    def changes(self, until=None):
        """Yields changes until `until()` is true or the client is closed. It waits through outages."""

        def is_done():
            return self.client.is_closed or (until is not None and until())

        try:
            while not is_done():
                try:
                    yield from self.catch_up()
                    yield from self.follow_events(is_done)
                except Refused as error:
                    if not error.is_transient and error.code != "CLOSED":
                        raise
                    time.sleep(0.05)
        finally:
            if self.socket is not None:
                self.socket.close()
                self.socket = None

    def catch_up(self):
        """Requests the changes after `rev`, after subscribing so that no later one is missed."""
        if self.endpoints is None:
            members = self.client.request("members", WATCH_REQUEST_S)["members"]
            self.endpoints = [member["events"] for member in members]
        if self.socket is None:
            self.listen()
        while True:
            reply = self.client.request("changes", WATCH_REQUEST_S, since=self.rev, prefix=self.prefix)
            for change in reply["changes"]:
                self.rev = change["rev"]
                yield change
            if not reply["more"]:
                self.rev = max(self.rev, reply["at"])
                return

    def follow_events(self, is_done):
        """Yields published changes until there is a gap or the node is silent."""
        while self.socket.poll(SILENCE_S * 1000):
            if is_done():
                return
            topic, body = self.socket.recv_multipart()
            event = msgpack.unpackb(body, strict_map_key=False)
            if topic.startswith(b"mark."):
                self.is_ours = event.get("history") == self.client.history
                if not self.is_ours:
                    break
            after = self.after(topic.decode(), event) if self.is_ours else None
            if after is None or event["rev"] <= self.rev:
                continue
            if after > self.rev:
                return
            self.rev = event["rev"]
            if "key" in event:
                yield event
        self.listen()

    def after(self, topic, event):
        """Returns the revision after which the event's range starts, or None for another prefix."""
        if topic == f"mark.{self.prefix}":
            return event["last"]
        return dict(event.get("after", [])).get(len(self.prefix.encode()))


def show(change):
    what = "deleted" if change.get("deleted") else json.dumps(change["value"], default=repr)
    print(f"rev {change['rev']}: {change['key']} {what}", flush=True)


def watch(client, events, prefix):
    """Prints new changes until interrupted."""
    since = client.request("get", key=prefix or "-")["at"]
    print(f"watching from rev {since}", flush=True)
    for change in Watch(client, events, prefix, since).changes():
        show(change)


def demonstrate(client, events):
    print("put", client.request("put", key="python/a", value={"by": "pyzmq"})["rev"])
    print("get", client.request("get", key="python/a")["value"])
    swap = client.request("cas", key="python/a", expect={"value": 1}, value=2)
    print("cas", "swapped" if swap["swapped"] else f"not swapped: {swap['current']}")
    since = client.request("get", key="python/a")["at"]
    watch_ = Watch(client, events, "python/", since)
    for n in range(3):
        client.request("put", key=f"python/{n}", value=n)
    client.request("delete", key="python/a")
    for _, change in zip(range(4), watch_.changes()):
        show(change)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--endpoints", default=ENDPOINTS, help="client endpoints, comma-separated")
    parser.add_argument("--events", default=EVENTS, help="event endpoints, comma-separated")
    parser.add_argument("--keys", default=os.environ.get("RAFTMQ_KEYS"), help="path of a NAME.key_secret file")
    parser.add_argument("--timeout", type=float, default=5.0, help="request timeout in seconds")
    commands = parser.add_subparsers(dest="command")
    put = commands.add_parser("put", help="write a value, as JSON")
    put.add_argument("key")
    put.add_argument("value", type=json.loads)
    put.add_argument("--ttl", type=int, help="expire the key after this many milliseconds")
    increment = commands.add_parser("increment", help="add to an integer atomically")
    increment.add_argument("key")
    increment.add_argument("by", type=int, nargs="?", default=1)
    commands.add_parser("get", help="read a key").add_argument("key")
    commands.add_parser("watch", help="print changes").add_argument("prefix", nargs="?", default="")
    args = parser.parse_args()

    client = Client(args.endpoints.split(","), keys_in(args.keys))
    events = args.events.split(",")
    try:
        if args.command == "put":
            ttl = {} if args.ttl is None else {"ttl": args.ttl}
            print(client.request("put", args.timeout, key=args.key, value=args.value, **ttl))
        elif args.command == "increment":
            print(client.request("increment", args.timeout, key=args.key, by=args.by))
        elif args.command == "get":
            print(client.request("get", args.timeout, key=args.key))
        elif args.command == "watch":
            watch(client, events, args.prefix)
        else:
            demonstrate(client, events)
    except Refused as error:
        if error.outcome == "unknown":
            print("the request may have taken effect; check before retrying", file=sys.stderr)
        print(error, file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        pass
    return 0


if __name__ == "__main__":
    sys.exit(main())
