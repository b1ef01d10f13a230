// A server whose shutdown belongs to terminus. The argument is its delay in milliseconds.
const { createServer } = require('node:http');
const { setTimeout: sleep } = require('node:timers/promises');
const { createTerminus } = require('@godaddy/terminus');
const { Client } = require('quorate');
const { serve } = require('quorate/express');

const server = createServer((_, response) => response.end('served'));
serve(server.listen(0, '127.0.0.1'), new Client(), 'shop', { ttlMs: '1h' });
createTerminus(server, {
  healthChecks: { '/health': async () => {} },
  async beforeShutdown() {
    const url = `http://127.0.0.1:${server.address().port}/`;
    await sleep(Number(process.argv[2]));
    console.log(await (await fetch(url)).text());
  },
  onSignal: async () => console.log('cleaned up'),
});
