// Reports a lost connection or quorum above every page.

import { type ApiError, useMe } from '../api';
import { Link, Notice, Text, Time } from '../ui';

export function Banner({ error, since }: { error: ApiError | null; since: number }) {
  const { server } = useMe();
  return (
    <div className="banner" aria-live="polite">
      {error ? (
        <Notice tone="warn" title="Connection lost">
          <Text>{error.isDisconnected ? `${server.name} does not respond` : error.message}</Text>. This page shows what
          was known{' '}
          <span aria-live="off">
            <Time ms={since} />
          </span>
          , and updates when the connection is back.
        </Notice>
      ) : (
        !server.has_leader && (
          <Notice tone="warn" title="No quorum">
            <Text>{server.name}</Text> has no leader. Its data may be out of date, and changes fail until a majority of
            the members is back. <Link href="/cluster">See the members</Link>
          </Notice>
        )
      )}
    </div>
  );
}
