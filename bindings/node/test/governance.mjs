// What the tests of traffic policies share: a server, policies, providers and ways to call them.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after } from 'node:test';
import * as grpc from '@grpc/grpc-js';
import axios from 'axios';
import { Client } from 'quorate';
import { createAdapter } from 'quorate/axios';
import { createFetch } from 'quorate/fetch';
import { clientInterceptor, registerResolver } from 'quorate/grpc';
import { interceptor } from 'quorate/undici';
import { Agent, request } from 'undici';
import { name, server, until } from './server.mjs';

const { address, directory } = await server();
const cleanups = [];
after(() => Promise.all(cleanups.map((cleanup) => cleanup())));

export function open(options) {
  const opened = new Client(address, options);
  cleanups.push(() => opened.close());
  return opened;
}

/** The client of most tests. It calls as `default/web`. */
export const client = open({ caller: 'web', algorithm: 'weighted_round_robin' });

/** Applies a policy, and waits until the clients have it. */
export async function apply(service, policy, clients = [client]) {
  const response = await fetch(`http://${address}/v1/policies`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ service, ...policy }),
  });
  const text = await response.text();
  assert.equal(response.status, 200, text);
  const [{ revision }] = JSON.parse(text).changes;
  await until(() => clients.every((one) => one.policy(service)?.revision === Number(revision)));
}

/** Registers an instance, and waits until `client` knows it. */
export async function register(service, port, options) {
  const { id } = await client.register(service, `127.0.0.1:${port}`, options);
  await until(() => client.service(service).view?.instances.some((instance) => instance.id === id));
}

/** Starts a server of `node:http`, `node:https` or `node:http2`, and returns its port. */
export async function listen(http) {
  await once(http.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => http.close().closeAllConnections?.());
  return http.address().port;
}

export async function httpInstance(service, handler, options) {
  const port = await listen(createServer(handler));
  await register(service, port, options);
  return port;
}

/** A new service with instances at these ports, once `caller` knows them all. */
export async function serviceAt(caller, ...ports) {
  const service = name();
  for (const port of ports) await caller.register(service, `127.0.0.1:${port}`);
  await until(() => caller.service(service).view?.instances.length === ports.length);
  return service;
}

/** A port that refuses connections. It is the local end of a connection, so no other test can get it. */
export async function deadPort() {
  const port = await listen(createServer({ requestTimeout: 0, headersTimeout: 0 }));
  const socket = connect({ port, host: '127.0.0.1', localAddress: '127.0.0.1' });
  cleanups.push(() => socket.destroy());
  await once(socket, 'connect');
  return socket.localPort;
}

/** The options of a client that takes instances in turn, whatever has failed before. */
export const TOLERANT = {
  algorithm: 'weighted_round_robin',
  balancer: {
    slow_start_window_ms: 0,
    breaker_consecutive_failures: 1e6,
    breaker_failure_rate: 2,
    retry_budget_per_second: 1e6,
  },
};

/** For each HTTP adapter, a function of its options that returns a function of a request. */
export const adapters = {
  fetch: (options) => async (url, init) => {
    const response = await createFetch(client, options)(url, { ...init, duplex: 'half' });
    return { status: response.status, text: await response.text() };
  },
  axios: (options) => {
    const adapter = createAdapter(client, axios, options);
    return async (url, { body, ...init } = {}) => {
      const { status, data } = await axios(url, {
        ...init,
        adapter,
        data: body,
        responseType: 'text',
        validateStatus: null,
      });
      return { status, text: data };
    };
  },
  undici: (options) => {
    const dispatcher = new Agent().compose(interceptor(client, options));
    cleanups.push(() => dispatcher.destroy());
    return async (url, init) => {
      const { statusCode, body } = await request(url, { ...init, dispatcher });
      return { status: statusCode, text: await body.text() };
    };
  },
};

const method = (path, requestStream, responseStream) => ({
  path,
  requestStream,
  responseStream,
  requestSerialize: Buffer.from,
  requestDeserialize: String,
  responseSerialize: Buffer.from,
  responseDeserialize: String,
});
const SHOP = {
  get: method('/test.Shop/Get', false, false),
  report: method('/test.Shop/Report', false, false),
  list: method('/test.Shop/List', false, true),
  upload: method('/test.Shop/Upload', true, false),
};
export const Shop = grpc.makeClientConstructor(SHOP, 'Shop');
registerResolver(client, grpc);

/** Starts a gRPC server. A function handles both unary methods. */
export async function grpcInstance(service, handlers, { interceptors, credentials, ...options } = {}) {
  const served = new grpc.Server({ interceptors });
  served.addService(SHOP, typeof handlers === 'function' ? { get: handlers, report: handlers } : handlers);
  const port = await new Promise((resolve, reject) => {
    const security = credentials ?? grpc.ServerCredentials.createInsecure();
    served.bindAsync('127.0.0.1:0', security, (error, bound) => (error ? reject(error) : resolve(bound)));
  });
  cleanups.push(() => served.forceShutdown());
  await register(service, port, options);
  return { served, port };
}

/** A gRPC client for a service. With `null` for its options, it has no interceptor. */
export function stub(service, options, credentials = grpc.credentials.createInsecure()) {
  const interceptors = options === null ? [] : [clientInterceptor(client, grpc, options)];
  const shop = new Shop(`quorate:///${service}`, credentials, { interceptors });
  cleanups.push(() => shop.close());
  return shop;
}

export function unary(shop, rpc = 'get', headers = {}, options = {}) {
  const metadata = grpc.Metadata.fromHttp2Headers(headers);
  return new Promise((resolve, reject) => {
    shop[rpc]('request', metadata, options, (error, reply) => (error ? reject(error) : resolve(reply)));
  });
}

/** A self-signed certificate, which is its own CA. */
export function certificate(names) {
  const [cert, key] = [join(directory, name()), join(directory, name())];
  const command = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name()}`.split(' ');
  const files = ['-addext', `subjectAltName=${names}`, '-out', cert, '-keyout', key];
  execFileSync('openssl', [...command, ...files], { stdio: 'pipe' });
  return { cert: readFileSync(cert), key: readFileSync(key) };
}

/** A policy with the subsets of versions 1 and 2, whose last route goes to the first. */
export function versions(...routes) {
  const subsets = { stable: 'version=1', canary: 'version=2' };
  return { subsets, routes: [...routes, { name: 'main', to: [{ subset: 'stable' }] }] };
}
