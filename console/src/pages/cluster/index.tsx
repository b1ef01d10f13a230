// The cluster: its members, the findings of doctor, the links to other regions, the registry's slots, and the edge nodes.

import type { Schema } from '../../api';
import { count, duration } from '../../lib/format';
import { Loaded, Notice, Page, Stat, Stats, Text } from '../../ui';
import { StaleContext } from '../../ui/Page';
import { EdgeNodes } from './EdgeNodes';
import { Findings } from './Findings';
import { labelOf, Members } from './members';
import { QuorumStat } from './QuorumStat';
import { Regions } from './Regions';
import { type ClusterQuery, useCluster, useIsOffline } from './report';
import { Slots } from './Slots';

type Report = Schema<'ClusterReport'>;

export default function Cluster() {
  const query = useCluster();
  return (
    <StaleContext value={useIsOffline(query)}>
      <Page title="Cluster" description={query.data && <Viewpoint cluster={query.data} />}>
        <Loaded query={query}>
          {(cluster) => (
            <>
              {cluster.standby_lag_ms !== null && (
                <Notice
                  tone="info"
                  title={`This cluster is a standby, ${duration(cluster.standby_lag_ms)} behind its source`}
                >
                  It rejects writes of keys until you run <code>quorate standby promote</code>.
                </Notice>
              )}
              <Figures query={query} cluster={cluster} />
              <Members cluster={cluster} />
            </>
          )}
        </Loaded>
        {query.data && <Findings query={query} />}
        <Regions />
        <Slots />
        <EdgeNodes />
      </Page>
    </StaleContext>
  );
}

function Viewpoint({ cluster }: { cluster: Report }) {
  const own = cluster.members.find((member) => member.id === cluster.seen_from);
  return (
    <>
      Cluster <span className="mono">{cluster.id}</span>, as member{' '}
      <Text>{own ? labelOf(own) : cluster.seen_from}</Text> sees it.
    </>
  );
}

function Figures({ query, cluster }: { query: ClusterQuery; cluster: Report }) {
  const leader = cluster.members.find((member) => member.id === cluster.leader);
  const versions = [...new Set(cluster.members.filter((one) => one.up).map((one) => one.version ?? 'unknown'))];
  const revision = Math.max(...cluster.members.map((member) => member.revision ?? 0));
  return (
    <Stats>
      <QuorumStat query={query} />
      <Stat
        label="Leader"
        value={leader ? <Text truncate>{labelOf(leader)}</Text> : 'None'}
        hint={leader?.term ? `term ${count(leader.term)}` : undefined}
      />
      <Stat label="Revision" value={count(revision)} hint="of the keys" />
      <Stat
        label="Version"
        value={versions.length > 1 ? 'Mixed' : <Text>{versions[0] ?? '–'}</Text>}
        tone={versions.length > 1 ? 'warn' : undefined}
        hint={`cluster version ${cluster.cluster_version}`}
      />
    </Stats>
  );
}
