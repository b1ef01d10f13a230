// Prints the CPU time of a request to a registered application with the middleware, beside the bare application's.
// Arguments select frameworks.
import { once } from 'node:events';
import { compare, ITEM, load, measured, require } from './rounds.mjs';

const SERVICE = 'node-served';
const REQUESTS = 800;

/** Each returns a listening server; without a client, that of the bare application. */
const FRAMEWORKS = {
  async Express(client) {
    const app = require('express')();
    if (client) app.use(require('quorate/express').middleware(client, SERVICE));
    const server = app.get('/items/:id', async (_, response) => response.json(ITEM)).listen(0, '127.0.0.1');
    await (client ? require('quorate/express').serve(server, client, SERVICE) : once(server, 'listening'));
    return server;
  },
  async Fastify(client) {
    const app = require('fastify')();
    if (client) {
      const { quorate, middleware } = require('quorate/fastify');
      app.register(quorate, { client, service: SERVICE }).addHook('onRequest', middleware(client, SERVICE));
    }
    await app.get('/items/:id', async () => ITEM).listen({ port: 0, host: '127.0.0.1' });
    return app.server;
  },
};

const args = process.argv.slice(2);

if (process.send) {
  const [side, framework] = args;
  const client = side === 'ours' ? new (require('quorate').Client)(process.env.QUORATE_ENDPOINTS) : undefined;
  measured(`http://127.0.0.1:${(await FRAMEWORKS[framework](client)).address().port}/items/7`);
} else {
  const { request } = require('undici');
  const headers = { 'quorate-caller': 'default/bench' };
  const drive = (url) => load(async () => (await request(url, { headers })).body.json(), REQUESTS);
  for (const framework of args.length > 0 ? args : Object.keys(FRAMEWORKS)) {
    await compare(`request served: ${framework}`, [framework], REQUESTS, drive);
  }
}
