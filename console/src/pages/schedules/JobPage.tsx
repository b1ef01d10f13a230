// One scheduled job: its problems, its schedule and its last runs.

import { type Schema, useLive } from '../../api';
import { dateTime, duration } from '../../lib/format';
import { Button, Card, type Column, Empty, Facts, Loaded, Page, ProblemNotices, Table, Text, Time } from '../../ui';
import { StaleCopy } from '../keys/notes';
import { folderHref, Name } from '../keys/paths';
import { NextRun, Outcome, Replicas, When } from './cells';
import { JobActions } from './JobActions';

const RUNS = 50;

const COLUMNS: Column<Schema<'JobRun'>>[] = [
  { header: 'Scheduled', cell: ({ scheduled_at_ms }) => dateTime(scheduled_at_ms) },
  { header: 'Outcome', cell: (run) => <Outcome run={run} /> },
  { header: 'Host', cell: ({ host }) => <Text truncate>{host ?? '–'}</Text> },
  { header: 'Started', wide: true, cell: ({ started_at_ms: ms }) => (ms === null ? '–' : <Time ms={ms} />) },
  { header: 'Duration', align: 'right', wide: true, cell: ({ duration_ms: ms }) => (ms === null ? '–' : duration(ms)) },
  { header: 'Error', cell: ({ error }) => <Text>{error}</Text> },
];

export function JobPage({ name }: { name: string }) {
  // A name sorts before all others that start with it.
  const page = useLive('/v1/jobs', { query: { prefix: name, limit: 1, runs: RUNS } });
  const job = page.data?.jobs.find((found) => found.name === name);
  return (
    <Page
      title={<Name value={name} />}
      crumbs={[{ label: 'Schedules', href: '/schedules' }]}
      actions={
        job && (
          <>
            <Button href={folderHref(job.state_prefix)}>Browse its keys</Button>
            <JobActions job={job} />
          </>
        )
      }
    >
      <StaleCopy of={page.data} />
      <Loaded query={page}>
        {() =>
          job ? (
            <Details job={job} />
          ) : (
            <Card>
              <Empty icon="schedules" title="No such job">
                It has no state, or you may not read its keys.
              </Empty>
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}

function Details({ job }: { job: Schema<'Job'> }) {
  const isScheduled = job.schedule !== null;
  return (
    <>
      <ProblemNotices problems={job.problems} />
      <Card title="Schedule">
        <Facts
          items={[
            ['Schedule', <When key="when" job={job} />],
            isScheduled && ['Replicas', <Replicas key="replicas" job={job} />],
            isScheduled && ['Next run', <NextRun key="next" job={job} />],
          ]}
        />
      </Card>
      <Card flush title="Last runs" description={`At most ${RUNS}, with times in your browser's time zone.`}>
        <Table
          label="Last runs"
          rows={job.runs}
          rowKey={({ scheduled_at_ms }) => scheduled_at_ms}
          columns={COLUMNS}
          empty={<Empty title="None yet" />}
        />
      </Card>
    </>
  );
}
