// Why a service's instances came and went.

import { type Schema, useLive } from '../../api';
import { dateTime } from '../../lib/format';
import { hrefWith } from '../../lib/url';
import { Badge, Card, Empty, Link, Loaded, Table, Text, Time, type Tone } from '../../ui';
import { effectText, instancesText, type Override, type ServiceKey } from './model';

type Event = Schema<'TimelineEvent'>;

const APPLIED_WITHIN_MS = 2000;

/** By the reason of a removal, or else by the event. */
const EVENTS: Record<string, [string, Tone]> = {
  registered: ['Registered', 'ok'],
  deregistered: ['Deregistered', 'neutral'],
  lease_expired: ['Evicted', 'bad'],
  session_lost: ['Evicted', 'bad'],
  link_lost: ['Link lost', 'bad'],
  removed: ['Removed', 'warn'],
  replaced: ['Replaced', 'info'],
  preserved: ['Preserved', 'warn'],
  overridden: ['Overridden', 'info'],
  restored: ['Restored', 'info'],
  complete: ['Warmed up', 'neutral'],
  slot_moved: ['Slot moved', 'neutral'],
};

export function Timeline({ service: { namespace, name } }: { service: ServiceKey }) {
  const query = useLive('/v1/inventory/services/{service}/timeline', { path: { service: name }, query: { namespace } });
  const overrides = useLive('/v1/overrides', { query: { namespace, service: name } }).data?.overrides ?? [];
  return (
    <Card title="Timeline" description="The latest events, and the removals of the last ten minutes" flush>
      <Loaded query={query}>
        {({ events }) => (
          <Table<Event>
            label="Timeline"
            rows={events}
            rowKey={eventKey(events)}
            empty={
              <Empty title="No recent events" icon="history">
                Registrations, removals and overrides appear here as they happen.
              </Empty>
            }
            columns={[
              { header: 'When', cell: ({ at_ms }) => <Time ms={at_ms} /> },
              {
                header: 'Time',
                wide: true,
                cell: ({ at_ms }) => <span className="nowrap muted">{dateTime(at_ms)}</span>,
              },
              { header: 'Instance', cell: instance },
              { header: 'Event', cell: (one) => event(one, overrides) },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

/** Keys that stay the same when new events arrive, so that a focused link keeps its row. */
function eventKey(events: Event[]) {
  const names = events.map(({ at_ms, event, instance }) => `${at_ms} ${event} ${instance}`);
  return (_: Event, index: number) => `${names.lastIndexOf(names[index] ?? '') - index} ${names[index]}`;
}

function instance({ instance }: Event) {
  if (!instance) return <span className="muted">All</span>;
  return (
    <Link href={hrefWith({ instance })}>
      <Text mono>{instance}</Text>
    </Link>
  );
}

function event(happened: Event, overrides: Override[]) {
  const { event, reason, meaning } = happened;
  const [label, tone] = EVENTS[reason ?? event] ?? EVENTS[event] ?? [event, 'neutral'];
  const text = event === 'overridden' ? overridden(happened, overrides) : event !== 'registered' && meaning;
  return (
    <>
      <Badge tone={tone}>{label}</Badge> <span className="muted">{text}</span>
    </>
  );
}

/** An event does not name its override. While that is in force, it is the newest one set just before the event. */
function overridden({ at_ms }: Event, newestFirst: Override[]) {
  const href = hrefWith({ tab: 'overrides' });
  const cause = newestFirst.find((one) => one.at_ms <= at_ms && at_ms - one.at_ms < APPLIED_WITHIN_MS);
  if (!cause) return <Link href={href}>an operator set an override</Link>;
  const { target, user, why } = cause;
  return (
    <>
      <Link href={href}>{effectText(cause)}</Link>
      <Text>{` for ${instancesText(target)}${user ? `, by ${user}` : ''}${why ? `: ${why}` : ''}`}</Text>
    </>
  );
}
