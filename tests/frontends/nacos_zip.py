"""Imports and exports through Nacos's API, with a zip file as a dict of texts."""

import io
import zipfile

import requests
from servers import TIMEOUT


def send(api, method, path, query, **options):
    url = f"http://{api.address}/nacos/{path}"
    with requests.Session() as session:
        session.trust_env = False
        return session.request(method, url, query | {"accessToken": api.token}, timeout=TIMEOUT, **options)


def upload(api, files, namespace, policy="ABORT"):
    data = io.BytesIO()
    with zipfile.ZipFile(data, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    query = {"import": "true", "namespace": namespace}
    return send(api, "POST", "v1/cs/configs", query, data={"policy": policy}, files={"file": data.getvalue()})


def download(api, namespace, form="exportV2", **filters):
    response = send(api, "GET", "v1/cs/configs", {form: "true", "tenant": namespace, "ids": ""} | filters)
    assert response.ok, response.text
    with zipfile.ZipFile(io.BytesIO(response.content)) as archive:
        return {name: archive.read(name).decode() for name in archive.namelist()}
