// Follows a sample call through the policy, or through the unapplied text.

import { api, call, type Schema, useLiveQuery } from '../../api';
import { percent } from '../../lib/format';
import { useParams } from '../../lib/url';
import { Badge, Button, Card, Checkbox, Field, Loaded, Table, Text } from '../../ui';
import { asBody, paramsOf, type Scope } from './policy';

type Destination = Schema<'PolicyDestination'>;

const ATTRIBUTES = [
  { name: 'caller', label: 'Caller', example: 'shop/web' },
  { name: 'zone', label: "Caller's zone", example: 'eu-1' },
  { name: 'method', label: 'Method', example: 'GET' },
  { name: 'path', label: 'Path', example: '/reports/7' },
  { name: 'labels', label: 'Labels', example: 'group=beta,user=42' },
  { name: 'headers', label: 'Headers', example: 'x-group=beta,x-user=42' },
  { name: 'baggage', label: 'Baggage', example: 'lane=blue' },
];

const attributesOf = (source: URLSearchParams | FormData) =>
  Object.fromEntries(ATTRIBUTES.map(({ name }) => [name, String(source.get(name) ?? '').trim() || undefined]));

export function Explain({ scope, draft }: { scope: Scope; draft: string | undefined }) {
  const [params, setParams] = useParams();
  const attributes = attributesOf(params);
  const text = params.has('applied') ? '' : (draft ?? '');
  const way = useLiveQuery(['policy explanation', scope, attributes, text], (signal) =>
    call(api.POST('/v1/policies/{service}/explain', { params: paramsOf(scope, attributes), ...asBody(text), signal })),
  );
  return (
    <div className="policies-halves">
      <Card title="Sample call" description="Leave out what the call does not have.">
        <form
          className="stack"
          onSubmit={(event) => {
            event.preventDefault();
            setParams(attributesOf(new FormData(event.currentTarget)));
          }}
        >
          <div className="policies-fields">
            {ATTRIBUTES.map(({ name, label, example }) => (
              <Field key={name} label={label}>
                <input name={name} placeholder={example} defaultValue={attributes[name]} autoCapitalize="off" />
              </Field>
            ))}
          </div>
          <div className="row">
            <Button type="submit" variant="primary">
              Explain
            </Button>
            {draft !== undefined && (
              <Checkbox
                label="With my unapplied changes"
                checked={!params.has('applied')}
                onChange={(checked) => setParams({ applied: checked ? undefined : 'true' })}
              />
            )}
          </div>
        </form>
      </Card>
      <Card title="Where it goes" actions={way.data && <Verdict way={way.data} />}>
        <Loaded query={way}>{(data) => <Way way={data} />}</Loaded>
      </Card>
    </div>
  );
}

function Verdict({ way }: { way: Schema<'PolicyExplanation'> }) {
  if (way.destinations.length === 0) return <Badge tone="bad">no instance</Badge>;
  return way.admitted ? <Badge tone="ok">admitted</Badge> : <Badge tone="bad">denied</Badge>;
}

/** The server lists a subset once more for each empty one whose share it takes. */
function merged(destinations: Destination[]): Destination[] {
  const bySubset = new Map<string, Destination>();
  for (const one of destinations) {
    const key = `${one.subset} ${one.addresses}`;
    bySubset.set(key, { ...one, share: one.share + (bySubset.get(key)?.share ?? 0) });
  }
  return [...bySubset.values()];
}

function Way({ way }: { way: Schema<'PolicyExplanation'> }) {
  return (
    <div className="stack">
      <ol className="policies-stages" aria-label="Stages">
        {way.steps.map(({ stage, text }, index) => (
          <li key={index}>
            <span className="muted">{stage}</span> <Text>{text}</Text>
          </li>
        ))}
      </ol>
      {way.destinations.length > 0 && (
        <Table
          label="Destinations"
          rows={merged(way.destinations)}
          rowKey={(_, index) => index}
          columns={[
            { header: 'Subset', cell: ({ subset }) => subset || 'all instances' },
            { header: 'Share', align: 'right', cell: ({ share }) => percent(share) },
            { header: 'Instances', align: 'right', cell: ({ instances }) => instances },
            {
              header: 'Addresses',
              cell: ({ addresses, instances }) => (
                <Text mono>{addresses.join(', ') + (instances > addresses.length ? ', …' : '')}</Text>
              ),
            },
          ]}
        />
      )}
    </div>
  );
}
