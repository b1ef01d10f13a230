// The overrides in force, each with a button that clears it.

import { useCan, useLive } from '../../api';
import { links, useCursor } from '../../lib/url';
import { Button, Empty, Link, Loaded, Pager, printable, Table, Text, Time } from '../../ui';
import { NONE } from './figures';
import { denial, effectText, instancesText, type OpenChange, type Override, scopeText } from './model';

export function Overrides({ namespace, service, open }: { namespace: string; service?: string; open: OpenChange }) {
  const cursor = useCursor();
  const query = useLive('/v1/overrides', { query: { namespace, service, after: cursor.after } });
  return (
    <Loaded query={query}>
      {({ overrides, next, matching }) => (
        <>
          <OverrideTable overrides={overrides} open={open} />
          <Pager cursor={cursor} next={next} shown={overrides.length} total={matching} />
        </>
      )}
    </Loaded>
  );
}

export function OverrideTable({ overrides, open }: { overrides: Override[]; open: OpenChange }) {
  const can = useCan();
  const clear = (override: Override) => {
    const verb = override.effect === 'out_of_service' ? 'Put back' : 'Clear';
    return (
      <Button
        small
        label={printable(`${verb} ${instancesText(override.target)}`)}
        denied={denial(can, override.target)}
        onClick={() => open({ kind: 'clear', override })}
      >
        {verb}
      </Button>
    );
  };
  return (
    <Table<Override>
      label="Overrides"
      rows={overrides}
      rowKey={({ target, effect }) => JSON.stringify([target, effect])}
      empty={
        <Empty title="No overrides are in force" icon="ok">
          Taking an instance, a host or a zone out of service, or setting its weight, adds one.
        </Empty>
      }
      columns={[
        { header: 'Effect', cell: (override) => <span className="nowrap">{effectText(override)}</span> },
        { header: 'Applies to', cell: appliesTo },
        { header: 'Reason', wide: true, cell: ({ why }) => (why ? <Text>{why}</Text> : NONE) },
        { header: 'Set', wide: true, cell: author },
        { header: 'Actions', hideHeader: true, align: 'right', cell: clear },
      ]}
    />
  );
}

function appliesTo({ target }: Override) {
  const { namespace, service } = target;
  const scope = <Text>{scopeText(target)}</Text>;
  return (
    <>
      <Text>{instancesText(target)}</Text>
      <div className="muted small">
        of{' '}
        {namespace && namespace !== '*' && service ? (
          <Link href={links.service(namespace, service)}>{scope}</Link>
        ) : (
          scope
        )}
      </div>
    </>
  );
}

function author({ at_ms, user, by }: Override) {
  return (
    <>
      <Time ms={at_ms} />
      {(user || by) && (
        <div className="muted small nowrap">
          by <Text truncate>{user ?? by}</Text>
        </div>
      )}
    </>
  );
}
