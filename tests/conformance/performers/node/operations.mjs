// The operations, as a user of the package calls them. Each takes the command's arguments and the
// signal that withdraws it.
import { setTimeout } from 'node:timers/promises';
import * as quorate from '../../../../bindings/node/dist/index.mjs';
import { Fields, given, Refused } from './lines.mjs';
import { hold, named, nothing, thing, things, writer } from './things.mjs';
import * as values from './values.mjs';

export * from './jobs.mjs';
export * from './recipes.mjs';

const { Client, Compare, Op } = quorate;

// Clients

export async function open(args) {
  const name = args.neededText('as');
  const staticInstances = {};
  for (const one of args.numbered('static')) {
    const instance = given({
      address: one.neededText('address'),
      id: one.text('id'),
      weight: one.number('weight'),
    });
    (staticInstances[one.neededText('service')] ??= []).push(instance);
    one.end();
  }
  const balancer = args.chosen('balancer.');
  const settings = balancer && Object.entries(balancer).map(([key, text]) => [key, Number(text)]);
  const endpoints = args.texts('endpoints');
  const options = given({
    namespace: args.text('namespace'),
    cacheDir: args.text('cache_dir'),
    requestTimeoutMs: args.duration('request_timeout'),
    connectTimeoutMs: args.duration('connect_timeout'),
    algorithm: args.text('algorithm'),
    balancer: settings && Object.fromEntries(settings),
    clientName: args.text('client_name'),
    tlsCa: args.text('tls_ca'),
    tlsCert: args.text('tls_cert'),
    tlsKey: args.text('tls_key'),
    tlsServerName: args.text('tls_server_name'),
    credentials: args.text('credentials'),
    user: args.text('user'),
    password: args.text('password'),
    passwordFile: args.text('password_file'),
    token: args.text('token'),
    backupEndpoints: args.texts('backup_endpoints'),
    backupCredentials: args.text('backup_credentials'),
    caller: args.text('caller'),
    zone: args.text('zone'),
    ignorePolicies: args.flag('ignore_policies'),
    admitWithoutPolicy: args.flag('admit_without_policy'),
    staticInstances: Object.keys(staticInstances).length > 0 ? staticInstances : undefined,
  });
  args.end();
  things.set(name, new Client(endpoints, options));
  return nothing;
}

export async function connected(args, signal) {
  const client = named(args, 'client');
  args.end();
  await client.connected({ signal });
  return nothing;
}

export async function close(args) {
  const client = named(args, 'client');
  args.end();
  await client.close();
  return nothing;
}

export async function metrics(args) {
  const client = named(args, 'client');
  args.end();
  return new Fields(client.metrics());
}

export async function server_status(args, signal) {
  const client = named(args, 'client');
  args.end();
  const fields = new Fields();
  const all = await client.serverStatus({ signal });
  all.forEach(({ address, info, error, backup, active }, number) => {
    const told = info && (({ version, leader, term, revision }) => ({ version, leader, term, revision }))(info);
    fields.putUnder(`server.${number}.`, new Fields({ address, backup, active, ...(told ?? { error }) }));
  });
  return fields;
}

// Registrations

export async function register(args, signal) {
  const client = writer(args);
  const name = args.neededText('as');
  const service = args.neededText('service');
  const address = args.neededText('address');
  const options = given({
    id: args.text('id'),
    weight: args.number('weight'),
    zone: args.text('zone'),
    version: args.text('version'),
    metadata: args.chosen('metadata.'),
    status: args.text('status'),
    ttlMs: args.duration('ttl'),
  });
  args.end();
  const registration = await client.register(service, address, { ...options, signal });
  things.set(name, registration);
  return new Fields({ id: registration.id, revision: registration.revision });
}

export async function registration(args) {
  const { id, namespace, service, revision, evicted } = named(args, 'registration');
  args.end();
  return new Fields({ id, namespace, service, revision, ...(evicted === null ? {} : { evicted }) });
}

