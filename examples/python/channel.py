#!/usr/bin/python3
"""Sends messages to a channel over a DEALER socket, and receives them over a SUB socket.

    python3 channel.py [CLIENT_ENDPOINT [EVENT_ENDPOINT...]]

A node publishes only what is sent through it, so give the event endpoints of all nodes that
senders use. See "Channels" in docs/protocol.md.
"""

import signal
import sys
import uuid

import msgpack
import zmq

from client import keys_in

CHANNEL = "example/news"
endpoint = sys.argv[1] if len(sys.argv) > 1 else "tcp://127.0.0.1:7201"
event_endpoints = sys.argv[2:] or ["tcp://127.0.0.1:7301"]

if hasattr(signal, "SIGPIPE"):  # End quietly if a reader such as `head` closes the pipe.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)

context = zmq.Context()
context.setsockopt(zmq.LINGER, 0)
context.setsockopt(zmq.RCVTIMEO, 7000)
# These are the three CURVE options for the first entry of RAFTMQ_SECRET, if it is set.
for option, value in keys_in()[0].items():
    setattr(context, option, value)
subscriber = context.socket(zmq.SUB)
# A SUB socket never sends, so only keepalive probes reveal a connection that an outage has broken.
subscriber.tcp_keepalive, subscriber.tcp_keepalive_idle = 1, 5
subscriber.tcp_keepalive_intvl, subscriber.tcp_keepalive_cnt = 1, 7
dealer = context.socket(zmq.DEALER)

try:
    # The zero byte ends the name. Each node answers the sync topic once it has both subscriptions.
    subscriber.subscribe(f"channel.{CHANNEL}\0")
    subscriber.subscribe(f"sync.{uuid.uuid4()}.{CHANNEL}\0")
    for events in event_endpoints:
        subscriber.connect(events)
    confirmed = 0
    while confirmed < len(event_endpoints):
        topic, _ = subscriber.recv_multipart()
        confirmed += topic.startswith(b"sync.")

    dealer.connect(endpoint)
    request = {"id": 1, "op": "channel.send", "channel": CHANNEL, "values": ["hello", "goodbye"]}
    dealer.send(msgpack.packb(request))
    reply = msgpack.unpackb(dealer.recv())
    if not reply["ok"]:
        sys.exit(f"{reply['code']} ({reply['outcome']}): {reply['message']}")

    values = []
    while "goodbye" not in values:
        _, body = subscriber.recv_multipart()
        event = msgpack.unpackb(body, strict_map_key=False)
        values = event.get("values", [])
        for value in values:
            print(f"received {value} through node {event['node']}")
except zmq.Again:
    sys.exit("no answer; are the nodes running, and is RAFTMQ_SECRET right?")
except zmq.ZMQError as error:
    sys.exit(f"{error}; an endpoint has the form tcp://HOST:PORT")
finally:
    context.destroy()
