// The call graph around one service, or without one the most notable edges of all.

import { lazy, Suspense } from 'react';
import { PartialNote, PeriodPicker, usePeriod } from '../../charts/period';
import { plural } from '../../lib/format';
import { qualifiedName, splitName } from '../../lib/names';
import { href, links, useParam, useParams } from '../../lib/url';
import { Card, Empty, Loaded, Page, SearchField, ServiceLinks, ServiceName, Toolbar } from '../../ui';
import { NamespaceFilter } from '../policies/NamespaceFilter';
import { EdgeTable } from './EdgeTable';
import { MAX_EXPANDED, useGraph, type View } from './edges';
import './graph.css';

const Diagram = lazy(() => import('./Diagram'));

export default function CallGraph() {
  const [service] = useParam('service', '');
  const [namespace] = useParam('namespace', service ? 'default' : '*');
  const center = service && qualifiedName(namespace, service);
  return <Neighbourhood key={center} center={center} namespace={namespace} />;
}

function Neighbourhood({ center, namespace }: Pick<View, 'center' | 'namespace'>) {
  const [params, setParams] = useParams();
  const [search, setSearch] = useParam('search', '');
  const [period, setPeriod] = usePeriod('1m');
  const expanded = (params.get('expand') ?? '').split(',').filter(Boolean).slice(0, MAX_EXPANDED);
  const view = { center, namespace, expanded, search, period };
  const query = useGraph(view);
  const linkTo = (node: string) => {
    const [namespace, service] = splitName(node);
    if (node === center) return links.service(namespace, service);
    return href('/graph', { namespace, service, window: params.get('window') ?? undefined });
  };
  const toggle = (node: string) => {
    const shown = expanded.filter((one) => one !== node && query.data?.omitted[one] !== undefined);
    setParams({ expand: (expanded.includes(node) ? shown : [...shown, node]).join(',') || undefined }, { push: true });
  };
  const empty = search ? (
    <Empty title="No service matches">The search looks at the names of services with calls or subscribers.</Empty>
  ) : (
    <Empty title={`No calls in the last ${period}`}>
      An edge appears when a program subscribes to a service with an SDK. Set QUORATE_CALLER to name that program.
    </Empty>
  );
  return (
    <Page
      title={center ? <ServiceName namespace={namespace} name={splitName(center)[1]} /> : 'Call graph'}
      documentTitle={center ? `Call graph of ${center}` : undefined}
      crumbs={center ? [{ label: 'Call graph', href: '/graph' }] : undefined}
      description={
        center
          ? 'Its callers and the services that it calls. Choose a name to move there, or + to add its neighbours.'
          : 'Who calls whom, failing and busy edges first. Choose a service to see its neighbours.'
      }
      actions={center && <ServiceLinks namespace={namespace} service={splitName(center)[1]} current="graph" />}
    >
      <Toolbar>
        <SearchField label={center ? 'Search neighbours' : 'Search services'} value={search} onChange={setSearch} />
        {!center && <NamespaceFilter />}
        <PeriodPicker value={period} onChange={setPeriod} />
      </Toolbar>
      <Loaded query={query}>
        {(graph) => {
          const omitted = graph.omitted[center] ?? 0;
          if (graph.edges.length === 0) return <Card>{empty}</Card>;
          return (
            <>
              {omitted > 0 && (
                <p className="muted">
                  Failing and busy edges are shown. Search to find any of the {plural(omitted, 'other')}.
                </p>
              )}
              <Card flush>
                <Suspense>
                  <Diagram graph={graph} view={view} linkTo={linkTo} onToggle={toggle} />
                </Suspense>
              </Card>
              <Card flush title="Edges">
                <EdgeTable graph={graph} linkTo={linkTo} />
              </Card>
              <PartialNote reasons={graph.partial} />
              {graph.filtered && <p className="muted small">Only calls to services that you may discover are shown.</p>}
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
