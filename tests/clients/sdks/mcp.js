// The official TypeScript client, over both transports. test_sdks.py runs it.
import assert from "node:assert/strict";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StdioClientTransport } from "@modelcontextprotocol/sdk/client/stdio.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const [file, url] = process.argv.slice(2);
const requestInit = { headers: { Authorization: `Bearer ${process.env.TOKEN}` } };

for (const transport of [
  new StdioClientTransport({ command: process.env.ORRERY, args: ["mcp", file] }),
  new StreamableHTTPClientTransport(new URL(url), { requestInit }),
]) {
  const client = new Client({ name: "test", version: "1" });
  const call = (name, args) => client.callTool({ name, arguments: args });
  await client.connect(transport);
  await client.ping();
  assert.equal((await client.listTools()).tools.length, 5);
  assert.match((await call("schema")).content[0].text, /CREATE TABLE t/);
  assert.equal((await call("query", { sql: "DROP TABLE t" })).isError, true);
  assert.equal((await call("trial", { statements: ["DROP TABLE t"] })).isError, false);
  await assert.rejects(call("execute", { statements: ["DROP TABLE t"] }), /unknown tool/);
  console.log((await call("query", { sql: "TABLE t" })).structuredContent.rows[0][0]);
  await client.close();
}
