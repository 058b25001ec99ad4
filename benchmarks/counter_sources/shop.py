"""A Flask application that is both a server and a client of the Service. It runs under ``opentelemetry-instrument``.

The file ``fault`` in the working directory decides how it responds, and ``hosts`` replaces the cluster's DNS.
"""

import socket
import threading
from contextlib import suppress
from pathlib import Path

import flask
import requests

app = flask.Flask(__name__)
never = threading.Event()
system_lookup = socket.getaddrinfo


@app.get("/orders")
def orders():
    status, delay = Path("fault").read_text().split()
    never.wait(int(delay))
    return "", int(status)


def look_up(host, *arguments, **options):
    if host == "api" and host not in Path("hosts").read_text().split():
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return system_lookup("127.0.0.1", *arguments, **options)


def call():
    with suppress(requests.RequestException):
        requests.get("http://api:8002/orders", timeout=4)


socket.getaddrinfo = look_up
threading.Thread(target=app.run, kwargs={"port": 9002}, daemon=True).start()
while True:
    threading.Thread(target=call).start()
    never.wait(0.25)
