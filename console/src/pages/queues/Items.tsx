// A queue's items in one state, by their values, with the buttons that retry and remove them.

import { useState } from 'react';
import { type Schema, useLive } from '../../api';
import { spelled } from '../../lib/anyBytes';
import { count, duration, plural } from '../../lib/format';
import { useCursor, useParam } from '../../lib/url';
import { Button, Card, type Column, Dialog, Empty, Loaded, Pager, Table, Tabs, Text } from '../../ui';
import { Name } from '../keys/paths';
import { ValueView } from '../keys/values';
import { type Command, useControls } from './Control';

type Item = Schema<'QueueItem'>;
type State = 'ready' | 'claimed' | 'delayed' | 'dead';

const PAGE = 20;
/** The characters of a value in its row. */
const SHOWN = 120;
const STATES: Record<State, string> = { ready: 'Ready', claimed: 'Claimed', delayed: 'Delayed', dead: 'Dead letters' };

/** Two digits make a byte, and a value can have a megabyte. */
function summary({ value }: Item): string {
  const text = spelled(typeof value === 'string' ? value : { hex: value.hex.slice(0, 2 * SHOWN + 2) });
  return text.length > SHOWN ? `${text.slice(0, SHOWN)}…` : text || '(empty)';
}

function commandsOf(item: Item, state: State): Command[] {
  const [id, value] = [item.id, <Name key="value" mono value={summary(item)} />];
  const again = state === 'dead' ? ', with all its deliveries' : '';
  const goesOn = state === 'claimed' ? ' Its consumer is not stopped.' : '';
  const retry: Command = {
    action: 'retry',
    id,
    label: 'Retry',
    done: 'Retried',
    effect: (
      <>
        The item {value} is ready at once{again}.
      </>
    ),
  };
  const remove: Command = {
    action: 'remove',
    id,
    label: 'Remove',
    done: 'Removed',
    effect: (
      <>
        The item {value} is deleted.{goesOn}
      </>
    ),
  };
  return state === 'dead' || state === 'delayed' ? [retry, remove] : [remove];
}

function commandsOfAll({ ready, delayed, dead }: Schema<'Queue'>, state: State): Command[] {
  const removal = { label: 'Remove all', done: 'Removed' };
  const letters = plural(dead, 'dead letter');
  if (state === 'claimed') return [];
  if (state !== 'dead') {
    const effect = `This deletes all items that no consumer has: now ${count(ready)} ready, ${count(delayed)} delayed, and ${letters}.`;
    return [{ ...removal, action: 'purge', effect }];
  }
  return [
    {
      action: 'requeue',
      label: 'Retry all',
      done: 'Retried',
      effect: `This makes all dead letters ready again: now ${count(dead)}.`,
    },
    { ...removal, action: 'purge_dead_letters', effect: `This deletes all dead letters: now ${count(dead)}.` },
  ];
}

const time = (ms: number | null) => (ms === null ? '–' : duration(ms));

export function Items({ queue }: { queue: Schema<'Queue'> }) {
  const [first] = useState<State>(queue.dead > 0 ? 'dead' : 'ready');
  const [wanted] = useParam('tab');
  const state = wanted in STATES ? (wanted as State) : first;
  const cursor = useCursor();
  const [opened, setOpened] = useState<Item>();
  const [button, dialog] = useControls(queue);
  const query = { name: queue.name, state, limit: PAGE, after: cursor.after };
  const page = useLive('/v1/queue/items', { query }, { keepPrevious: false });
  const buttons = (commands: Command[], subject?: string) =>
    commands.map((command) => <span key={command.action}> {button(command, subject)}</span>);
  const columns: (Column<Item> | false)[] = [
    {
      header: 'Value',
      cell: (item) => (
        <>
          <Name mono value={summary(item)} />
          {item.last_error && (
            <div className="small muted">
              <Text>{item.last_error}</Text>
            </div>
          )}
        </>
      ),
    },
    state === 'claimed' && { header: 'Consumer', wide: true, cell: ({ holder }) => <Text>{holder}</Text> },
    state === 'delayed' && { header: 'Due in', align: 'right', wide: true, cell: (item) => time(item.due_in_ms) },
    { header: 'Age', align: 'right', wide: true, cell: (item) => time(item.age_ms) },
    { header: 'Deliveries', align: 'right', wide: true, cell: ({ deliveries }) => count(deliveries) },
    {
      header: 'Actions',
      hideHeader: true,
      align: 'right',
      cell: (item) => (
        <div className="nowrap">
          <Button small onClick={() => setOpened(item)}>
            Show
          </Button>
          {buttons(commandsOf(item, state), summary(item))}
        </div>
      ),
    },
  ];
  const tabs = Object.entries(STATES).map(([id, label]) => ({ id, label, count: queue[id as State] }));
  return (
    <>
      <Tabs label="Items" tabs={tabs} value={state} />
      <Card flush title={STATES[state]} actions={queue[state] > 0 && buttons(commandsOfAll(queue, state))}>
        <Loaded query={page}>
          {({ items, next }) => (
            <>
              <Table
                label={STATES[state]}
                rows={items}
                rowKey={({ id }) => id}
                empty={<Empty title="None" />}
                columns={columns}
              />
              <Pager cursor={cursor} next={next} shown={items.length} total={queue[state]} />
            </>
          )}
        </Loaded>
      </Card>
      {dialog}
      {opened && (
        <Dialog wide title={<Text>{`Item ${opened.name ?? opened.id}`}</Text>} onClose={() => setOpened(undefined)}>
          <ValueView name={opened.id} value={opened.value} />
        </Dialog>
      )}
    </>
  );
}
