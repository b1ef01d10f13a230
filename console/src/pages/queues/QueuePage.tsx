// One work queue: its problems, its counts, its items and its settings.

import { api, call, type Schema, useLive, useLiveQuery } from '../../api';
import { spelled } from '../../lib/anyBytes';
import { count, duration } from '../../lib/format';
import { Badge, Button, Card, Empty, Facts, Loaded, Page, ProblemNotices, Stat, Stats, Text } from '../../ui';
import { StaleCopy } from '../keys/notes';
import { folderHref, Name } from '../keys/paths';
import { orNull } from '../policies/policy';
import { type Command, useControls } from './Control';
import { Items } from './Items';

const DEFAULT_MAX_DELIVERIES = 10;
const PAUSE: Command = {
  action: 'pause',
  label: 'Pause',
  done: 'The queue is paused',
  effect: 'Consumers finish their items, and get no more. Producers can still put items.',
};
const RESUME: Command = {
  action: 'resume',
  label: 'Resume',
  done: 'The queue is resumed',
  effect: 'Consumers get items again.',
};

export function QueuePage({ name }: { name: string }) {
  // A name sorts before all others that start with it.
  const page = useLive('/v1/queues', { query: { prefix: name, limit: 1 } });
  const queue = page.data?.queues.find((found) => found.name === name);
  return (
    <Page
      title={<Name value={name} />}
      crumbs={[{ label: 'Queues', href: '/queues' }]}
      badges={queue?.paused && <Badge tone="info">Paused</Badge>}
      actions={queue && <Actions queue={queue} />}
    >
      <StaleCopy of={page.data} />
      <Loaded query={page}>
        {() =>
          queue ? (
            <>
              <ProblemNotices problems={queue.problems} />
              <Stats>
                <Stat
                  label="Longest wait"
                  value={queue.oldest_ready_ms ? duration(queue.oldest_ready_ms) : '–'}
                  hint="of a ready item"
                />
                <Stat
                  label="Oldest claim"
                  value={queue.oldest_claim_ms ? duration(queue.oldest_claim_ms) : '–'}
                  hint="of a consumer"
                />
                <Stat label="Waiting consumers" value={count(queue.waiting)} hint="have no item" />
              </Stats>
              <Items queue={queue} />
              <Settings queue={queue} />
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

function Actions({ queue }: { queue: Schema<'Queue'> }) {
  const [button, dialog] = useControls(queue);
  return (
    <>
      <Button href={folderHref(queue.state_prefix)}>Browse its keys</Button>
      {button(queue.paused ? RESUME : PAUSE)}
      {dialog}
    </>
  );
}

function Settings({ queue: { state_prefix } }: { queue: Schema<'Queue'> }) {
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
