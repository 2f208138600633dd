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
Set RAFTMQ_SECRET if the cluster has a secret. --keys is the path of a NAME.key_secret file to use instead.
The exit code is 0 on success, 1 if a request failed, and 2 for a usage error.
"""

import argparse
import contextlib
import itertools
import json
import math
import os
import random
import re
import signal
import sys
import threading
import time
import uuid
from decimal import Decimal
from socket import create_connection
from urllib.parse import urlsplit

import msgpack
import zmq
import zmq.auth
from zmq.utils import z85
from zmq.utils.monitor import recv_monitor_message

ENDPOINTS = ",".join(f"tcp://127.0.0.1:{7200 + n}" for n in range(1, 6))
EVENTS = ",".join(f"tcp://127.0.0.1:{7300 + n}" for n in range(1, 6))

# Transient errors: a retry, on the same node or another one, may succeed.
RETRY_CODES = {
    "NOT_LEADER", "NO_LEADER", "NOT_READY", "SHUTTING_DOWN", "BUSY", "TRANSFERRING", "OTHER_HISTORY",
    "TIMEOUT", "LEADERSHIP_LOST",
}
# These can be sent any number of times.
IDEMPOTENT = {
    "get", "range", "changes", "status", "members", "lease.get", "lease.list", "query",
    "queue.info", "queue.list", "queue.dead", "queue.get", "queue.jobs",
    "lease.keep", "session.open", "session.keep", "session.close",
}
# These are sent in a session, so that they take effect only once however often they are sent.
SESSION_WRITES = {"put", "delete", "cas", "increment", "expire", "delete.range", "txn", "lease.grant", "lease.revoke", "call", "queue.publish"}
# A node sends integers above 32 bits as floats. These fields are converted back, and values are not.
INTEGER_FIELDS = {"session", "lease", "history", "ttl", "remaining", "rev", "created", "at", "index", "oldest", "claim"}
LIST_FIELDS = {"entries", "changes", "results", "leases"}
# `id` identifies the request on the wire, so a member ID is sent as `node`. Python reserves the other names.
WIRE_NAMES = {"id": "node", "from_": "from", "if_": "if", "else_": "else"}
# The maximum number of concurrent requests. Further threads wait for their turn.
CHANNELS_MAX = 32
# Closing a client waits at most this many seconds for its locks to be released.
CLOSE_S = 2.0
# A request that is safe to repeat moves to another node if a node is silent for this many seconds.
SILENCE_S = 1.0
# A reply is awaited for this many seconds after the deadline.
REPLY_GRACE_S = 0.25
# A connection gets this many seconds to be established.
CONNECT_S = 5.0
# With several secrets, the first one gets this many seconds. Later ones get longer, for a slow link.
FIRST_SECRET_S = 0.1
# The search for the reason why no node accepts a connection takes at most this many seconds.
PROBE_S = 3.0
# That search needs many sockets, so only one thread at a time runs it.
PROBING = threading.Lock()
# The timeout of a watch's requests, in seconds. It is short, so that a watch can end during an outage.
WATCH_REQUEST_S = 1.5
# A page of changes may need longer on a slow link, so its timeout doubles up to this many seconds.
WATCH_REQUEST_MAX_S = 48.0
# A client that is in use looks for membership changes at this interval, in seconds.
STATUS_INTERVAL_S = 10.0
# The cluster keeps the replies to this many writes of a session.
SESSION_WINDOW = 1024


def keys_in(path=None):
    """Returns the sets of socket options to try: those of a key file, or else of each entry of RAFTMQ_SECRET."""
    if path:
        return [read_key_file(path)]
    return [parse_secret(entry.strip()) for entry in os.environ.get("RAFTMQ_SECRET", "none").split(",")]


def parse_secret(entry):
    """An entry is a secret key. That of a role is followed by the cluster's public key."""
    if entry == "none":
        return {}
    if not re.fullmatch(r"([0-9a-fA-F]{64}){1,2}", entry):
        sys.exit(f"RAFTMQ_SECRET has a malformed entry of {len(entry)} characters; use the output of `raftmq secret`, or none")
    keys = bytes.fromhex(entry)
    secret = z85.encode(keys[:32])
    public = zmq.curve_public(secret)
    return {"curve_secretkey": secret, "curve_publickey": public, "curve_serverkey": keys[32:] or public}


