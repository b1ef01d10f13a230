// An Express or Fastify application for each of SERVICES, at /SERVICE/item. It behaves like behaviour.py.
const { existsSync, writeFileSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');

const { ADDRESS, INSTANCE, SERVICES, SDK } = process.env;
const load = require('node:module').createRequire(`${SDK}/`);
const framework = process.argv[2];
const integration = load(`quorate/${framework}`);
const WORK = 0.05;

function perform(action) {
  if (action === 'raise') throw new Error('bad setting');
  if (action === 'kill') process.kill(process.pid, 'SIGKILL');
  if (action === 'terminate') process.kill(process.pid, 'SIGTERM');
  if (action === 'exit') setImmediate(perform, 'raise');
  if (action === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  if (action === 'recycle' && !existsSync(`${SERVICES}.recycled`)) {
    writeFileSync(`${SERVICES}.recycled`, '');
    process.kill(process.pid, 'SIGTERM');
  }
}

async function create(service) {
  const client = new (load('quorate').Client)();
  const reached = () => writeFileSync(`${service}.reached.${INSTANCE}`, '');
  function validator(values) {
    if (values.get('load')) reached();
    perform(values.get('load'));
  }
  const document = service.endsWith('-rollout') && INSTANCE === '0' ? `${service}-canary.json` : `${service}.json`;
  const config = await client.config(document, { document: true, json: true, validator });
  const counters = { true: 0, false: 0 };

  async function handler({ method }, response) {
    const values = config.snapshot();
    const number = ++counters[values.get('new')];
    if (values.get('new') && number === 1) reached();
    const applies =
      number % (values.get('every') ?? 1) === 0 &&
      number > (values.get('after') ?? 0) &&
      number === (values.get('at') ?? number) &&
      method === (values.get('method') ?? method) &&
      INSTANCE === (values.get('instance') ?? INSTANCE);
    const settings = applies ? values : new Map();
    await sleep(1000 * (settings.get('delay') ?? WORK));
    perform(settings.get('do'));
    if (settings.get('do') === 'drop') {
      const raw = response.raw ?? response;
      raw.write('o', () => raw.destroy());
      return response;
    }
    for (const header of settings.get('headers') ?? []) response.header(...header);
    return response.status(settings.get('status') ?? 200).send(settings.get('body') ?? 'ok');
  }
  const options = { version: document, check: () => !config.get('unhealthy') };
  return { service, client, options, handler, admit: integration.middleware(client, service) };
}

Promise.all(SERVICES.split(' ').map(create)).then(async (services) => {
  const [host, port] = ADDRESS.split(':');
  const app = load(framework)();
  if (framework === 'express') {
    for (const { service, admit, handler } of services) app.all(`/${service}/item`, admit, handler);
    const server = app.listen(port, host);
    for (const { service, client, options } of services) await integration.serve(server, client, service, options);
  } else {
    for (const { service, client, options, admit, handler } of services) {
      app.all(`/${service}/item`, { onRequest: admit }, handler);
      app.register(integration.quorate, { client, service, ...options });
    }
    await app.listen({ host, port });
  }
});
