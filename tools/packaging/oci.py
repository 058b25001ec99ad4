"""Write container images to an OCI archive: https://github.com/opencontainers/image-spec."""

import gzip
import hashlib
import io
import json
import tarfile
from pathlib import Path
from typing import Any

IMAGE = "application/vnd.oci.image"


def write_archive(file: Path, name: str, images: dict[str, list[Path]], run: dict[str, Any]) -> None:
    """Write one image for each architecture, all under ``name`` (REPOSITORY:TAG).

    Args:
        file: the archive.
        name: what the images are called once they are loaded.
        images: by architecture, the layers as files ``*.tar.gz``.
        run: the user, command, environment and labels of a container.
    """
    blobs: dict[str, bytes] = {}
    manifests = [_image(blobs, architecture, layers, run) for architecture, layers in images.items()]
    files = {"oci-layout": _json({"imageLayoutVersion": "1.0.0"})}
    if len(manifests) == 1:
        (top,) = manifests
        files["manifest.json"] = _for_docker(blobs, name, top)
    else:
        top = _add(blobs, f"{IMAGE}.index.v1+json", _index(manifests))
    names = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name.rpartition(":")[2]}
    files["index.json"] = _index([top | {"annotations": names}])
    files |= {_path(digest): blob for digest, blob in blobs.items()}
    with tarfile.open(file, "w") as archive:
        for path, data in sorted(files.items()):
            entry = tarfile.TarInfo(path)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))


def _image(blobs: dict[str, bytes], architecture: str, layers: list[Path], run: dict[str, Any]) -> dict[str, Any]:
    """Add an image, and return its descriptor."""
    packed = [layer.read_bytes() for layer in layers]
    platform = {"architecture": architecture, "os": "linux"}
    root = {"type": "layers", "diff_ids": [_digest(gzip.decompress(layer)) for layer in packed]}
    kind = f"{IMAGE}.manifest.v1+json"
    manifest = {
        "schemaVersion": 2,
        "mediaType": kind,
        "config": _add(blobs, f"{IMAGE}.config.v1+json", _json(platform | {"config": run, "rootfs": root})),
        "layers": [_add(blobs, f"{IMAGE}.layer.v1.tar+gzip", layer) for layer in packed],
    }
    return _add(blobs, kind, _json(manifest)) | {"platform": platform}


def _index(manifests: list[dict[str, Any]]) -> bytes:
    return _json({"schemaVersion": 2, "mediaType": f"{IMAGE}.index.v1+json", "manifests": manifests})


def _for_docker(blobs: dict[str, bytes], name: str, image: dict[str, Any]) -> bytes:
    """Describe an image as `docker load` without containerd expects it."""
    manifest = json.loads(blobs[image["digest"]])
    layers = [_path(layer["digest"]) for layer in manifest["layers"]]
    return _json([{"Config": _path(manifest["config"]["digest"]), "RepoTags": [name], "Layers": layers}])


def _add(blobs: dict[str, bytes], media_type: str, data: bytes) -> dict[str, Any]:
    """Add a blob, and return its descriptor."""
    digest = _digest(data)
    blobs[digest] = data
    return {"mediaType": media_type, "digest": digest, "size": len(data)}


def _path(digest: str) -> str:
    return f"blobs/{digest.replace(':', '/')}"


def _digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def _json(data: object) -> bytes:
    return json.dumps(data).encode()
