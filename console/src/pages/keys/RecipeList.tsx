// The frame of the lists that the server finds by searching keys: queues, scheduled jobs and partition groups.

import type { ReactNode } from 'react';
import { type Schema, useLive } from '../../api';
import { href, useCursor, useParam } from '../../lib/url';
import {
  Card,
  type Column,
  Empty,
  type IconName,
  Link,
  Loaded,
  Notice,
  Page,
  Pager,
  ProblemTexts,
  SearchField,
  Table,
  Toolbar,
} from '../../ui';
import { StaleCopy } from './notes';
import { folderOf, Name } from './paths';
import { NoMatch } from './prefixes';

interface Pages {
  '/v1/queues': Schema<'QueuePage'>;
  '/v1/jobs': Schema<'JobPage'>;
  '/v1/partition-groups': Schema<'PartitionGroupPage'>;
}

interface Props<Route extends keyof Pages, Row> {
  /** The page's path in the console, and its icon. */
  id: IconName;
  title: string;
  description: string;
  /** The word for one row, in lower case. */
  noun: string;
  route: Route;
  rows: (page: Pages[Route]) => Row[];
  /** The columns after the name. */
  columns: Column<Row>[];
  /** The title of the empty list, and a command that adds a row. */
  empty: { title: ReactNode; command: string };
}

export function RecipeList<Route extends keyof Pages, Row extends Pick<Schema<'Job'>, 'name' | 'problems'>>(
  props: Props<Route, Row>,
) {
  const { id, title, description, noun, route, rows, columns } = props;
  const [prefix, setPrefix] = useParam('prefix');
  const cursor = useCursor();
  const query = useLive<keyof Pages>(route, { query: { prefix, limit: 50, after: cursor.after } });
  const nameColumn: Column<Row> = {
    header: 'Name',
    cell: ({ name, problems }) => (
      <>
        <Link href={href(`/${id}`, { name })}>
          <Name mono value={name} />
        </Link>
        <ProblemTexts problems={problems} />
      </>
    ),
  };
  const empty = prefix ? (
    <NoMatch prefix={prefix} noun={noun} keys={folderOf(prefix)} />
  ) : (
    <Empty icon={id} {...props.empty}>
      The {noun}s of the SDKs and the command line appear here, if you may read their keys.
    </Empty>
  );
  return (
    <Page title={title} description={description}>
      <Toolbar>
        <SearchField label="Name prefix" value={prefix} onChange={setPrefix} />
      </Toolbar>
      <StaleCopy of={query.data} />
      <Loaded query={query}>
        {(page) => {
          const shown = rows(page as Pages[Route]);
          return (
            <>
              {page.incomplete && (
                <Notice>There are too many keys to search them all. Type a prefix to find more {noun}s.</Notice>
              )}
              <Card flush>
                <Table
                  label={`${noun.charAt(0).toUpperCase()}${noun.slice(1)}s`}
                  rows={shown}
                  rowKey={({ name }) => name}
                  columns={[nameColumn, ...columns]}
                  empty={empty}
                />
                <Pager cursor={cursor} next={page.next} shown={shown.length} />
              </Card>
            </>
          );
        }}
      </Loaded>
    </Page>
  );
}
