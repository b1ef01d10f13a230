// A node:cluster primary that knows nothing of Quorate, and takes gunicorn's signals.
// Arguments: the script, the number of workers, and the method that retires one: `kill` or `disconnect`.
import cluster from 'node:cluster';
import { once } from 'node:events';

const [exec, count, method] = process.argv.slice(2);
const workers = new Set();

function fork() {
  const worker = cluster.fork().on('exit', (code) => {
    // A crash fails the test.
    if (code) process.exit(code);
    if (workers.delete(worker)) fork();
  });
  workers.add(worker);
  return worker;
}

function retire(worker) {
  workers.delete(worker);
  worker[method]();
}

cluster.setupPrimary({ exec, args: [] });
while (workers.size < Number(count)) fork();

process.on('SIGTTIN', fork);
process.on('SIGTTOU', () => retire([...workers].at(-1)));
process.on('SIGTERM', () => workers.forEach(retire));
process.on('SIGHUP', async () => {
  for (const old of [...workers]) {
    await once(fork(), 'listening');
    retire(old);
  }
});