def read_key_file(path):
    """The cluster's public key is in `cluster.key` beside the file, or else in the file itself."""
    public, secret = zmq.auth.load_certificate(path)
    if secret is None:
        sys.exit(f"{path} is not a NAME.key_secret file; create one with `raftmq keys add`")
    sibling = os.path.join(os.path.dirname(path), "cluster.key")
    with open(path, encoding="utf-8-sig") as file:
        own = [line.split("=", 1)[1].strip(" \t\r\n\"'").encode() for line in file if line.strip().startswith("server-key")]
    server = zmq.auth.load_certificate(sibling) if os.path.exists(sibling) else own
    if not server:
        sys.exit(f"{path} has no server-key; copy the cluster's cluster.key to the same directory")
    return {"curve_secretkey": secret, "curve_publickey": public, "curve_serverkey": server[0]}


def open_socket(kind, keys):
    """Returns a socket that reconnects after its connection has broken silently, as in a partition."""
    socket = zmq.Context.instance().socket(kind)
    socket.linger = 0
    socket.tcp_keepalive, socket.tcp_keepalive_idle, socket.tcp_keepalive_intvl, socket.tcp_keepalive_cnt = 1, 5, 1, 7
    socket.tcp_maxrt = 12_000  # TCP sends no keepalive probes while data is unacknowledged.
    socket.connect_timeout = int(CONNECT_S * 1000)
    for option, value in keys.items():
        setattr(socket, option, value)
    return socket


def find_rejection(endpoints, keys, timeout):
    """Explains why a node rejects all of `keys`. Returns None if none does, or if any node accepts one."""
    for endpoint in list_failing(endpoints, keys, time.monotonic() + timeout):
        mechanism = read_mechanism(endpoint)
        if mechanism == b"NULL" and all(keys):
            return f"{endpoint} has no secret; unset RAFTMQ_SECRET and RAFTMQ_KEYS, or add none to the list of secrets"
        if mechanism == b"CURVE" and not any(keys):
            return f"{endpoint} requires a secret; set RAFTMQ_SECRET"
        if mechanism == b"CURVE":
            return f"{endpoint} rejects this client's secret or key; compare RAFTMQ_SECRET or the key file with that of the node"
    return None


def list_failing(endpoints, keys, deadline):
    """Waits for endpoints at which a handshake fails with all of `keys`. Returns none once any handshake succeeds."""
    failures = zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL | zmq.EVENT_HANDSHAKE_FAILED_AUTH
    with contextlib.ExitStack() as stack:
        monitors = {}
        for endpoint, options in itertools.product(endpoints, keys):
            socket = stack.enter_context(open_socket(zmq.DEALER, options))
            monitor = socket.get_monitor_socket(failures | zmq.EVENT_HANDSHAKE_SUCCEEDED, f"inproc://{uuid.uuid4()}")
            monitors[stack.enter_context(monitor)] = endpoint
            stack.callback(socket.disable_monitor)
            socket.connect(endpoint)
        undecided, failing = dict(monitors), []
        while not failing and (left := deadline - time.monotonic()) > 0:
            time.sleep(min(0.1, left))
            for monitor in monitors:
                while monitor.poll(0):
                    if recv_monitor_message(monitor)["event"] == zmq.EVENT_HANDSHAKE_SUCCEEDED:
                        return []
                    undecided.pop(monitor, None)
            failing = [endpoint for endpoint in endpoints if endpoint not in undecided.values()]
        return failing


