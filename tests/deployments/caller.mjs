// Steady calls with axios and fetch. load.py describes the plan that it reads and the lines that it prints.
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import axios from 'axios';
import { Client } from 'quorate';
import { createAdapter } from 'quorate/axios';
import { createFetch } from 'quorate/fetch';

const DROPPED = ['ECONNREFUSED', 'ECONNRESET', 'EPIPE', 'UND_ERR_SOCKET', 'ERR_BAD_RESPONSE'];

function withAxios(options) {
  const http = axios.create({ ...options, httpAgent: new Agent({ keepAlive: true }), validateStatus: null });
  return (method, url, data, timeout) => http.request({ method, url, data, timeout, responseType: 'text' });
}

function withFetch(send) {
  const headers = { 'content-type': 'application/json' };
  return async (method, url, data, timeout) => {
    const response = await send(url, {
      method,
      headers,
      body: JSON.stringify(data),
      signal: AbortSignal.timeout(timeout),
    });
    return { status: response.status, data: await response.text() };
  };
}

async function call(send, method, url, body, timeout) {
  try {
    const { status, data } = await send(method, url, body, timeout);
    if (status !== 200) return `error: status ${status}`;
    return isDeepStrictEqual(JSON.parse(data), body ?? {}) ? 'ok' : `corrupt: ${data.slice(0, 80)}`;
  } catch (error) {
    if (error instanceof SyntaxError) return `corrupt: ${error}`;
    const code = error.code ?? error.cause?.code;
    return `${DROPPED.includes(code) ? 'dropped' : 'error'}: ${code} ${error}`;
  }
}

async function repeat(lane, senders) {
  for (let turn = 1; ; turn++) {
    const plan = JSON.parse(readFileSync(process.argv[2], 'utf8'));
    const body = turn % 2 ? { text: `${turn}é`.repeat(plan.repeats[randomInt(plan.repeats.length)]) } : undefined;
    const line = { lane, phase: plan.phase, method: body ? 'POST' : 'GET' };
    for (const way of randomInt(2) ? ['name', 'address'] : ['address', 'name']) {
      if (plan[way])
        line[way] = await call(senders[way], line.method, `http://${plan[way]}/echo`, body, plan.timeout * 1000);
    }
    console.log(JSON.stringify(line));
    await sleep(Math.random() * 2000 * plan.pause);
  }
}

const client = new Client();
await Promise.all([
  repeat('axios', { name: withAxios({ adapter: createAdapter(client, axios) }), address: withAxios() }),
  repeat('fetch', { name: withFetch(createFetch(client)), address: withFetch(fetch) }),
]);