export async function update(args, signal) {
  const registration = named(args, 'registration');
  const options = given({
    status: args.text('status'),
    weight: args.number('weight'),
    metadata: args.chosen('metadata.'),
  });
  args.end();
  await registration.update({ ...options, signal });
  return new Fields({ revision: registration.revision });
}

export async function deregister(args, signal) {
  const registration = named(args, 'registration');
  args.end();
  await registration.deregister({ signal });
  return nothing;
}

// Discovery

export async function discover(args, signal) {
  const client = named(args, 'client');
  const service = args.neededText('service');
  const options = given({ timeoutMs: args.duration('timeout') });
  args.end();
  return values.view(await client.discover(service, { ...options, signal }));
}

export async function view(args) {
  const client = named(args, 'client');
  const service = args.neededText('service');
  args.end();
  const { view: shown } = client.service(service);
  return shown === null ? new Fields({ none: true }) : values.view(shown);
}

export async function list_services(args, signal) {
  const client = named(args, 'client');
  const options = given({ namespace: args.text('namespace') });
  args.end();
  const services = await client.listServices({ ...options, signal });
  const fields = new Fields({ services: services.length });
  services.forEach(({ namespace, service: name, instances, up, outOfService }, number) => {
    fields.putUnder(`service.${number}.`, new Fields({ namespace, name, instances, up, out_of_service: outOfService }));
  });
  return fields;
}

/** The keys that describe a call to a policy. */
function callOf(args) {
  return { method: args.text('method'), path: args.text('path'), labels: args.chosen('labels.'), headers: args.chosen('headers.') };
}

/** The options of call `number` of many, with the labels of `label_prefix`. */
function numbered(options, prefixes, number) {
  if (prefixes === undefined) return options;
  const labels = Object.entries(prefixes).map(([key, prefix]) => [key, prefix + number]);
  return { ...options, labels: { ...options.labels, ...Object.fromEntries(labels) } };
}

const ROUTING = ['route', 'subset', 'lane', 'fallback'];

export async function pick(args) {
  const client = named(args, 'client');
  const service = args.neededText('service');
  const name = args.text('as');
  const options = given({ hash: args.bytes('sticky'), exclude: args.texts('excluding'), baggage: args.text('baggage'), ...callOf(args) });
  args.end();
  const pick = client.pick(service, options);
  if (name === undefined) pick[Symbol.dispose]();
  else things.set(name, pick);
  const { address, id, state, why } = pick;
  const fields = new Fields({ address, id, state, why });
  const limits = [['timeout_ms', pick.timeoutMs], ['try_timeout_ms', pick.tryTimeoutMs], ['attempts', pick.attempts]];
  for (const key of ROUTING) if (pick[key] !== null) fields.set(key, pick[key]);
  for (const [key, value] of limits) if (value !== null) fields.set(key, Math.round(value));
  if (pick.retryOn !== null) fields.setList('retry_on', [...pick.retryOn].sort());
  return fields;
}

export async function report(args) {
  const pick = named(args, 'pick');
  const outcome = args.neededText('outcome');
  const options = given({
    latencyMs: args.number('latency_ms'),
    retryAfterMs: args.number('retry_after_ms'),
  });
  args.end();
  pick.report(outcome, options);
  return nothing;
}

export async function may_retry(args) {
  const pick = args.text('pick');
  if (pick !== undefined) {
    args.end();
    return new Fields({ value: thing(pick).mayRetry() });
  }
  const client = named(args, 'client');
  const service = args.neededText('service');
  args.end();
  return new Fields({ value: client.mayRetry(service) });
}

