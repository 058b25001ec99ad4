"""A stand-in for kubectl, whose cluster is described by the JSON file that ``FAKE_CLUSTER`` names.

Its ``exec`` runs ``simian`` in the agent's folder. As in a real cluster, that process gets no signals and survives
kubectl. `tests/helm/test_plugin_node.py` uses the real kubectl.
"""

import base64
import json
import os
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any


def kubectl(words: list[str], cluster: dict[str, Any]) -> int:
    with Path(cluster["log"]).open("a") as log:
        log.write(json.dumps(words) + "\n")
    namespace = words[words.index("-n") + 1]
    verb, *arguments = words[words.index("-n") + 2 :]
    if verb == "config":
        print("current")
    elif not cluster["is_reachable"]:
        print("Unable to connect to the server", file=sys.stderr)
        return 1
    elif arguments[0] == "can-i":
        print("yes" if cluster["may_exec"] else "no")
        return 0 if cluster["may_exec"] else 1
    elif arguments[0] == "whoami":
        print(cluster["user"])
        return 0 if cluster["user"] else 1
    elif verb == "get":
        items = cluster.get("watchdogs" if "component=watchdog" in arguments[2] else arguments[0], [])
        print(json.dumps({"items": items if namespace == cluster["namespace"] else []}))
    elif verb == "port-forward":
        print("Forwarding", flush=True)
        threading.Event().wait()
    elif verb in ("create", "annotate"):
        return int(verb in cluster.get("failing_verbs", ()))
    else:
        return run_in_pod(arguments, cluster)
    return 0


def run_in_pod(arguments: list[str], cluster: dict[str, Any]) -> int:
    if "unreachable" in arguments:
        print("error dialing backend: no route to host", file=sys.stderr)
        return 1
    if "failing" in arguments:
        print(json.dumps({"type": "Hello"}))
        document = base64.b64encode(b'{"reason": "failing"}\n').decode()
        print(json.dumps({"type": "Output", "data": document, "is_stderr": False}))
        print(json.dumps({"type": "Exit", "code": cluster.get("exit_code", 1)}))
        return 1
    words = arguments[arguments.index("--") + 2 :]
    if "denial" in cluster and words[2:] != [f"--operator={cluster['user']}"]:  # the operators' admission policy
        print(f'The pods "agent" is invalid: {cluster["denial"]}', file=sys.stderr)
        return 1
    folder = cluster["folder"]
    words = [word.replace("/etc/simian-army", folder) for word in words]
    environment = {"KUBECONFIG": f"{folder}/kubeconfig", "SIMIAN_NAMESPACE": cluster["namespace"]}
    command = [sys.executable, "-c", cluster["program"], *words]
    process = subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.PIPE, start_new_session=True)
    assert process.stdout
    for line in process.stdout:  # the output is lost if kubectl dies
        if cluster.get("truncates") and b'"Exit"' in line and exits_soon(process):
            break
        sys.stdout.buffer.write(line)
        sys.stdout.flush()
    code = process.wait()
    if code:
        print(f"command terminated with exit code {code}", file=sys.stderr)
    return code


def exits_soon(process: subprocess.Popen[bytes]) -> bool:
    try:
        process.wait(2)
    except subprocess.TimeoutExpired:
        return False
    return True


if __name__ == "__main__":
    sys.exit(kubectl(sys.argv[1:], json.loads(Path(os.environ["FAKE_CLUSTER"]).read_text())))
