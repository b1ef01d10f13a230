// The overview: is anything wrong?

import { Page } from '../../ui';
import { Findings } from '../cluster/Findings';
import { Alerts, BusiestServices, Problems, Rollouts } from './cards';
import { NoRights, NoServices } from './NextSteps';
import { type Sources, useSources } from './sources';
import { Figures, VerdictBanner } from './VerdictBanner';
import './overview.css';

export default function Overview() {
  const sources = useSources();
  // Errors of the cluster explain those of services, so they come first. Mere warnings come last.
  const hasErrors = sources.cluster.data?.findings.some((finding) => finding.severity === 'error');
  const findings = <Findings query={sources.cluster} />;
  return (
    <Page title="Overview">
      <VerdictBanner sources={sources} />
      <Figures sources={sources} />
      {hasErrors && findings}
      <Problems query={sources.problems} />
      {sources.seesServices ? <Services sources={sources} /> : <NoRights />}
      {!hasErrors && findings}
    </Page>
  );
}

function Services({ sources: { alerts, services, rollouts, traffic, slots } }: { sources: Sources }) {
  const mayHaveSome = slots.data?.unheld || alerts.data?.alerts.length || rollouts.data?.total || traffic.data?.total;
  if (services.data?.totals.services === 0 && !mayHaveSome) return <NoServices filtered={services.data.filtered} />;
  return (
    <div className="overview-cards">
      <Alerts query={alerts} />
      <Rollouts query={rollouts} />
      <BusiestServices query={traffic} />
    </div>
  );
}