def read_mechanism(endpoint):
    """Returns the mechanism in a node's ZMTP greeting. A proxy whose node is down also ends handshakes, but sends none."""
    address = urlsplit(endpoint)
    with contextlib.suppress(OSError), create_connection((address.hostname, address.port), REPLY_GRACE_S) as connection:
        connection.sendall(b"\xff" + bytes(8) + b"\x7f\x03")
        return connection.makefile("rb").read(32)[12:].rstrip(b"\0")
    return None


def unpack(frame):
    """Decodes a reply or an event. Another client may have stored a value that Python has no type for."""

    def freeze(key):
        if isinstance(key, (list, tuple, dict)) and not isinstance(key, msgpack.ExtType):
            return tuple(map(freeze, key.items() if isinstance(key, dict) else key))
        return key

    return msgpack.unpackb(
        frame,
        strict_map_key=False,
        unicode_errors="surrogateescape",
        object_pairs_hook=lambda pairs: {freeze(key): value for key, value in pairs},
        ext_hook=lambda code, data: msgpack.ExtType(code, data) if code >= 0 else (code, data),
    )


def restore_integers(reply):
    """Converts the IDs and counters of a reply to int, so that a lease ID can be part of a key."""
    for name, field in reply.items():
        if name in INTEGER_FIELDS and isinstance(field, float) and field.is_integer():
            reply[name] = int(field)
        elif name in LIST_FIELDS and isinstance(field, list):
            reply[name] = [restore_integers(item) if isinstance(item, dict) else item for item in field]
    return reply


def connect():
    """Returns a client for RAFTMQ_ENDPOINTS, or for the cluster that `npm start` runs."""
    endpoints = os.environ.get("RAFTMQ_ENDPOINTS") or ENDPOINTS
    return Client(endpoints.split(","))


class Refused(Exception):
    """A failed request. It either had no effect (`rejected`) or may have had one (`unknown`)."""

    def __init__(self, code, outcome, message, limit=None):
        super().__init__(f"{code} ({outcome}): {message}")
        self.code = code
        self.outcome = outcome
        self.message = message
        self.limit = limit

    def __reduce__(self):
        """Lets `multiprocessing` pass the error to the parent process."""
        return Refused, (self.code, self.outcome, self.message, self.limit)

    @property
    def is_transient(self):
        """True if an outage, a failover or an overload caused the error."""
        codes = RETRY_CODES - {"OTHER_HISTORY"} | {"UNREACHABLE", "TOO_MANY_PENDING", "SESSION_EXPIRED"}
        return self.code in codes and self.limit is None


class Session:
    """Numbers the writes of a client, so that the cluster can recognize one that is sent again."""

    def __init__(self, reply):
        self.id = reply["session"]
        self.ttl = reply["ttl"] / 1000
        self.used_at = time.monotonic()
        self.last_seq = 0
        self.outstanding = set()

    def is_usable(self):
        """Each write renews the session. One that was idle for long is replaced instead of kept alive."""
        has_room = self.last_seq + 1 - min(self.outstanding, default=self.last_seq) < SESSION_WINDOW
        return has_room and time.monotonic() - self.used_at < self.ttl / 2

    def begin_write(self):
        self.last_seq += 1
        self.outstanding.add(self.last_seq)
        return {"session": self.id, "seq": self.last_seq, "acked": min(self.outstanding) - 1}