export async function pick_many(args) {
  const client = named(args, 'client');
  const service = args.neededText('service');
  const count = args.number('count') ?? 0;
  const prefix = args.bytes('sticky_prefix');
  const options = given({ exclude: args.texts('excluding'), baggage: args.text('baggage'), ...callOf(args) });
  const prefixes = args.chosen('label_prefix.');
  const outcomes = args.chosen('outcome.') ?? {};
  const latencies = args.chosen('latency_ms.') ?? {};
  args.end();
  const counts = new Map();
  let failed = 0;
  const add = (key) => counts.set(key, (counts.get(key) ?? 0) + 1);
  for (let number = 0; number < count; number += 1) {
    if (prefix) options.hash = Buffer.concat([prefix, Buffer.from(String(number))]);
    let pick;
    try {
      pick = client.pick(service, numbered(options, prefixes, number));
    } catch (error) {
      if (!(error instanceof quorate.NoEndpointsError)) throw error;
      failed += 1;
      continue;
    }
    add(`count.${pick.address}`);
    for (const key of ['why', ...ROUTING]) if (pick[key] !== null) add(`${key}.${pick[key]}`);
    const latencyMs = Number(latencies[pick.address] ?? 1);
    if (outcomes[pick.address] === 'refused') pick.reportRefused();
    else pick.report(outcomes[pick.address] ?? 'ok', { latencyMs });
  }
  const fields = new Fields({ failed });
  for (const [key, number] of counts) fields.set(key, number);
  return fields;
}

// Policies and admission

export async function policy(args) {
  const client = named(args, 'client');
  const service = args.neededText('service');
  args.end();
  return new Fields(client.policy(service) ?? { none: true });
}

export async function admit(args, signal) {
  const client = named(args, 'client');
  const service = args.neededText('service');
  const name = args.text('as');
  const options = given({ caller: args.text('caller'), verified: args.text('verified') === 'true', ...callOf(args), signal });
  args.end();
  const admission = await client.admit(service, options);
  if (name === undefined) admission.release();
  else things.set(name, admission);
  return nothing;
}

export async function admit_many(args, signal) {
  const client = named(args, 'client');
  const service = args.neededText('service');
  const count = args.number('count') ?? 0;
  const pauseMs = args.number('pause_ms');
  const options = given({ caller: args.text('caller'), verified: args.text('verified') === 'true', ...callOf(args), signal });
  const prefixes = args.chosen('label_prefix.');
  args.end();
  const counts = { admitted: 0, denied: 0, limited: 0, refused: 0 };
  for (let number = 0; number < count; number += 1) {
    try {
      (await client.admit(service, numbered(options, prefixes, number))).release();
      counts.admitted += 1;
    } catch (error) {
      if (error.refused !== undefined) counts.refused += 1;
      if (error instanceof quorate.PermissionDeniedError) {
        counts.denied += 1;
      } else if (error instanceof quorate.ResourceExhaustedError) {
        counts.limited += 1;
        counts.retry_after_ms = Math.ceil(error.retryAfterMs);
      } else {
        throw error;
      }
    }
    if (pauseMs) await setTimeout(pauseMs);
  }
  return new Fields(counts);
}

export async function release(args) {
  const name = args.neededText('admission');
  args.end();
  thing(name).release();
  things.delete(name);
  return nothing;
}

// Watches and observers

export async function watch_service(args) {
  const client = named(args, 'client');
  const name = args.neededText('as');
  const service = args.neededText('service');
  args.end();
  things.set(name, client.watchService(service));
  return nothing;
}

export async function watch(args) {
  const client = named(args, 'client');
  const name = args.neededText('as');
  const key = args.needed('key');
  const options = given({
    prefix: args.flag('prefix'),
    startRevision: args.number('start_revision'),
    previous: args.flag('previous'),
  });
  args.end();
  things.set(name, await client.watch(key, options));
  return nothing;
}

export async function observe(args) {
  const client = named(args, 'client');
  const name = args.neededText('as');
  const election = args.neededText('name');
  args.end();
  things.set(name, client.election(election).observe());
  return nothing;
}

