// The state of the quorum as one figure.

import type { Schema } from '../../api';
import { plural } from '../../lib/format';
import { Stat } from '../../ui';

export function QuorumStat({ cluster, href }: { cluster: Schema<'ClusterReport'> | undefined; href?: string }) {
  if (!cluster) return <Stat label="Quorum" value="–" href={href} />;
  const { quorum, voters, voters_up: up, majority } = cluster;
  const isReduced = up < voters;
  const reduced = up > majority ? 'Reduced' : 'At risk';
  return (
    <Stat
      label="Quorum"
      value={!quorum ? 'Lost' : isReduced ? reduced : 'Healthy'}
      tone={!quorum ? 'bad' : isReduced ? 'warn' : 'ok'}
      hint={`${up} of ${plural(voters, 'voter')} up, ${majority} needed`}
      href={href}
    />
  );
}
