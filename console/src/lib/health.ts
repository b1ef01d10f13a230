// What counts as failing.

import type { Schema } from '../api';

/** The error ratio from which a service or an edge is failing. The server uses the same. */
export const FAILING_RATIO = 0.05;

/** Refusals among an unknown number of calls count as many. */
export const isRefused = ({ refused, refusal_ratio }: Schema<'TrafficFigures'>): boolean =>
  refused > 0 && (refusal_ratio ?? 1) >= FAILING_RATIO;
