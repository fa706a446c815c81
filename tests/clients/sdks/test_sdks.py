"""The official MCP clients and an OpenAPI validator. `cargo xtask test sdks` installs them."""

import asyncio
import os
import shutil
from pathlib import Path

import httpx2
import mcp
import openapi_spec_validator
import pytest
from harness import HERE, run
from mcp.client.streamable_http import streamable_http_client
from sites import site_in


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with site_in(tmp_path_factory.mktemp("sdks")) as site:
        site.sql("CREATE TABLE t AS SELECT 42 AS a")
        site.url, site.file = f"https://{site.api.address}/api/v1/mcp?database=postgres", str(site.home / "data/postgres.db")
        yield site


@pytest.mark.parametrize(("mode", "version"), [("auto", "2026-07-28"), ("legacy", "2025-11-25")])
@pytest.mark.parametrize("transport", ["stdio", "http"])
def test_python(site, transport, mode, version):
    async def converse():
        if transport == "stdio":
            streams = mcp.stdio_client(mcp.StdioServerParameters(command=os.environ["ORRERY"], args=["mcp", site.file]))
        else:
            http = httpx2.AsyncClient(headers={"Authorization": f"Bearer {site.token}"}, verify=site.api.tls, trust_env=False, timeout=60)
            streams = streamable_http_client(site.url, http_client=http)
        async with mcp.Client(streams, mode=mode) as client:
            assert client.protocol_version == version
            assert [it.name for it in (await client.list_tools()).tools] == ["schema", "query", "explain", "advice", "trial"]
            assert "CREATE TABLE t" in (await client.call_tool("schema")).content[0].text
            assert (await client.call_tool("query", {"sql": "DROP TABLE t"})).is_error
            for name, arguments in [("trial", {"statements": ["DROP TABLE t"]}), ("explain", {"sql": "TABLE t"}), ("advice", {})]:
                assert not (await client.call_tool(name, arguments)).is_error
            assert (await client.call_tool("query", {"sql": "TABLE t"})).structured_content["rows"] == [["42"]]

    asyncio.run(converse())


def test_typescript(site, monkeypatch):
    monkeypatch.setenv("NODE_EXTRA_CA_CERTS", str(site.certificate))
    monkeypatch.setenv("TOKEN", site.token)
    assert run("node", shutil.copy(HERE / "sdks/mcp.js", Path(os.environ["NODE_MODULES"]).parent), site.file, site.url) == "42\n42\n"


def test_the_description_is_valid_openapi(site):
    openapi_spec_validator.validate(site.api.send("GET", "/api/v1/openapi.json").body)
