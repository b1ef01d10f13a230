// What counts as failing.

import type { Schema } from '../api';

/** The share of errors or refusals from which calls have a problem. The server uses the same. */
export const FAILING_RATIO = 0.05;

type Judged = Pick<Schema<'TrafficFigures'>, 'problem'>;

/** The server's verdict: many calls are errors, hardly any succeeds, or far fewer do than before. */
export const isFailing = (figures?: Judged): boolean => !!figures?.problem && figures.problem !== 'refused';

/** Refusals among an unknown number of calls count as many. */
export const isRefused = ({ refused, refusal_ratio }: Schema<'TrafficFigures'>): boolean =>
  refused > 0 && (refusal_ratio ?? 1) >= FAILING_RATIO;
