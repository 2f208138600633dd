#!/usr/bin/python3
"""A raftmq client in Python that needs only ZeroMQ and msgpack.

    apt-get install -y python3-zmq python3-msgpack      (or: pip install pyzmq msgpack)

    python3 client.py put greeting '"hello"'
    python3 client.py get greeting
    python3 client.py watch greet                       (stop with Ctrl-C)
    python3 client.py                                   (runs a short demonstration)

--endpoints and --events select the nodes; the default is the local cluster that `npm start` runs.
--keys is the path of a NAME.key_secret file, for a cluster that requires authentication.
The exit code is 0 on success, 1 if a request failed, and 2 for a usage error.
"""

import argparse
import json
import os
import random
import sys
import time

import msgpack
import zmq
import zmq.auth

ENDPOINTS = ",".join(f"tcp://127.0.0.1:{7200 + n}" for n in range(1, 6))
EVENTS = ",".join(f"tcp://127.0.0.1:{7300 + n}" for n in range(1, 6))

# Transient errors: a retry, on the same node or another one, may succeed.
ASK_AGAIN = {"NOT_LEADER", "NO_LEADER", "NOT_READY", "SHUTTING_DOWN", "BUSY", "TRANSFERRING", "OTHER_HISTORY"}
READS = {"get", "range", "changes", "status", "members"}
# A read is retried on another node if a connected node does not reply within this many seconds.
SILENCE_S = 1.0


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

    def __init__(self, code, outcome, message):
        super().__init__(f"{code} ({outcome}): {message}")
        self.code = code
        self.outcome = outcome


class Client:
    """Sends requests to one node at a time, and fails over when that node cannot serve them."""

    def __init__(self, endpoints, keys):
        self.keys = keys
        self.context = zmq.Context.instance()
        self.sockets = {}
        self.endpoints = list(endpoints)
        self.current = self.endpoints[0]
        self.last_id = 0
        # The ID of the first cluster that replies. It guards against another cluster reusing an address.
        self.history = None
        self.look_again = 0.0
        for endpoint in self.endpoints:
            self.connect(endpoint)

    def connect(self, endpoint):
        socket = self.context.socket(zmq.DEALER)
        socket.linger = 0
        socket.sndtimeo = 0
        socket.immediate = 1  # Sending to a disconnected node fails instead of queueing.
        for option, value in self.keys.items():
            setattr(socket, option, value)
        socket.connect(endpoint)
        self.sockets[endpoint] = socket

    def request(self, op, timeout=5.0, **arguments):
        """Sends a request and returns the reply as a dict. Raises Refused on failure."""
        if op != "status" and self.history is None and time.monotonic() >= self.look_again:
            self.history = self.request("status", timeout).get("history")
            self.look_again = time.monotonic() + SILENCE_S  # A new cluster has no ID yet.
        self.last_id += 1
        request = {"id": self.last_id, "op": op, "timeout": int(timeout * 1000), **arguments}
        if self.history is not None:
            request["history"] = self.history
        frame = msgpack.packb(request)
        deadline = time.monotonic() + timeout
        last = Refused("UNREACHABLE", "rejected", f"cannot reach any node at {', '.join(self.endpoints)}")
        pause = 0.02
        while time.monotonic() < deadline:
            try:
                self.sockets[self.current].send(frame)
            except zmq.Again:
                self.ask_another()
                time.sleep(0.01)
                continue
            reply_timeout = SILENCE_S if op in READS else timeout
            reply = self.receive(self.last_id, min(deadline, time.monotonic() + reply_timeout))
            if reply is None and op in READS:
                self.ask_another()
                continue
            if reply is None:
                # The write may have been applied, so a retry could apply it twice.
                raise Refused("TIMEOUT", "unknown", f"no reply within {timeout} s")
            if reply["ok"]:
                return reply
            last = Refused(reply["code"], reply["outcome"], reply["message"])
            repeatable = reply["outcome"] == "rejected" or op in READS
            if reply["code"] not in ASK_AGAIN or not repeatable:
                raise last
            self.follow(reply.get("leader"))
            time.sleep(pause * random.uniform(0.5, 1))
            pause = min(pause * 2, 0.4)
        raise last

    def prefix(self, prefix):
        """Returns the values of all keys under a prefix, and the revision to watch from."""
        values, since, start = {}, None, {}
        while True:
            reply = self.request("range", prefix=prefix, **start)
            since = reply["at"] if since is None else since
            values.update((entry["key"], entry["value"]) for entry in reply["entries"])
            if not reply["more"]:
                return values, since
            start = {"from": reply["entries"][-1]["key"] + "\0"}

    def watch(self, prefix, since):
        """Yields every change under a prefix after revision `since`, indefinitely."""
        events = [member["events"] for member in self.request("members")["members"]]
        return Watch(self, events, prefix, since).changes()

    def receive(self, wanted, deadline):
        """Returns the reply with ID `wanted`, or None on a timeout. A message may hold several replies."""
        socket = self.sockets[self.current]
        while (left := deadline - time.monotonic()) > 0:
            if not socket.poll(left * 1000):
                break
            for frame in socket.recv_multipart():
                reply = msgpack.unpackb(frame, strict_map_key=False)
                if reply["id"] == wanted:  # Other IDs are late replies to earlier requests.
                    return reply
        return None

    def follow(self, leader):
        """Switches to the leader named in an error reply, or to the next node if there is none."""
        if leader is None:
            self.ask_another()
            return
        if leader["client"] not in self.sockets:
            self.endpoints.append(leader["client"])
            self.connect(leader["client"])
        self.current = leader["client"]

    def ask_another(self):
        index = self.endpoints.index(self.current)
        self.current = self.endpoints[(index + 1) % len(self.endpoints)]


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

    def changes(self):
        self.listen()
        while True:
            reply = self.client.request("changes", since=self.rev, prefix=self.prefix)
            for change in reply["changes"]:
                self.rev = change["rev"]
                yield change
            if reply["more"]:
                continue
            self.rev = max(self.rev, reply["at"])
            while self.socket.poll(SILENCE_S * 1000):
                topic, body = self.socket.recv_multipart()
                event = msgpack.unpackb(body, strict_map_key=False)
                if topic.startswith(b"mark."):
                    self.is_ours = event.get("history") == self.client.history
                    if not self.is_ours:
                        self.listen()
                        break
                after = self.after(topic.decode(), event) if self.is_ours else None
                if after is None or event["rev"] <= self.rev:
                    continue
                if after > self.rev:
                    break
                self.rev = event["rev"]
                if "key" in event:
                    yield event
            else:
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
    commands.add_parser("get", help="read a key").add_argument("key")
    commands.add_parser("watch", help="print changes").add_argument("prefix", nargs="?", default="")
    args = parser.parse_args()

    client = Client(args.endpoints.split(","), keys_in(args.keys))
    events = args.events.split(",")
    try:
        if args.command == "put":
            print(client.request("put", args.timeout, key=args.key, value=args.value))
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
