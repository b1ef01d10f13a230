// The callers and servers of Node.js for costs.py.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { require } from '../sdk.mjs';

const [library, service, target] = process.argv.slice(2);
const { IN_FLIGHT, TLS_KEY, SSL_CERT_FILE } = process.env;
const ITEM = { id: 7, name: 'kettle' };
const CHECK = '/grpc.health.v1.Health/Check';
const SERVING = Buffer.from([8, 1]);
const same = (bytes) => bytes;
const client = service && new (require('quorate').Client)();

/** Each returns a function that makes one call, whose result is truthy. */
const CALLERS = {
  axios() {
    const axios = require('axios');
    const http = axios.create({ adapter: client ? require('quorate/axios').createAdapter(client, axios) : 'http' });
    return async (number) => (await http.get(target + number)).data.name;
  },
  fetch() {
    const send = client ? require('quorate/fetch').createFetch(client) : fetch;
    return async (number) => (await (await send(target + number)).json()).name;
  },
  undici() {
    const { Agent, request } = require('undici');
    const dispatcher = client ? new Agent().compose(require('quorate/undici').interceptor(client)) : new Agent();
    return async (number) => (await (await request(target + number, { dispatcher })).body.json()).name;
  },
  /** Loads a server, with the header of a call through an adapter. */
  load() {
    const { request } = require('undici');
    const headers = { 'quorate-caller': 'default/bench' };
    return async (number) => {
      const { statusCode, body } = await request(target + number, { headers });
      return (await body.text()) && statusCode === 200;
    };
  },
  'grpc-js'() {
    const grpc = require('@grpc/grpc-js');
    const adapter = client && require('quorate/grpc');
    const marked = { idempotent: true, labels: { 'quorate.safe_to_race': 'true' } };
    const interceptors = client ? [adapter.clientInterceptor(client, grpc, marked)] : [];
    if (client) adapter.registerResolver(client, grpc);
    const name = client ? `quorate:///${service}` : target;
    const stub = new grpc.Client(name, grpc.credentials.createInsecure(), { interceptors });
    const metadata = grpc.Metadata.fromHttp2Headers({ 'quorate-caller': 'default/bench' });
    const check = promisify(stub.makeUnaryRequest).bind(stub, CHECK, same, same, Buffer.alloc(0), metadata);
    return () => check();
  },
};

/** Each returns its port. */
const SERVERS = {
  async 'node:http'() {
    const body = JSON.stringify(ITEM);
    const respond = (_, response) => response.setHeader('content-type', 'application/json').end(body);
    const tls = TLS_KEY && { key: readFileSync(TLS_KEY), cert: readFileSync(SSL_CERT_FILE) };
    const server = require(tls ? 'node:https' : 'node:http').createServer({ ...tls, keepAliveTimeout: 0 }, respond);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return server.address().port;
  },
  async Express() {
    const app = require('express')();
    if (client) app.use(require('quorate/express').middleware(client, service));
    const server = app.get('/items/:id', async (_, response) => response.json(ITEM)).listen(0, '127.0.0.1');
    await (client ? require('quorate/express').serve(server, client, service) : once(server, 'listening'));
    return server.address().port;
  },
  async Fastify() {
    const app = require('fastify')();
    if (client) {
      const { quorate, middleware } = require('quorate/fastify');
      app.register(quorate, { client, service }).addHook('onRequest', middleware(client, service));
    }
    await app.get('/items/:id', async () => ITEM).listen({ port: 0, host: '127.0.0.1' });
    return app.server.address().port;
  },
  async 'grpc-js'() {
    const grpc = require('@grpc/grpc-js');
    const interceptors = client ? [require('quorate/grpc').serverInterceptor(client, grpc, service)] : [];
    const server = new grpc.Server({ interceptors });
    server.register(CHECK, (_, reply) => reply(null, SERVING), same, same, 'unary');
    const port = await promisify(server.bindAsync).call(server, '127.0.0.1:0', grpc.ServerCredentials.createInsecure());
    if (client) await client.register(service, `127.0.0.1:${port}`);
    return port;
  },
};

if (target) {
  const call = CALLERS[library]();
  let [sent, end] = [0, 0];
  const loop = async () => {
    while (sent < end) assert.ok(await call(sent++));
  };
  for await (const count of createInterface(process.stdin)) {
    end += Number(count);
    await Promise.all(Array.from({ length: IN_FLIGHT }, loop));
    console.log();
  }
} else {
  console.log(`port ${await SERVERS[library]()}`);
}
