// Why a service's instances came and went, and how its documents changed.

import { type Schema, useLive } from '../../api';
import { dateTime } from '../../lib/format';
import { hrefWith, links } from '../../lib/url';
import { Badge, Card, Empty, Link, Loaded, Table, Text, Time, type Tone } from '../../ui';
import { authorOf } from '../policies/signature';
import { effectText, instancesText, type Override, type ServiceKey } from './model';

type InstanceEvent = Schema<'TimelineEvent'>;
type DocumentEvent = Schema<'DocumentEvent'>;
type Event = InstanceEvent | DocumentEvent;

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

const DOCUMENT_EVENTS: Record<DocumentEvent['event'], [string, Tone]> = {
  published: ['Published', 'info'],
  reverted: ['Reverted', 'info'],
  withdrawn: ['Released, later withdrawn', 'warn'],
  deleted: ['Deleted', 'warn'],
  release_started: ['Release started', 'info'],
  release_succeeded: ['Release succeeded', 'ok'],
  rolled_back: ['Rolled back', 'bad'],
  aborted: ['Release aborted', 'warn'],
};

export function Timeline({ service: { namespace, name } }: { service: ServiceKey }) {
  const query = useLive('/v1/inventory/services/{service}/timeline', { path: { service: name }, query: { namespace } });
  const overrides = useLive('/v1/overrides', { query: { namespace, service: name } }).data?.overrides ?? [];
  const events = [...(query.data?.events ?? []), ...(query.data?.documents ?? [])].sort((a, b) => b.at_ms - a.at_ms);
  return (
    <Card
      title="Timeline"
      description="The latest events of its instances and of the documents that they read, and the removals of the last ten minutes"
      flush
    >
      <Loaded query={query}>
        {() => (
          <Table<Event>
            label="Timeline"
            rows={events}
            rowKey={eventKey(events)}
            empty={
              <Empty title="No recent events" icon="history">
                Registrations, removals, overrides and changes of documents appear here as they happen.
              </Empty>
            }
            columns={[
              { header: 'When', cell: ({ at_ms }) => <Time ms={at_ms} /> },
              {
                header: 'Time',
                wide: true,
                cell: ({ at_ms }) => <span className="nowrap muted">{dateTime(at_ms)}</span>,
              },
              { header: 'Subject', cell: (one) => ('document' in one ? documentLink(one, namespace) : instance(one)) },
              { header: 'Event', cell: (one) => ('document' in one ? change(one) : event(one, overrides)) },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

/** Keys that stay the same when new events arrive, so that a focused link keeps its row. */
function eventKey(events: Event[]) {
  const names = events.map((one) => `${one.at_ms} ${one.event} ${'document' in one ? one.document : one.instance}`);
  return (_: Event, index: number) => `${names.lastIndexOf(names[index] ?? '') - index} ${names[index]}`;
}

function documentLink({ namespace, document, event }: DocumentEvent, ownNamespace: string) {
  const tab = ['published', 'reverted', 'withdrawn', 'deleted'].includes(event) ? 'history' : 'release';
  return (
    <Link href={links.document(namespace, document, { tab })}>
      <Text mono>{namespace === ownNamespace ? document : `${namespace}/${document}`}</Text>
    </Link>
  );
}

function change(happened: DocumentEvent) {
  const { event, version, why, inherited_by } = happened;
  const [label, tone] = DOCUMENT_EVENTS[event];
  const author = authorOf(happened);
  const facts = [
    version && `version ${version}`,
    inherited_by && `inherited by ${inherited_by}`,
    author && `by ${author}`,
  ];
  return (
    <>
      <Badge tone={tone}>{label}</Badge>{' '}
      <span className="muted">
        <Text>{facts.filter(Boolean).join(', ') + (why && `: ${why}`)}</Text>
      </span>
    </>
  );
}

function instance({ instance }: InstanceEvent) {
  if (!instance) return <span className="muted">All</span>;
  return (
    <Link href={hrefWith({ instance })}>
      <Text mono>{instance}</Text>
    </Link>
  );
}

function event(happened: InstanceEvent, overrides: Override[]) {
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
function overridden({ at_ms }: InstanceEvent, newestFirst: Override[]) {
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
