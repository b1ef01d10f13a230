// Compiled with `module: commonjs`, whose resolution ignores a package's `exports`.
import { Client } from 'quorate';
import { serve } from 'quorate/express';
import { createFetch } from 'quorate/fetch';
import { middleware } from 'quorate/http';
import { register } from 'quorate/nest';
import { startServer } from 'quorate-server';

export const used = [serve, createFetch, middleware, register, startServer];

const client = new Client();
void client.election('typescript').run(async (leadership) => {
  const { revision } = await leadership.put('key', 'compiled');
  for await (const batch of client.watch('key', { startRevision: revision })) {
    return console.log(batch.events[0].kv.value.toString());
  }
});