export async function next(args, signal) {
  const watch = named(args, 'watch');
  const timeout = args.number('timeout_ms');
  args.end();
  const late = timeout === undefined ? undefined : AbortSignal.timeout(timeout);
  const either = late === undefined ? signal : AbortSignal.any([signal, late]);
  let read;
  try {
    read = await watch.next({ signal: either });
  } catch (error) {
    if (error instanceof quorate.CancelledError && late?.aborted && !signal.aborted) {
      throw new Refused('timeout', `no item within ${timeout} ms`);
    }
    throw error;
  }
  return read.done ? new Fields({ end: true }) : values.item(read.value);
}

export async function close_watch(args) {
  const watch = named(args, 'watch');
  args.end();
  watch.close();
  return nothing;
}

// Locks, elections, leases

export async function lock(args, signal) {
  const client = named(args, 'client');
  const name = args.neededText('as');
  const lock = args.neededText('name');
  const limit = args.number('limit');
  const options = given({ shared: args.flag('shared'), ttlMs: args.duration('ttl'), timeoutMs: args.duration('timeout') });
  args.end();
  if (limit !== undefined) return hold(name, await client.semaphore(lock, limit, { ...options, signal }));
  return hold(name, await client.lock(lock, { ...options, signal }));
}

export async function try_lock(args, signal) {
  const client = named(args, 'client');
  const name = args.neededText('as');
  const lock = args.neededText('name');
  const options = given({ shared: args.flag('shared'), ttlMs: args.duration('ttl') });
  args.end();
  return hold(name, await client.tryLock(lock, { ...options, signal }));
}

export async function unlock(args, signal) {
  const holding = named(args, 'holding');
  args.end();
  await (holding.unlock ?? holding.release).call(holding, { signal });
  return nothing;
}

export async function campaign(args, signal) {
  const client = named(args, 'client');
  const name = args.neededText('as');
  const election = args.neededText('name');
  const value = args.needed('value');
  const ttl = given({ ttlMs: args.duration('ttl') });
  const options = given({ timeoutMs: args.duration('timeout') });
  args.end();
  return hold(name, await client.election(election, ttl).campaign(value, { ...options, signal }));
}

export async function proclaim(args, signal) {
  const holding = named(args, 'holding');
  const value = args.needed('value');
  args.end();
  await holding.proclaim(value, { signal });
  return nothing;
}

export async function resign(args, signal) {
  const holding = named(args, 'holding');
  args.end();
  await holding.resign({ signal });
  return nothing;
}

export async function leader(args, signal) {
  const client = named(args, 'client');
  const election = client.election(args.neededText('name'));
  args.end();
  const found = await election.leader({ signal });
  return found === null ? new Fields({ none: true }) : values.leader(found);
}

export async function lease(args, signal) {
  const client = named(args, 'client');
  const name = args.neededText('as');
  const ttl = args.duration('ttl');
  args.end();
  const lease = await client.lease(ttl, { signal });
  things.set(name, lease);
  return new Fields({ id: lease.id, ttl_ms: lease.ttlMs });
}

export async function lease_time_to_live(args, signal) {
  const client = named(args, 'client');
  const id = BigInt(args.neededText('id'));
  args.end();
  const info = await client.leaseTimeToLive(id, { signal });
  if (info === null) return new Fields({ none: true });
  const fields = new Fields({ ttl_ms: info.remainingMs, granted_ms: info.grantedMs });
  return fields.setList('keys', info.keys.sort(Buffer.compare));
}

export async function revoke(args, signal) {
  const holding = named(args, 'holding');
  args.end();
  await holding.revoke({ signal });
  return nothing;
}

export async function held(args) {
  const { isLost: lost, token } = named(args, 'holding');
  args.end();
  return new Fields(given({ lost, token }));
}

export async function wait_lost(args, signal) {
  const holding = named(args, 'holding');
  const options = given({ timeoutMs: args.duration('timeout') });
  args.end();
  return new Fields({ value: await holding.waitLost({ ...options, signal }) });
}

// Keys

