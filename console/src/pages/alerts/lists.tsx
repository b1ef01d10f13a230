// The alerts that are firing, the silences, and the history.

import { type ReactNode, useState } from 'react';
import { api, call, useAction, useCan, useLive } from '../../api';
import { duration } from '../../lib/format';
import { useCursor } from '../../lib/url';
import { Badge, Button, Confirm, Empty, Loaded, Pager, printable, Table, Text, Time } from '../../ui';
import { Signed } from '../policies/signature';
import { NONE } from '../services/figures';
import { denial } from '../services/model';
import { AlertSummary } from './AlertSummary';
import { type Alert, type Silence, type SilenceTarget, servicesOf, targetText } from './model';
import { SilenceButton } from './SilenceDialog';

const PAGE_SIZE = 50;

const keyOf = (alert: Alert) => `${alert.name} ${alert.namespace} ${alert.service} ${alert.starts_at_ms}`;

/** One page of a list that the server returns whole. */
function Paged<Row>({ all, children }: { all: Row[]; children: (rows: Row[]) => ReactNode }) {
  const cursor = useCursor();
  const first = Math.max(Number(cursor.after) || 0, 0);
  const rows = all.slice(first, first + PAGE_SIZE);
  const next = first + PAGE_SIZE < all.length ? first + PAGE_SIZE : null;
  return (
    <>
      {children(rows)}
      <Pager cursor={cursor} next={next} shown={rows.length} total={all.length} />
    </>
  );
}

export function Firing({ namespace, silence }: { namespace: string; silence: (target: SilenceTarget) => void }) {
  const query = useLive('/v1/alerts', { query: { namespace } });
  return (
    <Loaded query={query}>
      {({ alerts }) => (
        <Paged all={alerts.toSorted((a, b) => b.starts_at_ms - a.starts_at_ms)}>
          {(rows) => (
            <Table<Alert>
              label="Firing alerts"
              rows={rows}
              rowKey={keyOf}
              empty={
                <Empty title="No alert is firing" icon="ok">
                  Alert rules are part of a service's policy.
                </Empty>
              }
              columns={[
                { header: 'Alert', cell: (alert) => <AlertSummary alert={alert} /> },
                { header: 'Started', wide: true, cell: (alert) => <Time ms={alert.starts_at_ms} /> },
                {
                  header: 'Actions',
                  hideHeader: true,
                  align: 'right',
                  cell: (alert) => <SilenceButton alert={alert} open={silence} />,
                },
              ]}
            />
          )}
        </Paged>
      )}
    </Loaded>
  );
}

export function Silences({ namespace }: { namespace: string }) {
  const can = useCan();
  const query = useLive('/v1/alerts/silences', { query: { namespace } });
  const [ending, setEnding] = useState<Silence>();
  const clear = useAction(
    ({ namespace, service, alert }: Silence) =>
      call(api.POST('/v1/alerts/silences/clear', { body: { namespace, service, alert } })),
    { success: 'Ended the silence' },
  );
  const end = (one: Silence) => (
    <Button
      small
      label={printable(`End the silence: ${targetText(one)}`)}
      denied={denial(can, servicesOf(one))}
      onClick={() => setEnding(one)}
    >
      End
    </Button>
  );
  const signed = (one: Silence) => <Signed at_ms={one.starts_at_ms} user={one.user ?? ''} by={one.by ?? ''} />;
  return (
    <>
      <Loaded query={query}>
        {({ silences }) => (
          <Paged all={silences}>
            {(rows) => (
              <Table<Silence>
                label="Silences"
                rows={rows}
                rowKey={targetText}
                empty={<Empty title="No silence is in force" icon="alerts" />}
                columns={[
                  { header: 'Covers', cell: (one) => <Text>{targetText(one)}</Text> },
                  { header: 'Ends', cell: (one) => <Time ms={one.ends_at_ms} /> },
                  { header: 'Reason', wide: true, cell: ({ why }) => (why ? <Text>{why}</Text> : NONE) },
                  { header: 'Set', wide: true, cell: signed },
                  { header: 'Actions', hideHeader: true, align: 'right', cell: end },
                ]}
              />
            )}
          </Paged>
        )}
      </Loaded>
      {ending && (
        <Confirm
          title="End the silence"
          confirm="End"
          action={clear}
          onConfirm={() => clear.mutateAsync(ending)}
          onClose={() => setEnding(undefined)}
        >
          <p>
            <Text>{targetText(ending)}</Text>: receivers are notified of those that are firing.
          </p>
        </Confirm>
      )}
    </>
  );
}

export function History({ namespace, service }: { namespace: string; service?: string }) {
  const cursor = useCursor();
  const query = useLive('/v1/alerts/history', { query: { namespace, service, after: cursor.after } });
  return (
    <Loaded query={query}>
      {({ alerts, next, matching }) => (
        <>
          <Table<Alert>
            label="Alert history"
            rows={alerts}
            rowKey={keyOf}
            empty={<Empty title="No alert has fired" icon="history" />}
            columns={[
              { header: 'Alert', cell: (alert) => <AlertSummary alert={alert} /> },
              { header: 'Started', cell: (alert) => <Time ms={alert.starts_at_ms} /> },
              {
                header: 'Lasted',
                align: 'right',
                cell: ({ starts_at_ms, ends_at_ms }) =>
                  ends_at_ms ? duration(ends_at_ms - starts_at_ms) : <Badge tone="bad">Firing</Badge>,
              },
            ]}
          />
          <Pager cursor={cursor} next={next} shown={alerts.length} total={matching} />
        </>
      )}
    </Loaded>
  );
}
