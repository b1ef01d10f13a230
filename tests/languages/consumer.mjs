// Calls the shop once for each user, and prints the responses. Arguments: ENDPOINT CALLER USER...

import { createRequire } from 'node:module';

const require = createRequire(new URL('../../bindings/node/', import.meta.url));
const { callContext, Client } = require('quorate');
const { createFetch } = require('quorate/fetch');

const [endpoint, caller, ...users] = process.argv.slice(2);
const client = new Client(endpoint, { caller, requestTimeoutMs: 60_000 });
const fetch = createFetch(client);
for (const user of users) {
  const response = await callContext({ labels: { user } }, () => fetch('http://shop/version'));
  console.log(response.status, await response.text());
}
await client.close();