/** A lease by its number, or by the name of the one that is held. */
function leaseOf(args, key = 'lease') {
  const name = args.text(key);
  if (name === undefined) return undefined;
  return /^-?\d+$/.test(name) ? BigInt(name) : thing(name);
}

function putOptions(args) {
  return given({ lease: leaseOf(args), previous: args.flag('previous') });
}

function rangeOptions(args) {
  return given({
    prefix: args.bytes('prefix'),
    start: args.bytes('start'),
    end: args.bytes('end'),
    limit: args.number('limit'),
    revision: args.number('revision'),
    sort: args.text('sort'),
    descending: args.flag('descending'),
    keysOnly: args.flag('keys_only'),
    countOnly: args.flag('count_only'),
    serializable: args.flag('serializable'),
    maxCreateRevision: args.number('max_create_revision'),
  });
}

export async function put(args, signal) {
  const client = writer(args);
  const key = args.needed('key');
  const value = args.needed('value');
  const options = putOptions(args);
  args.end();
  return values.putResult(await client.put(key, value, { ...options, signal }));
}

export async function get(args, signal) {
  const client = named(args, 'client');
  const key = args.needed('key');
  const options = given({
    revision: args.number('revision'),
    serializable: args.flag('serializable'),
  });
  args.end();
  const kv = await client.get(key, { ...options, signal });
  return kv === null ? new Fields({ none: true }) : values.keyValue(kv);
}

export async function range(args, signal) {
  const client = named(args, 'client');
  const options = rangeOptions(args);
  args.end();
  const result = await client.range({ ...options, signal });
  return values.rangeResult(result).set('revision', result.revision);
}

async function delete_(args, signal) {
  const client = named(args, 'client');
  const key = args.needed('key');
  const options = given({ prefix: args.flag('prefix') });
  args.end();
  return new Fields({ deleted: await client.delete(key, { ...options, signal }) });
}
export { delete_ as delete };

export async function txn(args, signal) {
  const client = writer(args);
  const options = transaction(args);
  args.end();
  const result = await client.txn(options, { signal });
  return values.txnResult(result).set('revision', result.revision);
}

function transaction(args) {
  const list = (key, read) => {
    const all = args.numbered(key).map(read);
    return all.length > 0 ? all : undefined;
  };
  return given({
    when: list('when', comparison),
    then: list('then', operation),
    otherwise: list('otherwise', operation),
  });
}

const COMPARE = {
  version: Compare.version,
  create_revision: Compare.createRevision,
  mod_revision: Compare.modRevision,
};

function comparison(args) {
  const kind = args.neededText('kind');
  const key = args.needed('key');
  const symbol = args.text('symbol') ?? '==';
  const prefix = args.flag('prefix');
  let compare;
  if (kind === 'exists' || kind === 'missing') compare = Compare[kind](key);
  else if (kind === 'value') compare = Compare.value(key, symbol, args.needed('value'));
  else if (kind === 'lease') compare = Compare.lease(key, symbol, leaseOf(args, 'value'));
  else if (kind in COMPARE) compare = COMPARE[kind](key, symbol, args.number('value'));
  else throw new Refused('performer:malformed', kind);
  args.end();
  return prefix ? compare.prefix() : compare;
}

function operation(args) {
  const op = args.neededText('op');
  const made = {
    put: () => Op.put(args.needed('key'), args.needed('value'), putOptions(args)),
    get: () => Op.get(args.needed('key')),
    range: () => Op.range(rangeOptions(args)),
    delete: () => Op.delete(args.needed('key'), given({ prefix: args.flag('prefix') })),
    txn: () => Op.txn(transaction(args)),
  }[op];
  if (made === undefined) throw new Refused('performer:malformed', op);
  const result = made();
  args.end();
  return result;
}

export async function compact(args, signal) {
  const client = named(args, 'client');
  const revision = args.number('revision');
  args.end();
  await client.compact(revision, { signal });
  return nothing;
}
