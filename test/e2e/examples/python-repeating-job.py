"""Publishes and runs a repeating job with a plain REQ socket, and then with the example worker."""

import os
import socket
import threading

import msgpack
import zmq

from client import connect
from worker import work

QUEUE = "reports"

plain = zmq.Context.instance().socket(zmq.REQ)
plain.linger = 0
plain.connect(os.environ["RAFTMQ_ENDPOINTS"])


def call(op, **arguments):
    plain.send(msgpack.packb({"id": 1, "op": op, **arguments}))
    reply = msgpack.unpackb(plain.recv())
    assert reply["ok"], reply
    return reply


lease = call("lease.grant", ttl=60_000)["lease"]
for repeat in {"every": 1000}, {"cron": "* * * * * *", "timeZone": "Europe/Berlin"}:
    [job_id] = call("queue.publish", queue=QUEUE, values=["sales"], key="daily", repeat=repeat)["ids"]
    for _ in range(2):
        reply = call("queue.take", queue=QUEUE, lease=lease, wait=30_000)
        [job] = reply["jobs"]
        assert (job["id"], job["key"], job["value"], job["attempt"]) == (job_id, "daily", "sales", 1), job
        call("queue.ack", queue=QUEUE, claim=reply["claim"], ids=[job_id])
    assert call("queue.get", queue=QUEUE, key="daily")["job"]["repeat"] == repeat

stop = threading.Event()
workers = []


def record_worker(_):
    workers.append(call("queue.get", queue=QUEUE, key="daily")["job"].get("worker"))
    stop.set()


with connect() as client:
    work(client, QUEUE, record_worker, stop)
assert workers == [f"{socket.gethostname()}:{os.getpid()}"], workers

assert call("queue.remove", queue=QUEUE, key="daily")["removed"] == 1
assert call("queue.get", queue=QUEUE, key="daily")["job"] is None
print("ok")
