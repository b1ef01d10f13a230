// Texts for callers and for the shares of their calls, as the command line has them.

import type { Schema } from '../api';
import { percent, rate } from './format';

export const UNNAMED = '(unnamed)';

/** For a row without a caller. */
export const namelessLabel = ({ overflow }: Schema<'TrafficRow'>): string => (overflow ? '(other)' : UNNAMED);

/** The share of refused calls, or their rate if the number of all calls is unknown. Undefined without any. */
export function refusals({ shares, refused, refusal_rate }: Schema<'TrafficFigures'>): string | undefined {
  if (shares.refused === undefined) return refused > 0 ? rate(refusal_rate) : undefined;
  return shares.refused > 0 ? percent(shares.refused) : undefined;
}

/** The share of overloaded calls. Undefined without any. */
export const overload = ({ shares }: { shares: Schema<'TrafficShares'> }): string | undefined =>
  shares.overloaded ? percent(shares.overloaded) : undefined;
