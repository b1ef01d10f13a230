// As caller.py, through the Node SDK's adapter for grpc-js. Arguments: ENDPOINT...

import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';

const require = createRequire(new URL('../../../bindings/node/', import.meta.url));
const grpc = require('@grpc/grpc-js');
const { Client } = require('quorate');
const { clientInterceptor, registerResolver } = require('quorate/grpc');

const TIMEOUT_MS = 30_000;
const client = new Client(process.argv.slice(2), { requestTimeoutMs: TIMEOUT_MS });
registerResolver(client, grpc);
const interceptors = [clientInterceptor(client, grpc, { idempotent: true })];
const orders = new grpc.Client('quorate:///orders', grpc.credentials.createInsecure(), { interceptors });

for (;;) {
  const options = { deadline: Date.now() + TIMEOUT_MS };
  const result = await new Promise((resolve) => {
    const done = (error, region) => resolve(error ? JSON.stringify(error.message) : region);
    orders.makeUnaryRequest('/shop.Orders/Get', Buffer.from, String, '', options, done);
  });
  console.log(`result: ${result}`);
  await sleep(30);
}
