// Prints the CPU time of a call by name, beside the bare library's call to the address. Arguments select libraries.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { compare, ITEM, load, measured, require } from './rounds.mjs';

const SERVICE = 'node-calls';

/** Each returns a function that makes one call; without a client, through the bare library. */
const LIBRARIES = {
  axios(url, client) {
    const axios = require('axios');
    const http = axios.create({ adapter: client ? require('quorate/axios').createAdapter(client, axios) : 'http' });
    return async () => (await http.get(url)).data;
  },
  fetch(url, client) {
    const send = client ? require('quorate/fetch').createFetch(client) : fetch;
    return async () => (await send(url)).json();
  },
  undici(url, client) {
    const { Agent, request } = require('undici');
    const dispatcher = client ? new Agent().compose(require('quorate/undici').interceptor(client)) : new Agent();
    return async () => (await request(url, { dispatcher })).body.json();
  },
};

// A named caller, as every registered program is, adds a header to each request.
const connect = () => new (require('quorate').Client)(process.env.QUORATE_ENDPOINTS, { caller: 'bench' });
const args = process.argv.slice(2);

if (process.send) {
  const [side, library, address] = args;
  const client = side === 'ours' ? connect() : undefined;
  const get = LIBRARIES[library](`http://${client ? SERVICE : address}/items/7`, client);
  measured(true, (count) => load(get, count));
} else {
  // axios would send the calls to a proxy.
  for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) delete process.env[name];
  const body = JSON.stringify(ITEM);
  const server = createServer((_, response) => response.setHeader('content-type', 'application/json').end(body));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect();
  const { address } = await client.register(SERVICE, `127.0.0.1:${server.address().port}`);
  for (const library of args.length > 0 ? args : Object.keys(LIBRARIES)) {
    await compare(`call by name: ${library}`, [library, address], library === 'undici' ? 1_000 : 400);
  }
  await client.close();
  server.close();
}
