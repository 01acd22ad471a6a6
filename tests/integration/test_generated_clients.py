"""Clients that the usual generators make from the OpenAPI document are complete, and work."""

import asyncio
import io
import json
import shutil
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from frontends.http_api.specifications import openapi
from messages.message import kinds
from tests.helpers.http_api import SAMPLES, entrance_of
from tests.helpers.site import site_on
from tests.helpers.tools import environment_with, unavailable

NODE_TOOLS = Path(__file__).parents[2] / ".cache" / "typescript"
NODE_PACKAGES = ["openapi-typescript@7.13.0", "typescript@5.9.3"]


def run(folder, *command, **options):
    ran = subprocess.run(command, cwd=folder, check=False, capture_output=True, text=True, **options)
    assert ran.returncode == 0, ran.stdout + ran.stderr


async def test_a_generated_python_client_sends_a_file_and_reads_its_report(rabbitmq, amqp_url, tmp_path, monkeypatch):
    (tmp_path / "openapi.json").write_text(json.dumps(openapi()))
    (tmp_path / "config.json").write_text('{"post_hooks": []}')
    options = "--path openapi.json --config config.json --meta none --output-path generated --fail-on-warning"
    run(tmp_path, sys.executable, "-m", "openapi_python_client", "generate", *options.split())
    monkeypatch.syspath_prepend(tmp_path)
    models, types = import_module("generated.models"), import_module("generated.types")
    assert {"HistoryAnswer", "HistoryReport", "ListPage"} <= set(models.__all__)

    def file():
        return types.File(io.BytesIO((SAMPLES / "dispensation.file_submitted.dat").read_bytes()))

    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    try:
        await site.start()
        async with entrance_of(site, site.settings()) as entrance:
            login = {"auth": (entrance.user, entrance.password), "trust_env": False}
            with import_module("generated").Client(entrance.url, httpx_args=login) as client:
                checked = await asyncio.to_thread(
                    import_module("generated.api.default.check").sync,
                    "dispensation.file_submitted", client=client, body=file(), check="only",
                )  # fmt: skip
                assert (checked["status"], site.counted.states()) == ("accepted", {})
                answer = await asyncio.to_thread(
                    import_module("generated.api.dispensation.dispensation_file_submitted").sync,
                    client=client, body=file(), idempotency_key="f1", content_disposition='attachment; filename="monday.dat"',
                )  # fmt: skip
        assert isinstance(answer.result, models.SubmissionReport)
        assert (answer.status, {fault.check for fault in answer.result.faults}) == ("accepted", {"R31"})  # it is late
        assert site.counted.rows("SELECT file_name FROM submissions") == [("monday.dat",)]
    finally:
        await site.stop_all()


@pytest.mark.tool
def test_every_sample_compiles_in_typescript(tmp_path):
    environment, tools = environment_with("node"), NODE_TOOLS / "node_modules" / ".bin"
    if not (tools / "tsc").exists():
        if not shutil.which("npm"):
            unavailable("npm", "TypeScript is installed with it.")
        run(tmp_path, "npm", "install", "--prefix", NODE_TOOLS, "--ignore-scripts", "--no-audit", *NODE_PACKAGES)
    (tmp_path / "openapi.json").write_text(json.dumps(openapi()))
    run(tmp_path, tools / "openapi-typescript", "openapi.json", "--output", "api.d.ts", env=environment)
    samples = [
        f'export const {model.__name__}: Body<"/messages/{kind}"> = {(SAMPLES / f"{kind}.json").read_text()};'
        for kind, model in kinds().items()
        if model.content_type == "application/json"
    ]
    head = """
        import type { paths } from "./api";
        type Body<P extends keyof paths> =
            paths[P] extends { post: { requestBody: { content: { "application/json": infer B } } } } ? B : never;
        // @ts-expect-error: the types do require something
        export const empty: Body<"/messages/ticket.opened"> = {};
    """
    (tmp_path / "samples.ts").write_text("\n".join([head, *samples]))
    run(
        tmp_path, tools / "tsc", "--strict", "--noEmit", "--skipLibCheck", "--lib", "es5", "samples.ts", env=environment
    )
