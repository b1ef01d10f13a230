// The storefront, in Express: it has the price list, and passes orders on.
import axios from 'axios';
import express from 'express';
import { Client } from 'quorate';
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

app.all('/echo', (request, response) => response.json(request.body ?? {}));

const [host, port] = process.env.ADDRESS.split(':');
await serve(app.listen(port, host), client, 'storefront'); // Quorate
