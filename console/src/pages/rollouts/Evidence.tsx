// The canary against the baseline in the current step, and how near it is to a rollback.

import { count, duration, percent } from '../../lib/format';
import { Card, Meter, Table } from '../../ui';
import { isActive, type Rollout } from './state';

export function Evidence({ rollout, isRelease }: { rollout: Rollout; isRelease?: boolean }) {
  const { evidence, plan } = rollout;
  const { canary, stable, rollback_score: limit } = evidence;
  const share = (part: number, calls: number) => (calls > 0 ? `${percent(part / calls)} (${count(part)})` : '–');
  const measures = [
    { name: 'Calls', of: (side: typeof canary) => count(side.calls) },
    // Evidence from before cluster version 8 has only the errors.
    canary.success
      ? {
          name: 'Unsuccessful',
          of: ({ success }: typeof canary) => share(success?.unsuccessful ?? 0, success?.calls ?? 0),
        }
      : { name: 'Failed', of: (side: typeof canary) => share(side.failures, side.calls) },
  ];
  const scores = [{ name: 'Failure score', score: evidence.failure_score }];
  // A release always judges latency, and counts slow periods instead of slow calls.
  if (plan.slow_ms !== null && !isRelease) {
    measures.push({ name: `Slower than ${duration(plan.slow_ms)}`, of: (side) => share(side.slow, side.calls) });
  }
  if (plan.slow_ms !== null || isRelease) scores.push({ name: 'Latency score', score: evidence.slow_score });
  if (!isActive(rollout) && canary.calls + stable.calls + evidence.outage_calls === 0) {
    return (
      <Card title="Canary against baseline">
        <p className="muted">No calls were judged in the last step.</p>
      </Card>
    );
  }
  return (
    <Card
      title="Canary against baseline"
      description={isActive(rollout) ? 'The calls of this step' : 'The calls of the last step that was judged'}
    >
      <div className="stack">
        <Table
          label="Canary against baseline"
          rows={measures}
          rowKey={({ name }) => name}
          columns={[
            { header: 'Measure', hideHeader: true, cell: ({ name }) => name },
            { header: 'Canary', align: 'right', cell: ({ of }) => of(canary) },
            { header: 'Baseline', align: 'right', cell: ({ of }) => of(stable) },
          ]}
        />
        <div>
          <div className="spread">
            <span>Calls of the canary</span>
            <span className="num">
              {count(canary.calls)} <span className="muted">of at least {count(plan.min_calls)}</span>
            </span>
          </div>
          <Meter label="Calls of the canary" value={Math.min(canary.calls, plan.min_calls)} max={plan.min_calls} />
        </div>
        {evidence.outage_calls > 0 && (
          <p className="muted small">
            {count(evidence.outage_calls)} calls are left out, because both sides were failing at the time.
          </p>
        )}
        {evidence.bounds.map(({ name, max_rate, calls, bad }) => (
          <div key={name} className="spread">
            <span>Bound on {name}</span>
            <span className="num">
              {share(bad, calls)} <span className="muted">of at most {percent(max_rate)}</span>
            </span>
          </div>
        ))}
        {scores.map(({ name, score }) => (
          <div key={name}>
            <div className="spread">
              <span>{name}</span>
              <span className="num">
                {score.toFixed(2)} <span className="muted">({limit.toFixed(2)} rolls back)</span>
              </span>
            </div>
            <Meter
              label={name}
              value={Math.max(0, Math.min(score, limit))}
              max={limit}
              tone={score >= limit ? 'bad' : 'warn'}
            />
          </div>
        ))}
        <p className="muted small">
          A score grows with the evidence that the canary is {plan.worse} times as bad as{' '}
          {isRelease ? "the other listeners' instances, or as it was before the release" : "the route's other targets"}.
          A step passes only while no score is above 0.
        </p>
      </div>
    </Card>
  );
}
