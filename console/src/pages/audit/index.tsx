// The audit log: who changed what, and when.

import { type Schema, useCan, useLive } from '../../api';
import { count, dateTime } from '../../lib/format';
import { href, useCursor, useParam } from '../../lib/url';
import {
  Button,
  Card,
  Empty,
  Link,
  Loaded,
  Notice,
  Page,
  Pager,
  SearchField,
  Table,
  Text,
  Time,
  Toolbar,
} from '../../ui';
import './audit.css';

type Entry = Schema<'AuditEntry'>;

export default function Audit() {
  const { root } = useCan();
  return (
    <Page title="Audit log" description="Who changed what, through any member of the cluster.">
      {root ? (
        <Log />
      ) : (
        <Card>
          <Empty title="The audit log needs the role root">Log in as a user with that role to read it.</Empty>
        </Card>
      )}
    </Page>
  );
}

function Log() {
  const [search, setSearch] = useParam('search');
  const [user, setUser] = useParam('user');
  const cursor = useCursor('after');
  const query = useLive('/v1/audit', { query: { search, user, after: cursor.after } });
  const empty =
    search || user || cursor.after ? (
      <Empty title="No record matches" action={<Button href="/audit">Show all records</Button>}>
        The search needs every word to occur in a record's action, user, author or reason.
      </Empty>
    ) : (
      <Empty title="Nothing has been changed yet">
        Changes made in this console appear here, as do those of overrides, policies, rollouts, users and roles.
      </Empty>
    );
  return (
    <>
      <Toolbar>
        <SearchField
          label="Search the audit log"
          value={search}
          onChange={setSearch}
          placeholder="Action, user or reason"
        />
        {user && (
          <Button icon="close" onClick={() => setUser('')}>
            <span className="sr-only">Remove the filter</span> User: <Text truncate>{user}</Text>
          </Button>
        )}
      </Toolbar>
      <Loaded query={query}>
        {({ records, next, total, capacity, stale }) => (
          <>
            {stale && (
              <Notice tone="warn" title="The newest changes may be missing">
                This server cannot reach a leader, and shows its own copy of the log.
              </Notice>
            )}
            <Card flush>
              <Table
                label="Audit log"
                rows={records}
                rowKey={(record) => String(record.id)}
                empty={empty}
                columns={[
                  {
                    header: 'Local time',
                    cell: (record) => <span className="audit-time">{dateTime(record.at_ms)}</span>,
                  },
                  { header: 'User', cell: (record) => <Who record={record} /> },
                  { header: 'Change', cell: (record) => <Change record={record} /> },
                  { header: 'Age', cell: (record) => <Time ms={record.at_ms} />, align: 'right', wide: true },
                ]}
              />
              <Pager cursor={cursor} next={next} shown={records.length} total={total} />
            </Card>
            <p className="small muted">
              The log keeps {count(capacity)} recent changes. Each member also writes those that it takes to its process
              log. Keys that programs write are not recorded.
            </p>
          </>
        )}
      </Loaded>
    </>
  );
}

function Who({ record: { user, by } }: { record: Entry }) {
  return (
    <>
      {user ? (
        <Link href={href('/audit', { user })} className="audit-user">
          <Text>{user}</Text>
        </Link>
      ) : (
        <span className="muted nowrap">no login</span>
      )}
      {by && by !== user && (
        <div className="small muted">
          <Text>{by}</Text> (unverified)
        </div>
      )}
    </>
  );
}

function Change({ record: { action, why } }: { record: Entry }) {
  return (
    <>
      <Text>{action}</Text>
      {why && (
        <div className="small muted">
          Reason: <Text>{why}</Text>
        </div>
      )}
    </>
  );
}
