// Compiled, never run: the recipes as a TypeScript program uses them.
import type {
  Client,
  ConfigFreshness,
  ConfigRejection,
  Partition,
  Partitions,
  PartitionsOptions,
  QueueItem,
  QueueStatus,
  Registration,
  Schedule,
  ScheduledRun,
  WorkerOptions,
} from 'quorate';

export async function guards(client: Client, signal: AbortSignal): Promise<void> {
  await using reader = await client.lock('ledger', { shared: true, signal });
  await using permit = await client.semaphore('pool', 3, { timeoutMs: '5s' });
  await using leadership = await client.election('primary').campaign('me');
  await using registration: Registration = await leadership.register('db', 5432, { zone: 'eu-1' });
  await using held = await client.barrier('start').hold({ ttlMs: 5000 });
  await using participant = await client.doubleBarrier('step', 3).enter({ signal });
  await using run = await client.once('report', new Date(0)).acquire();
  await run?.done();
  const ran: boolean = await client.runOnce('report', 0, (run) => run.put('last', 'today'));
  console.log(ran, await reader.txn({}), permit.token, registration.id, held.name, participant.signal);
}

export async function queues(client: Client, signal: AbortSignal): Promise<void> {
  const queue = client.queue('jobs', { priority: true, maxDeliveries: 3 });
  const added: string | null = await queue.put('work', { priority: 1, idempotencyKey: 'once' });
  const length: number = await queue.process(async (claim) => claim.value.length);
  for await (const claim of queue.claims({ signal })) await claim.ack();
  await using claim = await queue.claim({ timeoutMs: 0 });
  const status: QueueStatus = await queue.status();
  const dead: QueueItem[] = await queue.deadLetters({ limit: 10 });
  console.log(added, length, claim.name?.length, status, dead);
}

export async function workers(client: Client, signal: AbortSignal): Promise<void> {
  const queue = client.queue('jobs');
  await queue.put('work', { delayMs: '1m' });
  const options: WorkerOptions = { concurrency: 4, retryDelayMs: 500, maxRetryDelayMs: '1h', signal };
  await queue.run((claim) => claim.release({ delayMs: 100, error: claim.lastError ?? new Error('busy') }), options);
  const delayed: number = (await queue.status()).delayed;
  const daily: Schedule = client.schedule('report', '30 2 * * *', { zone: 'Europe/London', graceMs: '1h' });
  await daily.run((run: ScheduledRun) => run.put('last', run.scheduled.toISOString()), { signal });
  await client.schedule('poll', 5000, { overlap: true, ttlMs: 3000, limits: { maxHoldMs: '1m' } }).run(() => delayed);
  // @ts-expect-error A schedule has no concurrency.
  await daily.run(() => {}, { concurrency: 2 });
}

export async function partitions(client: Client, signal: AbortSignal): Promise<void> {
  const options: PartitionsOptions = { count: 256, weight: 50, worker: 'a', graceMs: '1m', handoverTimeoutMs: 5000 };
  const group: Partitions = client.partitions('collectors', options).register('collector', 8080, { zone: 'eu-1' });
  const collect = async (partition: Partition): Promise<void> => {
    const checkpoint: Buffer | null = partition.checkpoint;
    const index: number | null = partition.index;
    while (!(await partition.waitStopping('1s'))) await partition.save(checkpoint ?? `${index}`);
    if (!partition.stopping) await partition.put(partition.name, 'done', { signal: partition.stopSignal });
  };
  await group.run(collect, { signal });
  group.stop();
  const tenants = client.partitions('tenants', { limits: { maxHoldMs: '1h' } });
  await tenants.add(new Set([group.partitionOf('key'), group.partitionOf(7n)]));
  await tenants.remove('a', { signal });
  // @ts-expect-error It only records the instance, so there is nothing to cancel.
  group.register('collector', 8080, { signal });
}

export async function configuration(client: Client): Promise<void> {
  using raw = await client.config('app/', { validator: (snapshot) => snapshot.get('mode')?.length !== 0 });
  const bytes: Buffer | undefined = raw.get('mode');
  const untyped = await client.config('app/', { json: true });
  // @ts-expect-error A JSON value is unknown until the program names its type.
  untyped.get('rate')?.toFixed();
  const typed = await client.config<{ rate: number }>('app/', { json: true });
  // @ts-expect-error There is no such key.
  typed.get('rat');
  for await (const snapshot of typed.changes()) console.log(snapshot.get('rate')?.toFixed());
  const freshness: ConfigFreshness = typed.freshness;
  const rejection: ConfigRejection | null = typed.rejection;
  console.log(bytes, freshness.error?.code, rejection?.key);
}

export function limited(client: Client): Promise<number> {
  return client.withLock('ledger', async (guard) => guard.token, { limits: { maxHoldMs: '1m', healthy: () => true } });
}
