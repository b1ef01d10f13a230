// The storefront, in Express: it has the price list, and passes orders on.
import axios from 'axios';
import express from 'express';
import { Client, LockLostError } from 'quorate';
import { createAdapter } from 'quorate/axios';
import { serve } from 'quorate/express';

const client = new Client(); // Quorate
const http = axios.create({ adapter: createAdapter(client, axios) }); // Quorate

const app = express().use(express.json());

app.get('/prices', (_request, response) => response.json({ tea: 4, coffee: 6 }));

app.post('/orders', async (request, response) => {
  const order = await http.post('http://orders/orders', request.body, { timeout: 30_000, validateStatus: null });
  response.status(order.status).json(order.data);
});

// Stores a quote as today's offer. The lock keeps a slow replica from overwriting a newer offer.
app.post('/offer', async (request, response) => {
  try {
    await client.withLock('publishing-offer', async (guard) => {
      const quote = await http.post('http://pricing/quotes', request.body, { timeout: 30_000 });
      await guard.put('offer', JSON.stringify(quote.data));
    });
    response.sendStatus(204);
  } catch (error) {
    if (!(error instanceof LockLostError)) throw error;
    response.sendStatus(409);
  }
});

app.all('/echo', (request, response) => response.json(request.body ?? {}));

const [host, port] = process.env.ADDRESS.split(':');
export const server = app.listen(port, host);
await serve(server, client, 'storefront'); // Quorate
