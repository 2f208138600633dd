"""Checks the Python client and lock against the cluster in RAFTMQ_ENDPOINTS. python.slow.ts runs it."""

import os
import pickle
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from client import Refused, connect
from lock import Lock
from worker import work

client = connect()
pool = ThreadPoolExecutor(8)


def keys():
    return sorted(client.prefix("locks/")[0])


def wait_until(condition):
    while not condition():
        time.sleep(0.01)


def read_own_key(number):
    client.request("put", 30, key=f"users/{number}", value=number)
    return {client.request("get", 30, key=f"users/{number}")["value"] for _ in range(10)}


assert list(pool.map(read_own_key, range(8))) == [{number} for number in range(8)]
pages = client.pages(prefix="users/", from_="users/5", limit=2, reverse=True)
assert [entry["value"] for page in pages for entry in page["entries"]] == [7, 6, 5]
try:
    client.request("member.remove", node=99)
except Refused as error:
    assert "99" in str(error), error

# A prefix has one revision, although the keys of its first page change before the second.
def pages_with_writes(**arguments):
    for number, page in enumerate(type(client).pages(client, limit=2, **arguments)):
        yield page
        if number == 0:
            client.request("delete", key="users/0")
            client.request("put", key="users/1", value="new")


client.pages = pages_with_writes
assert client.prefix("users/")[0] == {"users/1": "new", **{f"users/{n}": n for n in range(2, 8)}}
del client.pages

# Map keys that Python cannot hash are read as tuples, and a take may wait for longer than the timeout.
client.request("put", key="odd", value={(1, (2, 3)): "x"})
assert client.prefix("odd")[0] == {"odd": {(1, (2, 3)): "x"}}
lease = client.request("lease.grant", ttl=60_000)["lease"]
assert client.request("queue.take", 2.0, queue="empty", lease=lease, serial=1, wait=2500)["claim"] is None

# A revision that the cluster has not reached comes from another cluster.
try:
    assert not next(client.watch("", 1_000_000))
except Refused as error:
    assert error.code == "OTHER_HISTORY", error
    assert pickle.loads(pickle.dumps(error)).message == error.message

# A worker runs a coroutine before it acknowledges the job, and a forked child does not hold its parent's lock.
stop, forked = threading.Event(), Lock("forked", 60, client)


async def handle(_):
    with forked:
        if (child := os.fork()) == 0:
            os._exit(forked.is_held())
        assert os.waitpid(child, 0)[1] == 0 and forked.is_held()
    stop.set()


client.request("queue.publish", queue="async", values=[1])
work(client, "async", handle, stop)
assert client.request("queue.info", queue="async")["acknowledged"] == 1

# A holder whose key is deleted loses the lock, and a waiter whose lease ended rejoins the queue.
holder, waiter = Lock("a", 60, client), Lock("a", 60, client)
holder.acquire()
assert holder.key == f"locks/a/{holder.lease}" and isinstance(holder.lease, int), holder.key
assert not Lock("a", 60, client).acquire(blocking=False)
assert not Lock("a", 60, client).acquire(timeout=0.3)
wait_until(lambda: keys() == [holder.key])
acquired = pool.submit(waiter.acquire)
wait_until(lambda: len(keys()) == 2)
revoked = waiter.entry.lease
client.request("lease.revoke", lease=revoked)
client.request("delete", key=holder.key)
assert acquired.result() and waiter.lease != revoked and waiter.fence > holder.fence
assert holder.ended.wait(30) and holder.state == "lost"
holder.release()

# A waiter at the end of a long queue waits for every older key, and close() releases both kinds.
older = [f"locks/b/{mark}{number}" for mark in "~!" for number in range(20)]
for key in older:
    client.request("put", key=key, value=None)
leaving = connect()
last = Lock("b", 60, leaving)
acquired = pool.submit(last.acquire)
wait_until(lambda: last.entry and last.entry.bound)
for key in reversed(older):
    assert not acquired.done()
    client.request("delete", key=key)
assert acquired.result()
canceled = pool.submit(Lock("a", 60, leaving).acquire)
wait_until(lambda: len(keys()) == 3)
leaving.close()
assert canceled.exception().code == "CLOSED" and last.state == "released"
assert keys() == [waiter.key]
print("ok")
