// The state of the quorum as one figure.

import { plural } from '../../lib/format';
import { Stat } from '../../ui';
import { type ClusterQuery, useIsOffline } from './report';

export function QuorumStat({ query, href }: { query: ClusterQuery; href?: string }) {
  const [cluster, isOffline] = [query.data, useIsOffline(query)];
  if (!cluster) return <Stat label="Quorum" value="–" href={href} />;
  const { quorum, voters, voters_up: up, majority } = cluster;
  const summary = `${up} of ${plural(voters, 'voter')} up, ${majority} needed`;
  if (isOffline) return <Stat label="Quorum" value="Unknown" hint={`last seen: ${summary}`} href={href} />;
  const isReduced = up < voters;
  const reduced = up > majority ? 'Reduced' : 'At risk';
  return (
    <Stat
      label="Quorum"
      value={!quorum ? 'Lost' : isReduced ? reduced : 'Healthy'}
      tone={!quorum ? 'bad' : isReduced ? 'warn' : 'ok'}
      hint={summary}
      href={href}
    />
  );
}
