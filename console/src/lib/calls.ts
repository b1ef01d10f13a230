// Texts for callers and for the shares of their calls, as the command line has them.

import type { Schema } from '../api';
import { count, percent, rate } from './format';

export const UNNAMED = '(unnamed)';

/** For a row without a caller. */
export const namelessLabel = ({ overflow }: Schema<'TrafficRow'>): string => (overflow ? '(other)' : UNNAMED);

type Measured = Pick<Schema<'TrafficFigures'>, 'success_ratio'>;

/** The share of calls that did not succeed, by which rollouts and releases are judged too. Undefined without calls. */
export const unsuccessfulRatio = ({ success_ratio }: Measured): number | undefined =>
  success_ratio === undefined ? undefined : 1 - success_ratio;

export function unsuccessful(figures: Measured): string | undefined {
  const ratio = unsuccessfulRatio(figures);
  return ratio === undefined ? undefined : percent(ratio);
}

/** Such as `12 × 404, 3 × 500`, the most frequent first. */
export function statusCounts({ statuses = {} }: Schema<'TrafficRow'>, limit?: number): string {
  const all = Object.entries(statuses).sort(([, a], [, b]) => b - a);
  return all
    .slice(0, limit)
    .map(([status, number]) => `${count(number)} × ${status}`)
    .join(', ');
}

/** The share of refused calls, or their rate if the number of all calls is unknown. Undefined without any. */
export function refusals({ shares, refused, refusal_rate }: Schema<'TrafficFigures'>): string | undefined {
  if (shares.refused === undefined) return refused > 0 ? rate(refusal_rate) : undefined;
  return shares.refused > 0 ? percent(shares.refused) : undefined;
}

/** The share of overloaded calls. Undefined without any. */
export const overload = ({ shares }: { shares: Schema<'TrafficShares'> }): string | undefined =>
  shares.overloaded ? percent(shares.overloaded) : undefined;
