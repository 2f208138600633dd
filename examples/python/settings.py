#!/usr/bin/python3
"""Keeps a live copy of settings: loads them at startup and then receives every change.

    RAFTMQ_ENDPOINTS=tcp://127.0.0.1:7201 python3 settings.py
"""

import signal
import threading

from client import connect

if hasattr(signal, "SIGPIPE"):  # End quietly if a reader such as `head` closes the pipe.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)

client = connect()
client.request("put", key="settings/colour", value="green")

settings, rev = client.prefix("settings/")
print(f"at rev {rev} the colour is {settings['settings/colour']}")
# This write stands in for another process changing a setting.
threading.Timer(0.1, lambda: client.request("put", key="settings/colour", value="blue")).start()
for change in client.watch("settings/", rev):
    if change.get("deleted"):
        settings.pop(change["key"], None)
    else:
        settings[change["key"]] = change["value"]
    print(f"at rev {change['rev']} the colour is {settings['settings/colour']}")
    if settings["settings/colour"] == "blue":
        break
client.close()
