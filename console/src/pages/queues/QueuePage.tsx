// One work queue: its counts, its settings and its dead letters.

import { api, call, type Schema, useLive, useLiveQuery } from '../../api';
import { spelled } from '../../lib/anyBytes';
import { bytes, count } from '../../lib/format';
import { useCursor } from '../../lib/url';
import { Button, Card, Empty, Facts, Link, Loaded, Page, Pager, Stat, Stats, Table, Text } from '../../ui';
import { StaleCopy } from '../keys/notes';
import { folderHref, keyHref, Name, within } from '../keys/paths';
import { orNull } from '../policies/policy';

const DEFAULT_MAX_DELIVERIES = 10;

export function QueuePage({ name }: { name: string }) {
  // A name sorts before all others that start with it.
  const page = useLive('/v1/queues', { query: { prefix: name, limit: 1 } });
  return (
    <Page
      title={<Name value={name} />}
      crumbs={[{ label: 'Queues', href: '/queues' }]}
      actions={<Button href={folderHref(page.data?.queues[0]?.state_prefix ?? `${name}/`)}>Browse its keys</Button>}
    >
      <StaleCopy of={page.data} />
      <Loaded query={page}>
        {({ queues: [queue] }) =>
          queue?.name === name ? (
            <>
              <Stats>
                <Stat label="Ready" value={count(queue.ready)} hint="wait for a consumer" />
                <Stat label="Claimed" value={count(queue.claimed)} hint="are held by a consumer" />
                <Stat label="Delayed" value={count(queue.delayed)} hint="wait for their time" />
                <Stat
                  label="Dead letters"
                  value={count(queue.dead)}
                  tone={queue.dead > 0 ? 'warn' : 'neutral'}
                  hint="failed their last delivery"
                />
                <Stat label="Waiting consumers" value={count(queue.waiting)} hint="have no item" />
              </Stats>
              <Settings queue={queue} />
              <DeadLetters queue={queue} />
            </>
          ) : (
            <Card>
              <Empty icon="queues" title="No such queue">
                It has no state, or you may not read its keys.
              </Empty>
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}

function Settings({ queue: { state_prefix, paused } }: { queue: Schema<'Queue'> }) {
  const settings = useLiveQuery(['queue settings', state_prefix], async (signal) => {
    const read = (part: string) =>
      orNull(call(api.GET('/v1/key', { params: { query: { key: state_prefix + part } }, signal })));
    const stored = await read('settings');
    const fields: Record<string, unknown> = Object(stored && JSON.parse(spelled(stored.value)));
    return { fields, hasOpened: !fields.opens || (await read('open')) !== null };
  });
  return (
    <Card title="Settings">
      <Loaded query={settings}>
        {({ fields: { max_deliveries, opens }, hasOpened }) => (
          <Facts
            items={[
              ['Paused', paused ? 'yes' : 'no'],
              ['Deliveries of an item', `at most ${count(Number(max_deliveries ?? DEFAULT_MAX_DELIVERIES))}`],
              !!opens && ['Opens', <Text key="opens">{conditions(Object(opens))}</Text>],
              !!opens && ['Has opened', hasOpened ? 'yes' : 'not yet'],
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function conditions({ at_size, on_item }: { at_size?: number; on_item?: string }): string {
  const all = [at_size && `at ${at_size} items`, on_item && `on the item ${on_item}`, 'when it is released'];
  return all.filter(Boolean).join(', or ');
}

function DeadLetters({ queue }: { queue: Schema<'Queue'> }) {
  const prefix = `${queue.state_prefix}dead/`;
  const cursor = useCursor();
  const page = useLive('/v1/queue/dead-letters', { query: { name: queue.name, limit: 20, after: cursor.after } });
  return (
    <Card flush title="Dead letters" description="The command quorate queue requeue returns them to the queue.">
      <Loaded query={page}>
        {({ dead_letters, next, total }) => (
          <>
            <Table
              label="Dead letters"
              rows={dead_letters}
              rowKey={({ key }) => spelled(key)}
              empty={<Empty title="None" />}
              columns={[
                {
                  header: 'Item',
                  cell: ({ key }) => (
                    <Link href={keyHref(key)}>
                      <Name mono value={within(prefix, key)} />
                    </Link>
                  ),
                },
                { header: 'Last error', cell: ({ last_error }) => <Text>{last_error ?? '–'}</Text> },
                { header: 'Deliveries', align: 'right', wide: true, cell: ({ deliveries }) => count(deliveries) },
                { header: 'Size', align: 'right', wide: true, cell: ({ size }) => bytes(size) },
              ]}
            />
            <Pager cursor={cursor} next={next} shown={dead_letters.length} total={total} />
          </>
        )}
      </Loaded>
    </Card>
  );
}
