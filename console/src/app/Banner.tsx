// Reports a lost connection or quorum, a quota of requests, and a drain of the region, above every page.

import { type ApiError, type Schema, useLive, useMe } from '../api';
import { drainText, useRegion } from '../lib/regions';
import { BASE, hrefWith } from '../lib/url';
import { capitalized, Link, Notice, Text, Time } from '../ui';

/** The addresses must be known before the connection is lost. */
const MEMBERS_POLL_MS = 60_000;

/** Links to the current view at other members. */
function Elsewhere({ members }: { members: Schema<'ClusterMember'>[] }) {
  const consoles = members.flatMap(({ id, name, client_urls }) => {
    const url = client_urls.find((url) => /^https?:\/\//.test(url));
    return url ? [{ id, name, href: url.replace(/\/$/, '') + BASE + hrefWith({}) }] : [];
  });
  if (consoles.length === 0) return null;
  return (
    <div className="row">
      Try another member:
      {consoles.map(({ id, name, href }) => (
        <a key={id} href={href}>
          <Text>{name}</Text>
        </a>
      ))}
    </div>
  );
}

function Drain() {
  const links = useRegion();
  const drain = links && drainText(links);
  if (!drain) return null;
  return (
    <Notice tone="warn" title={<Text>{`Region ${links.region} is ${drain}`}</Text>}>
      That part of its calls goes to other regions, for the services that they have. To end the drain, run{' '}
      <code>quorate link restore</code>.
    </Notice>
  );
}

export function Banner({ error, since }: { error: ApiError | null; since: number }) {
  const { server } = useMe();
  const cluster = useLive('/v1/cluster', undefined, { interval: MEMBERS_POLL_MS });
  const elsewhere = <Elsewhere members={cluster.data?.members.filter(({ name }) => name !== server.name) ?? []} />;
  return (
    <div className="banner" aria-live="polite">
      {error?.status === 429 ? (
        <Notice tone="warn" title="Too many requests">
          <Text>{capitalized(error.message)}</Text>. This page updates when its requests are admitted again.
        </Notice>
      ) : error ? (
        <Notice tone="warn" title="Connection lost">
          <Text>{error.isDisconnected ? `${server.name} does not respond` : error.message}</Text>. This page shows what
          was known{' '}
          <span aria-live="off">
            <Time ms={since} />
          </span>
          , and updates when the connection is back.
          {elsewhere}
        </Notice>
      ) : (
        !server.has_leader && (
          <Notice tone="warn" title="No quorum">
            <Text>{server.name}</Text> has no leader: most members are down, or it is cut off from them. Its data may be
            out of date, and changes fail. <Link href="/cluster">See the members</Link>
            {elsewhere}
          </Notice>
        )
      )}
      {!error && server.has_leader && <Drain />}
    </div>
  );
}
