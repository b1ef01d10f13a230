// An echo server that holds a lock, and that a timer keeps alive.
const { createServer } = require('node:http');
const { Client } = require('quorate');
const { serve } = require('quorate/express');

if (process.argv.includes('signal-exit')) {
  require('signal-exit').onExit((_, signal) => console.log('observed', signal));
  require('signal-exit-3')(() => {});
}
setInterval(() => {}, 60_000);
const client = new Client();
const server = createServer((request, response) => request.pipe(response));
server.on('close', () => console.log('drained'));
client.lock('held', { shared: true, ttlMs: '1h' }).then(() => {
  server.listen(process.argv.includes('inherit') ? { fd: 0 } : { port: 0, host: '127.0.0.1' });
  return serve(server, client, 'shop', { ttlMs: '1h' });
});
