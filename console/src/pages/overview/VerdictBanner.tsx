// The answer to "is anything wrong?", and the main figures.

import { count, plural, rate } from '../../lib/format';
import { Icon, Stat, Stats, Text, type Tone } from '../../ui';
import { QuorumStat } from '../cluster/QuorumStat';
import { useIsOffline } from '../cluster/report';
import { CapacityStat } from '../services/capacity';
import type { Sources } from './sources';
import { verdict } from './verdict';

const STATUS: Record<Tone, string> = {
  bad: 'Problem',
  warn: 'Warning',
  info: 'Incomplete check',
  ok: 'Working',
  neutral: '',
};

export function VerdictBanner({ sources }: { sources: Sources }) {
  const { tone, title, details, unchecked } = verdict(sources, useIsOffline(sources.cluster));
  return (
    <section className={`overview-verdict overview-${tone}`} aria-label="Verdict">
      <Icon name={tone} />
      <div>
        <h2>
          <Text>{title}</Text>
        </h2>
        {/* The title itself can change with each refresh. */}
        <span className="sr-only" role="status">
          {STATUS[tone]}
        </span>
        {details.length > 0 && (
          <p>
            <Text>{details.join(' · ')}</Text>
          </p>
        )}
        {unchecked.map((gap) => (
          <p key={gap} className="small">
            Not checked: <Text>{gap}</Text>
          </p>
        ))}
        {!sources.seesServices && (
          <p className="small">Services, alerts and rollouts were not checked: your roles do not cover any service.</p>
        )}
      </div>
    </section>
  );
}

export function Figures({ sources }: { sources: Sources }) {
  const [totals, top] = [sources.services.data?.totals, sources.traffic.data];
  const alerts = sources.alerts.data?.alerts.filter((alert) => alert.service) ?? [];
  const alerting = new Set(alerts.map((alert) => `${alert.namespace} ${alert.service}`)).size;
  return (
    <Stats>
      <QuorumStat query={sources.cluster} href="/cluster" />
      {sources.seesServices && (
        <>
          <Stat
            label="Healthy services"
            value={totals ? `${count(totals.healthy + totals.remote)} of ${count(totals.services)}` : '–'}
            hint={
              alerting > 0
                ? `${plural(alerting, 'service')} with alerts`
                : sources.services.data?.filtered && 'of those that you may discover'
            }
            href="/services"
          />
          <CapacityStat counts={totals} />
          <Stat label="Calls" value={top ? rate(top.rate) : '–'} hint={top && `to ${plural(top.total, 'service')}`} />
        </>
      )}
    </Stats>
  );
}
