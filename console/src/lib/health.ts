// Reads the server's verdict on calls.

import type { Schema } from '../api';

type Judged = Pick<Schema<'TrafficFigures'>, 'problem'>;

/** Many calls are errors, hardly any succeeds, or far fewer do than before. */
export const isFailing = (figures?: Judged): boolean => !!figures?.problem && figures.problem !== 'refused';

export const isRefused = ({ problem }: Judged): boolean => problem === 'refused';
