"""Place an order every second, each as a new visitor, and print the results in the format of ``client.py``.

    shopper.py HOST:PORT

Uses only the standard library, because it runs on the node.
"""

import re
import signal
import sys
import threading
import time
from http.client import HTTPException
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

PATIENCE = 10


def order(shop: str) -> None:
    start = time.time()  # noqa: TID251 - runs without simian_army
    browser = build_opener(ProxyHandler({}), HTTPCookieProcessor())

    def visit(path: str, form: str = "") -> str:
        with browser.open(f"http://{shop}{path}", form.encode() or None, PATIENCE) as response:
            return response.read().decode()

    try:
        (token,) = re.findall(r'value="(\w+)"', visit("/product/42"))
        visit("/cart", f"csrf={token}")
        result = "ordered" if "Thank you" in visit("/checkout", f"csrf={token}") else "- no confirmation"
    except (OSError, HTTPException) as error:
        result = f"- {error!r}"
    sys.stdout.write(f"{start:.3f} {(time.time() - start) * 1000:.2f} {result}\n")  # noqa: TID251


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # a shell's background job would otherwise ignore it
    begin = time.perf_counter()
    for second in range(sys.maxsize):
        time.sleep(max(0, begin + second - time.perf_counter()))  # noqa: TID251
        threading.Thread(target=order, args=sys.argv[1:], daemon=True).start()
