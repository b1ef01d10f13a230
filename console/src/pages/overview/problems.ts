// The names and the pages of the things that have problems.

import type { Schema } from '../../api';
import { href, links } from '../../lib/url';

type Problem = Schema<'ListedProblem'>;

const JOBS = {
  queue: ['Queue', '/queues'],
  schedule: ['Schedule', '/schedules'],
  partitions: ['Partition group', '/partitions'],
} as const;

export const subjectOf = ({ kind, namespace, name }: Problem): string =>
  kind === 'service' ? `${namespace}/${name}` : `${JOBS[kind][0]} ${name}`;

export const pageOf = ({ kind, namespace, name, instance }: Problem): string =>
  kind === 'service' ? links.service(namespace ?? '', name, { instance }) : href(JOBS[kind][1], { name });
