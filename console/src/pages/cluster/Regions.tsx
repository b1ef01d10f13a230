// The links to other regions. A cluster without a region gets no cards.

import { type Schema, useLive } from '../../api';
import { count, duration, plural } from '../../lib/format';
import { Badge, Card, Empty, Loaded, Table, Tag, Text, type Tone } from '../../ui';

type Import = Schema<'LinkImport'>;
type Export = Schema<'LinkExport'>;

const STATES: Record<Import['state'], [string, Tone]> = {
  up: ['Up', 'ok'],
  syncing: ['Syncing', 'info'],
  down: ['Down', 'bad'],
};

export function Regions() {
  const query = useLive('/v1/links');
  if (!query.data?.region) return null;
  const { region, exports, unreachable } = query.data;
  const missing = unreachable.length > 0 && ` Not counted are unreachable members: ${unreachable.join(', ')}.`;
  return (
    <>
      <Card
        title="Links from other regions"
        description={<Text>{`Callers in ${region} use these copies in a failover or a drain.${missing || ''}`}</Text>}
        flush
      >
        <Loaded query={query}>{({ imports }) => <Imports imports={imports} />}</Loaded>
      </Card>
      {exports.length > 0 && (
        <Card title="Exports to other regions" flush>
          <Table<Export>
            label="Exports to other regions"
            rows={exports}
            rowKey={({ region }) => region}
            columns={[
              { header: 'Region', cell: ({ region }) => <Text>{region}</Text> },
              { header: 'State', cell: connection },
              { header: 'Services', cell: ({ services }) => <Text mono>{services.join(', ') || '–'}</Text> },
            ]}
          />
        </Card>
      )}
    </>
  );
}

function Imports({ imports }: { imports: Import[] }) {
  return (
    <Table<Import>
      label="Links from other regions"
      rows={imports}
      rowKey={({ region }) => region}
      empty={
        <Empty title="This region imports no other" command="quorate link import TOKEN_FILE">
          To get a token, run <code>quorate link export</code> in the other region.
        </Empty>
      }
      columns={[
        {
          header: 'Region',
          cell: ({ region, drained }) => (
            <div className="row">
              <Text>{region}</Text>
              {drained && <Tag>drained</Tag>}
            </div>
          ),
        },
        { header: 'State', cell: state },
        { header: 'Copies', align: 'right', cell: ({ copies }) => count(copies) },
        { header: 'Lag', align: 'right', cell: lag },
        { header: 'Stale copies stay', align: 'right', wide: true, cell: ({ keep_ms }) => duration(keep_ms) },
      ]}
    />
  );
}

function state({ state, error, rejected }: Import) {
  const [label, tone] = STATES[state];
  return (
    <>
      <Badge tone={tone}>{label}</Badge>{' '}
      {rejected > 0 && <Badge tone="warn">{plural(rejected, 'instance')} not copied</Badge>}
      {error && (
        <div className="muted small">
          <Text>{error}</Text>
        </div>
      )}
    </>
  );
}

/** A link that is syncing has not measured one yet. */
const lag = ({ state, lag_ms }: Import) =>
  state === 'syncing' && lag_ms === 0 ? '–' : <span className="nowrap">{duration(lag_ms)}</span>;

const connection = ({ streams }: Export) =>
  streams > 0 ? <Badge tone="ok">Connected</Badge> : <Badge tone="warn">Not connected</Badge>;
