// What to do on a server without services, or as a user who may see none.

import { useCan } from '../../api';
import { Button, Card, Empty } from '../../ui';

export function NoServices({ filtered }: { filtered: boolean }) {
  const keys = useCan().anyKey('read') && <Button href="/keys">Browse keys</Button>;
  return (
    <Card>
      <Empty
        title={filtered ? 'None of your services is registered' : 'No service is registered yet'}
        command={`quorate register web 127.0.0.1:8080 --endpoints ${location.origin}`}
        action={keys}
      >
        Register an instance with an SDK, or with this command. Its health, traffic, alerts and rollouts then appear
        here.
      </Empty>
    </Card>
  );
}

export function NoRights() {
  const keys = useCan().anyKey('read') && <Button href="/keys">Browse keys</Button>;
  return (
    <Card>
      <Empty title="Your roles do not cover any service" action={keys}>
        To see services here, ask an administrator for a role with the discover right on them.
      </Empty>
    </Card>
  );
}
