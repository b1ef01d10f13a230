// An alert's name, service, figure and silence, as a cell of a table.

import { links } from '../../lib/url';
import { Badge, ServiceName, Text, Time } from '../../ui';
import type { Alert } from './model';

export function AlertSummary({ alert }: { alert: Alert }) {
  const { name, namespace, service, summary, silence, ends_at_ms } = alert;
  const ofService = name.startsWith('Rollout') ? links.rollout : links.service;
  const link = name.startsWith('Release') ? links.document : ofService;
  return (
    <>
      <div className="row">
        <Badge tone={silence || ends_at_ms ? 'neutral' : 'bad'}>{name}</Badge>
        {namespace && service && <ServiceName namespace={namespace} name={service} href={link(namespace, service)} />}
      </div>
      <Text>{summary}</Text>
      <SilenceNote alert={alert} />
    </>
  );
}

export function SilenceNote({ alert: { silence, ends_at_ms } }: { alert: Alert }) {
  if (!silence) return null;
  return (
    <div className="muted small">
      Silenced
      {silence.why && <Text>{`: ${silence.why}`}</Text>}
      {!ends_at_ms && (
        <>
          {' '}
          · ends <Time ms={silence.ends_at_ms} />
        </>
      )}
    </div>
  );
}
