// A button for an operator's command on a queue, and the dialog that states its effect.

import { type ReactNode, useState } from 'react';
import { api, call, type Schema, useAction, useCan } from '../../api';
import { plural } from '../../lib/format';
import { Button, Confirm, printable } from '../../ui';

export interface Command {
  action: Schema<'QueueAction'>;
  /** The item, for `retry` and `remove`. */
  id?: string;
  /** The text of the button: a verb. */
  label: string;
  /** The start of the toast. */
  done: string;
  effect: ReactNode;
}

/** The page holds the open dialog, so that it outlasts the row that opened it. */
export function useControls({ name, state_prefix }: Schema<'Queue'>) {
  const can = useCan();
  const [command, setCommand] = useState<Command>();
  const mayWrite = can.prefix('write', state_prefix) && can.prefix('write', `${name}/`);
  const button = (offered: Command, subject?: string) => (
    <Button
      small={!!offered.id}
      label={subject && printable(`${offered.label} ${subject}`)}
      denied={!mayWrite && "Needs the write right on the queue's keys"}
      onClick={() => setCommand(offered)}
    >
      {offered.label}
    </Button>
  );
  return [button, command && <Control name={name} command={command} onClose={() => setCommand(undefined)} />] as const;
}

function Control({ name, command, onClose }: { name: string; command: Command; onClose: () => void }) {
  const { action, id, label, done, effect } = command;
  const isOfItems = action !== 'pause' && action !== 'resume';
  const control = useAction(() => call(api.POST('/v1/queue/control', { body: { name, action, id } })), {
    success: ({ count }) => (isOfItems ? `${done} ${plural(count, 'item')}` : done),
  });
  return (
    <Confirm
      title={printable(`${label}: ${name}`)}
      confirm={label}
      danger={action === 'remove' || action.startsWith('purge')}
      onConfirm={() => control.mutateAsync()}
      onClose={onClose}
    >
      <p>{effect}</p>
    </Confirm>
  );
}