class Client:
    """Sends requests to the cluster, and fails over when a node cannot serve them.

    Threads may share a client. A ZeroMQ socket is not thread-safe, so each request borrows a
    `Channel` from a pool and has it to itself.
    """

    def __init__(self, endpoints, keys=None):
        self.keys = keys or keys_in(os.environ.get("RAFTMQ_KEYS"))
        self.seeds = list(endpoints)
        self.endpoints = list(endpoints)
        self.members_index = -1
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
        self.opening = threading.Lock()
        self.session = None
        self.idempotent = IDEMPOTENT
        self.has_sessions = True

    def close(self):
        """Releases the client's locks, ends its watches and closes its sockets."""
        # Waiters leave first, so that none of them acquires a lock that this call releases.
        locks = sorted(self.locks.copy(), key=lambda lock: lock.state != "waiting")
        deadline = time.monotonic() + CLOSE_S
        for entry in [lock.stop() for lock in locks]:
            if entry is not None:
                entry.removed.wait(max(0, deadline - time.monotonic()))
        if self.session is not None and self.pid == os.getpid():
            with contextlib.suppress(Refused):  # The session also expires by itself.
                self.upkeep("session.close", 0.5, session=self.session.id)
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
        self.check_fork()
        capacity = self.capacity
        if not capacity.acquire(timeout=max(0, timeout)):
            message = f"{CHANNELS_MAX} other requests were pending until the deadline; retry, or use another client"
            raise Refused("TOO_MANY_PENDING", "rejected", message)
        try:
            return self.upkeep(op, deadline - time.monotonic(), **arguments)
        finally:
            capacity.release()

    def upkeep(self, op, timeout=5.0, **arguments):
        """Like `request`, but never waits for other threads. Locks and watches use it."""
        deadline = time.monotonic() + timeout
        self.check_fork()
        request = {"op": op, **{WIRE_NAMES.get(name, name): value for name, value in arguments.items()}}
        if op != "status" and time.monotonic() >= self.next_status_at:
            self.follow_cluster(deadline)
        if op in SESSION_WRITES and "session" not in request:
            return self.write(request, deadline)
        return self.send(request, deadline)

    def check_fork(self):
        if self.pid != os.getpid():  # A child process cannot use its parent's sockets, locks or session.
            self.locks = set()
            self.reset_pool()

    def follow_cluster(self, deadline):
        """Learns the cluster ID and version, and the endpoints of the members whenever they have changed."""
        if self.history is not None:  # Other threads need not wait.
            self.next_status_at = time.monotonic() + STATUS_INTERVAL_S
        status = self.send({"op": "status"}, deadline)
        self.history = self.history or status.get("history")
        self.idempotent = IDEMPOTENT - set(status.get("customWrites", ()))  # A state machine may have a write named get.
        # A new cluster has no ID yet.
        self.next_status_at = time.monotonic() + (STATUS_INTERVAL_S if self.history else SILENCE_S)
        # Without the ID, an advertised address could lead to another cluster unnoticed.
        if self.history and status.get("membersIndex", -1) > self.members_index:
            reply = self.send({"op": "members"}, deadline)
            if reply.get("committed", True):
                self.members_index = reply["index"]
                self.endpoints = self.seeds + [member["client"] for member in reply["members"]]

    def write(self, request, deadline):
        while (session := self.open_session(deadline)) is not None:
            with self.mutex:
                if not session.is_usable():
                    continue
                fields = session.begin_write()
            try:
                reply = self.send({**request, **fields}, deadline)
                session.used_at = time.monotonic()
                return reply
            except Refused as error:
                if error.code == "SESSION_EXPIRED":
                    session.used_at = -math.inf
                # Only a write that certainly had no effect may move to a new session.
                if error.code != "SESSION_EXPIRED" or error.outcome != "rejected":
                    raise
            finally:
                with self.mutex:
                    session.outstanding.discard(fields["seq"])
        return self.send(request, deadline)

    def open_session(self, deadline):
        """Returns a usable session, or None if the cluster's state machine has no sessions."""
        if not self.opening.acquire(timeout=max(0, deadline - time.monotonic())):
            raise Refused("TIMEOUT", "rejected", "no session could be opened in time, so the write was not sent")
        try:
            with self.mutex:
                is_usable = self.session is not None and self.session.is_usable()
            if self.has_sessions and not is_usable:
                self.session = Session(self.send({"op": "session.open"}, deadline))
            return self.session
        except Refused as error:
            if error.code != "UNKNOWN_OP":
                raise Refused(error.code, "rejected", f"cannot open a session: {error.message}", error.limit) from None
            self.has_sessions = False
            return None
        finally:
            self.opening.release()

    def send(self, request, deadline):
        if self.history is not None:
            request = {"history": self.history, **request}
        with self.borrow_channel() as channel:
            channel.follow(self.endpoints)
            return channel.request(request, deadline, request["op"] in self.idempotent)

    @contextlib.contextmanager
    def borrow_channel(self):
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

    def prefix(self, prefix):
        """Returns the values of all keys under a prefix as of one revision, and that revision."""
        pages = list(self.pages(prefix=prefix))
        values = {entry["key"]: entry["value"] for page in pages for entry in page["entries"]}
        # A later page may have seen later writes, so the changes since the first one are applied to all.
        rev, last_rev = pages[0]["at"], pages[-1]["at"]
        while rev < last_rev:
            reply = self.request("changes", since=rev, prefix=prefix)
            for change in reply["changes"]:
                if change["rev"] > last_rev:
                    break
                if change.get("deleted"):
                    values.pop(change["key"], None)
                else:
                    values[change["key"]] = change["value"]
            rev = reply["changes"][-1]["rev"] if reply["more"] else last_rev
        return values, last_rev

    def pages(self, timeout=5.0, send=None, **arguments):
        """Yields the reply for each page of a `range`. `send` is `request` unless it is given."""
        arguments = {WIRE_NAMES.get(name, name): value for name, value in arguments.items()}
        while True:
            page = (send or self.request)("range", timeout, **arguments)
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
        # For each socket: the index of its keys, when it was opened, and how long it may take to connect.
        self.dials = {}
        self.current = endpoints[0]
        self.last_id = 0
        self.followed = None

    def follow(self, endpoints):
        """Connects to new members, and disconnects from removed ones."""
        if endpoints is self.followed:
            return
        self.followed = endpoints
        for endpoint in set(self.sockets) - set(endpoints):
            self.sockets.pop(endpoint).close()
        for endpoint in endpoints:
            self.connect(endpoint)
        if self.current not in self.sockets:
            self.current = endpoints[0]

    def connect(self, endpoint):
        if endpoint not in self.sockets:
            self.open(endpoint, 0, FIRST_SECRET_S)

    def redial(self, endpoint):
        """Replaces a socket that does not connect with one that has the next keys.

        A single secret needs this too, because ZeroMQ gives up after some kinds of failed handshake.
        """
        index, opened_at, timeout_s = self.dials[endpoint]
        if time.monotonic() - opened_at >= (timeout_s if len(self.keys) > 1 else CONNECT_S):
            self.sockets[endpoint].close()
            self.open(endpoint, (index + 1) % len(self.keys), min(1.5 * timeout_s, 2 * SILENCE_S))

    def open(self, endpoint, index, timeout_s):
        socket = open_socket(zmq.DEALER, self.keys[index])
        socket.sndtimeo = 0
        socket.immediate = 1  # Sending to a disconnected node fails instead of queueing.
        socket.connect(endpoint)
        self.sockets[endpoint] = socket
        self.dials[endpoint] = index, time.monotonic(), timeout_s

    def close(self):
        for socket in self.sockets.values():
            socket.close()

    def request(self, request, deadline, is_idempotent):
        """Sends a request until it gets a final reply. Raises Refused on failure."""
        self.last_id += 1
        is_repeatable = is_idempotent or "seq" in request
        is_in_doubt = False
        last = Refused("UNREACHABLE", "rejected", f"cannot reach any node at {', '.join(self.sockets)}")
        pause, silence = 0.02, SILENCE_S
        probe_at = time.monotonic() + SILENCE_S
        # The timeout of a take starts after its wait.
        wait_ms = (request.get("wait") or 0) if request["op"] == "queue.take" else 0
        wait_until, deadline = time.monotonic() + wait_ms / 1000, deadline + wait_ms / 1000
        while (left := deadline - time.monotonic()) > 0:
            wait = max(0, wait_until - time.monotonic())
            timeout = min(max(1, int((left - wait) * 1000)), 600_000)
            if wait_ms:
                request = {**request, "wait": round(wait * 1000)}
            try:
                self.sockets[self.current].send(msgpack.packb({"id": self.last_id, "timeout": timeout, **request}))
            except zmq.Again:
                if time.monotonic() >= probe_at and not PROBING.locked():
                    with PROBING:
                        reason = find_rejection(self.sockets, self.keys, min(PROBE_S, left))
                    if reason:
                        last = Refused("UNAUTHORIZED", "rejected", reason)
                        break
                    probe_at = time.monotonic() + CONNECT_S
                self.redial(self.current)
                self.switch_node()
                time.sleep(0.01)
                continue
            probe_at = math.inf  # A node has accepted the keys.
            self.dials[self.current] = *self.dials[self.current][:2], FIRST_SECRET_S
            # The node's own timeout reply may still show that the request had no effect.
            reply = self.receive(min(deadline + REPLY_GRACE_S, time.monotonic() + (silence if is_repeatable else math.inf)))
            if reply is None:
                last = Refused("TIMEOUT", "unknown", f"no reply from {self.current}")
                silence *= 1.5  # The node may be slow instead of hung.
            elif reply["ok"]:
                return reply
            else:
                last = Refused(reply["code"], reply["outcome"], reply["message"], reply.get("limit"))
            is_in_doubt |= not is_idempotent and last.outcome == "unknown"
            if last.code not in RETRY_CODES or last.limit is not None:
                break
            self.switch_node(reply and reply.get("leader"))
            if last.outcome == "unknown" and not is_repeatable:
                break
            time.sleep(max(0, min(pause * random.uniform(0.5, 1), deadline - time.monotonic())))
            pause = min(pause * 2, 0.4)
        # An error describes only the last attempt, except for this one, which is the write's own result.
        if is_in_doubt and last.code != "LEASE_EXPIRED":
            last = Refused(last.code, "unknown", last.message, last.limit)
        raise last

    def receive(self, deadline):
        """Returns the reply to the last request, or None on a timeout. A message may hold several replies."""
        current, poller = self.sockets[self.current], zmq.Poller()
        for socket in self.sockets.values():
            poller.register(socket, zmq.POLLIN)
        while (left := deadline - time.monotonic()) > 0:
            for socket, _ in poller.poll(left * 1000):
                for reply in map(unpack, socket.recv_multipart()):
                    # Other IDs are late replies. A request that the node cannot read gets no ID.
                    # The node of an earlier attempt may only have been slow, so its result counts too.
                    if reply["id"] in (self.last_id, None) and (socket is current or reply["ok"]):
                        return restore_integers(reply)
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
        self.timeout = WATCH_REQUEST_S
        # Each watch starts at a random node, to spread the load.
        self.turn = random.randrange(1000)

    def listen(self):
        """Subscribes to the next node in turn. All nodes publish the same changes."""
        endpoints = self.endpoints
        if endpoints is None:
            endpoints = [member["events"] for member in self.client.upkeep("members", WATCH_REQUEST_S)["members"]]
        if self.socket is not None:
            self.socket.close()
        # If the node has another secret, no events arrive, and `catch_up` listens again.
        self.socket = open_socket(zmq.SUB, random.choice(self.client.keys))
        self.socket.reconnect_ivl = -1  # After a reconnect, another cluster may be at this address.
        self.socket.subscribe(f"kv.{self.prefix}")
        self.socket.subscribe(f"mark.{self.prefix}")  # Enables progress notifications and `after`.
        self.socket.connect(endpoints[self.turn % len(endpoints)])
        self.turn += 1
        self.is_ours = False
        # The highest revision that this node has published, and the one that it should have reached.
        self.published_rev = self.expected_rev = 0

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
                    if error.code == "TIMEOUT":
                        print(f"the watch of {self.prefix!r} tries again: {error}", file=sys.stderr)
                        self.timeout = min(2 * self.timeout, WATCH_REQUEST_MAX_S)
                    time.sleep(0.05)
        finally:
            if self.socket is not None:
                self.socket.close()
                self.socket = None

    def catch_up(self):
        """Requests the changes after `rev`, after subscribing so that no later one is missed."""
        if self.socket is None or self.published_rev < self.expected_rev:
            self.listen()
        while True:
            # The read is linearizable, so a node that is cut off from the leader cannot serve it.
            reply = self.client.upkeep("changes", self.timeout, since=self.rev, prefix=self.prefix)
            if reply["at"] < self.rev:
                message = f"rev {self.rev} is ahead of the cluster's rev {reply['at']}, so it is from another cluster; read the keys again"
                raise Refused("OTHER_HISTORY", "rejected", message)
            for change in reply["changes"]:
                self.rev = change["rev"]
                yield change
            if not reply["more"]:
                self.rev = reply["at"]
                self.timeout = WATCH_REQUEST_S
                return

    def follow_events(self, is_done):
        """Yields published changes for a second, or until there is a gap.

        A node that is cut off keeps publishing its last revision. If it has not reached `rev` within
        that second, `catch_up` switches to another node.
        """
        rev, deadline = self.rev, time.monotonic() + SILENCE_S
        while (left := deadline - time.monotonic()) > 0 and self.socket.poll(left * 1000):
            if is_done():
                return
            topic, body = self.socket.recv_multipart()
            event = restore_integers(unpack(body))
            if topic.startswith(b"mark."):
                self.is_ours = event.get("history") == self.client.history
            if self.is_ours:
                self.published_rev = max(self.published_rev, event["rev"])
            after = self.after(topic.decode(), event) if self.is_ours else None
            if after is None or event["rev"] <= self.rev:
                continue
            if after > self.rev:
                return
            self.rev = event["rev"]
            if "key" in event:
                yield event
        self.expected_rev = rev if self.is_ours else math.inf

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


