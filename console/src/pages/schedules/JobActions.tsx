// The buttons that fire and delete a scheduled job, and their dialogs.

import { useState } from 'react';
import { api, call, type Schema, useAction, useCan } from '../../api';
import { navigate } from '../../lib/url';
import { Button, Confirm, Field, printable } from '../../ui';
import { Reason } from '../keys/notes';

interface Props {
  name: string;
  onClose: () => void;
}

export function JobActions({ job: { name, state_prefix, schedule, replicas } }: { job: Schema<'Job'> }) {
  const [dialog, setDialog] = useState<'fire' | 'delete'>();
  const denied = !useCan().prefix('write', state_prefix) && "Needs the write right on the job's keys";
  const props = { name, onClose: () => setDialog(undefined) };
  return (
    <>
      <Button
        icon="trash"
        denied={denied || (replicas > 0 && 'Stop its replicas first')}
        onClick={() => setDialog('delete')}
      >
        Delete
      </Button>
      {schedule !== null && (
        <Button
          variant="primary"
          icon="play"
          denied={denied || (replicas === 0 && 'Start a replica first')}
          onClick={() => setDialog('fire')}
        >
          Fire
        </Button>
      )}
      {dialog === 'fire' && <Fire {...props} />}
      {dialog === 'delete' && <Delete {...props} />}
    </>
  );
}

function Fire({ name, onClose }: Props) {
  const [time, setTime] = useState('');
  const [why, setWhy] = useState('');
  const scheduled = time ? new Date(time) : undefined;
  const body = { name, scheduled_at_ms: scheduled?.getTime(), why };
  const fire = useAction(() => call(api.POST('/v1/job/fire', { body })), { success: 'The run is requested' });
  const utc = scheduled?.toJSON();
  return (
    <Confirm title={printable(`Fire ${name}`)} confirm="Fire" onConfirm={() => fire.mutateAsync()} onClose={onClose}>
      <p>
        One replica runs the job now. To make up for a missed time, give that time: the job gets it as its scheduled
        one.
      </p>
      <Field
        label="Scheduled time"
        hint={utc ? `That is ${utc}.` : "In your browser's time zone. Empty for the present."}
      >
        <input type="datetime-local" step={1} value={time} onChange={(event) => setTime(event.target.value)} />
      </Field>
      <Reason value={why} onChange={setWhy} />
    </Confirm>
  );
}

function Delete({ name, onClose }: Props) {
  const [why, setWhy] = useState('');
  const remove = useAction(() => call(api.DELETE('/v1/job', { params: { query: { name, why } } })), {
    success: printable(`Deleted ${name}`),
    onSuccess: () => navigate('/schedules', { replace: true }),
  });
  return (
    <Confirm
      title={printable(`Delete ${name}?`)}
      confirm="Delete"
      danger
      onConfirm={() => remove.mutateAsync()}
      onClose={onClose}
    >
      <p>
        This deletes the job's schedule and the records of its runs. If it starts again, it does not know which times
        are done.
      </p>
      <Reason value={why} onChange={setWhy} />
    </Confirm>
  );
}
