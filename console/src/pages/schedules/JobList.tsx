// The scheduled jobs, with their last and next runs.

import type { Schema } from '../../api';
import { type Column, Text, Time } from '../../ui';
import { RecipeList } from '../keys/RecipeList';
import { NextRun, Outcome, Replicas, When } from './cells';

const COLUMNS: Column<Schema<'Job'>>[] = [
  { header: 'Schedule', wide: true, cell: (job) => <When job={job} /> },
  { header: 'Replicas', align: 'right', cell: (job) => <Replicas job={job} /> },
  { header: 'Next run', wide: true, cell: (job) => <NextRun job={job} /> },
  { header: 'Last run', wide: true, cell: ({ runs: [last] }) => (last ? <Time ms={last.scheduled_at_ms} /> : '–') },
  { header: 'Outcome', cell: ({ runs: [last] }) => (last ? <Outcome run={last} /> : '–') },
  { header: 'Host', wide: true, cell: ({ runs: [last] }) => <Text truncate>{last?.host ?? '–'}</Text> },
];

export function JobList() {
  return (
    <RecipeList
      id="schedules"
      title="Schedules"
      description="Each scheduled time of a job runs on one of its replicas."
      noun="job"
      route="/v1/jobs"
      rows={(page) => page.jobs}
      columns={COLUMNS}
      empty={{ title: 'No scheduled jobs', command: 'quorate schedule run backup 1h -- ./backup.sh' }}
    />
  );
}