def parse_value(text):
    """Reads JSON, and rejects the numbers that JSON or msgpack lacks, or that would change."""

    def parse_float(literal):
        number = float(literal)
        # A number by itself may be a version such as 1.10, or a hash such as 1234e56.
        if Decimal(repr(number)) != Decimal(literal) or literal == text.strip() != repr(number):
            raise ValueError(f"{literal} would be stored as {number!r}")
        return number

    try:
        value = json.loads(text, parse_float=parse_float)
        json.dumps(value, allow_nan=False)
        msgpack.packb(value)
        return value
    except (ValueError, OverflowError) as error:
        raise argparse.ArgumentTypeError(f"{error}; expected JSON, such as 5 or '\"text\"'") from None


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--endpoints", default=ENDPOINTS, help="client endpoints, comma-separated")
    parser.add_argument("--events", default=EVENTS, help="event endpoints, comma-separated")
    parser.add_argument("--keys", default=os.environ.get("RAFTMQ_KEYS"), help="path of a NAME.key_secret file")
    parser.add_argument("--timeout", type=float, default=5.0, help="request timeout in seconds")
    commands = parser.add_subparsers(dest="command")
    put = commands.add_parser("put", help="write a value, as JSON")
    put.add_argument("key")
    put.add_argument("value", type=parse_value)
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
    except (zmq.ZMQError, OverflowError) as error:
        parser.error(f"an endpoint or a number is invalid: {error}")
    except KeyboardInterrupt:
        pass
    finally:
        client.close()
    return 0


if __name__ == "__main__":
    if hasattr(signal, "SIGPIPE"):  # End quietly if a reader such as `head` closes the pipe.
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    sys.exit(main())
