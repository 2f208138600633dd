#!/usr/bin/python3
"""Writes a value and reads it back.

    RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 python3 hello.py
"""

import signal

from client import connect

if hasattr(signal, "SIGPIPE"):  # End quietly if a reader such as `head` closes the pipe.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)

with connect() as client:
    client.request("put", key="greeting", value={"text": "hello", "from": "Python"})
    found = client.request("get", key="greeting")
print(f"{found['value']['text']}, at rev {found['rev']}")
