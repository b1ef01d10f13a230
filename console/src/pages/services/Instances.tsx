// A service's instances: their filters, and one page of them.

import { type Schema, useCan, useLive } from '../../api';
import { count } from '../../lib/format';
import { hrefWith, useCursor, useParam, useParams } from '../../lib/url';
import { Button, Card, Empty, Link, Loaded, Notice, Pager, SearchField, Select, Table, Text, Toolbar } from '../../ui';
import { STATES, StateBadge } from './badges';
import { figureColumns, NONE } from './figures';
import { InstanceActions, Labels, ownLabels, Region, Weight, whyNotUp } from './instance';
import { denial, type Instance, type OpenChange, type ServiceKey, targetOf } from './model';

export const INSTANCE_FILTERS = ['search', 'state', 'zone', 'version'];

const LABELS_IN_ROW = 3;

/** Polls the page that the URL names. While it is not shown, only the service's counts matter. */
export function useInstances({ namespace, name }: ServiceKey, isShown: boolean) {
  const [params] = useParams();
  const filters = Object.fromEntries([...INSTANCE_FILTERS, 'after'].map((key) => [key, params.get(key) || undefined]));
  return useLive('/v1/inventory/services/{service}/instances', {
    path: { service: name },
    query: { namespace, ...(isShown && filters) },
  });
}

interface Props {
  service: ServiceKey;
  query: ReturnType<typeof useInstances>;
  open: OpenChange;
}

export function Instances({ service, query, open }: Props) {
  const denied = denial(useCan(), targetOf(service));
  const [search, setSearch] = useParam('search');
  const { states = {}, zones = [], versions = [] } = query.data ?? {};
  const stateOptions = Object.entries(STATES).map(([value, [label]]) => ({
    value,
    label: `${label} (${count(states[value] ?? 0)})`,
  }));
  const named = (values: string[]) => values.map((value) => ({ value, label: value }));
  return (
    <Card flush>
      <Toolbar>
        <SearchField
          label="Search instances"
          placeholder="Search ID, address or key=value"
          value={search}
          onChange={setSearch}
        />
        <Filter param="state" label="State" options={stateOptions} />
        <Filter param="zone" label="Zone" options={named(zones)} />
        <Filter param="version" label="Version" options={named(versions)} />
        <span className="services-toolbar-end">
          <Button icon="plus" denied={denied} onClick={() => open({ kind: 'add' })}>
            Add persistent instance
          </Button>
        </span>
      </Toolbar>
      <Loaded query={query}>{(page) => <InstanceTable service={service} page={page} open={open} />}</Loaded>
    </Card>
  );
}

interface FilterProps {
  param: string;
  label: string;
  options: { value: string; label: string }[];
}

function Filter({ param, label, options }: FilterProps) {
  const [value, setValue] = useParam(param);
  if (options.length === 0 && !value) return null;
  const any = { value: '', label: `Any ${param}` };
  return <Select label={label} value={value} onChange={setValue} options={[any, ...options]} />;
}

function InstanceTable({ service, page, open }: Omit<Props, 'query'> & { page: Schema<'InventoryInstances'> }) {
  const cursor = useCursor();
  const unfiltered = hrefWith(Object.fromEntries([...INSTANCE_FILTERS, 'after'].map((key) => [key, null])));
  const empty =
    Object.keys(page.states).length > 0 ? (
      <Empty title="No instance matches" icon="search" action={<Button href={unfiltered}>Clear filters</Button>} />
    ) : (
      <Empty
        title="No instance is registered"
        icon="services"
        command={`quorate register ${service.name} 10.0.0.5:8080 --namespace ${service.namespace}`}
      >
        The <Link href={hrefWith({ tab: 'timeline' })}>timeline</Link> shows why the last ones went. To register one,
        use an SDK or this command.
      </Empty>
    );
  const has = (test: (instance: Instance) => boolean) => page.instances.some(test);
  const text = (value: string) => (value ? <Text truncate>{value}</Text> : NONE);
  return (
    <>
      {!page.complete && (
        <Notice tone="warn">
          Instances may be missing: this member has just started, or cannot reach a replica of the service.
        </Notice>
      )}
      <Table<Instance>
        label="Instances"
        rows={page.instances}
        rowKey={({ id }) => id}
        empty={empty}
        columns={[
          { header: 'Instance', cell: identity },
          page.counts.copies > 0 && { header: 'Region', cell: (one) => <Region instance={one} /> },
          { header: 'State', cell: state },
          ...(has((one) => !!one.traffic)
            ? figureColumns<Instance>(page.instances, (one) => one.traffic, true).slice(0, -1)
            : []),
          { header: 'Weight', align: 'right', wide: true, cell: (one) => <Weight instance={one} /> },
          page.zones.length > 0 && { header: 'Zone', wide: true, cell: ({ zone }) => text(zone) },
          page.versions.length > 0 && { header: 'Version', wide: true, cell: ({ version }) => text(version) },
          has((one) => Object.keys(ownLabels(one)).length > 0) && {
            header: 'Metadata',
            wide: true,
            cell: (one) => <Labels labels={ownLabels(one)} max={LABELS_IN_ROW} />,
          },
          {
            header: 'Actions',
            hideHeader: true,
            align: 'right',
            wide: true,
            cell: (one) => (
              <div className="row">
                <InstanceActions service={service} instance={one} open={open} small />
              </div>
            ),
          },
        ]}
      />
      <Pager cursor={cursor} next={page.next} shown={page.instances.length} total={page.matching} />
    </>
  );
}

function identity({ id, address, owner, copy }: Instance) {
  const isNamed = id !== (copy ? `${address}@region:${copy.region}` : address);
  const notes = [isNamed && address, owner === 'persistent' && 'persistent'].filter(Boolean).join(' · ');
  return (
    <div className="services-identity">
      <Link href={hrefWith({ instance: id })}>
        <Text mono>{id}</Text>
      </Link>
      {notes && (
        <div className="muted small">
          <Text>{notes}</Text>
        </div>
      )}
    </div>
  );
}

function state(instance: Instance) {
  const why = whyNotUp(instance);
  return (
    <>
      <StateBadge instance={instance} />
      {why && (
        <div className="muted small services-why">
          <Text>{why}</Text>
        </div>
      )}
    </>
  );
}
