// Everything that is known of one instance, in a dialog.

import { useCan, useLive } from '../../api';
import { overload, refusals, unsuccessful } from '../../lib/calls';
import { duration, plural, rate } from '../../lib/format';
import { hrefWith } from '../../lib/url';
import { Button, Code, Dialog, Empty, Facts, Link, Loaded, Text, Time } from '../../ui';
import { StateBadge } from './badges';
import { InstanceActions, Labels, Region, Weight, whyNotUp } from './instance';
import { denial, type Instance, type OpenChange, type ServiceKey, targetOf } from './model';
import { OverrideTable } from './Overrides';

interface Props {
  service: ServiceKey;
  id: string;
  open: OpenChange;
  onClose: () => void;
}

export function InstanceDetails({ service, id, open, onClose }: Props) {
  const denied = denial(useCan(), targetOf(service));
  const query = useLive(
    '/v1/inventory/services/{service}/instances',
    { path: { service: service.name }, query: { namespace: service.namespace, instance: id } },
    { keepPrevious: false },
  );
  const instance = query.data?.instances[0];
  const footer = instance && (
    <>
      {instance.owner === 'persistent' && !instance.copy && (
        <Button
          icon="trash"
          denied={denied}
          onClick={() => {
            onClose();
            open({ kind: 'remove', instance });
          }}
        >
          Remove
        </Button>
      )}
      <InstanceActions service={service} instance={instance} open={open} />
    </>
  );
  return (
    <Dialog
      title={
        <>
          Instance <Text mono>{id}</Text>
        </>
      }
      wide
      onClose={onClose}
      footer={footer}
    >
      <Loaded query={query}>
        {() =>
          instance ? (
            <>
              <InstanceFacts instance={instance} />
              {instance.overrides.length > 0 && <OverrideTable overrides={instance.overrides} open={open} />}
            </>
          ) : (
            <Empty title="This instance is not registered">
              The <Link href={hrefWith({ tab: 'timeline', instance: null })}>timeline</Link> shows why it went, for ten
              minutes.
            </Empty>
          )
        }
      </Loaded>
    </Dialog>
  );
}

function InstanceFacts({ instance }: { instance: Instance }) {
  const { probe, probe_failure: failure, ejection, traffic } = instance;
  const ttl = duration(instance.ttl_ms);
  const owners = {
    session: `An SDK's session, with a TTL of ${ttl}`,
    heartbeats: `Its own heartbeats, with a TTL of ${ttl}`,
    persistent: 'The servers, as a persistent instance',
  };
  const state = (
    <>
      <StateBadge instance={instance} /> <Text>{whyNotUp(instance)}</Text>
    </>
  );
  const text = (value: string) => (value ? <Text>{value}</Text> : null);
  const region = <Region instance={instance} />;
  const weight = <Weight instance={instance} />;
  const metadata = <Labels labels={instance.metadata} />;
  const probeText =
    probe &&
    `${probe.kind} every ${duration(probe.interval_ms)}, with a timeout of ${duration(probe.timeout_ms)}; ` +
      `down after ${plural(probe.fall, 'failure')}, up after ${plural(probe.rise, 'success', 'successes')}`;
  const output = failure && (
    <>
      <Time ms={failure.at_ms} />
      {failure.consecutive > 0 ? `, ${plural(failure.consecutive, 'failure')} in a row` : '; it has passed since'}
      <Code>{failure.output}</Code>
    </>
  );
  const ejected = ejection && (
    <>
      <Time ms={ejection.since_ms} />, {plural(ejection.times, 'time')} in a row; at least{' '}
      {plural(ejection.callers, 'caller')} saw it fail
    </>
  );
  return (
    <Facts
      items={[
        ['State', state],
        instance.state === 'out_of_service' && ['Own status', instance.status],
        instance.copy && ['Region', region],
        ['Address', text(instance.address)],
        traffic && traffic.calls > 0 && ['Calls', rate(traffic.rate)],
        traffic && !!unsuccessful(traffic) && ['Unsuccessful', unsuccessful(traffic)],
        traffic && !!overload(traffic) && ['Overloaded', overload(traffic)],
        traffic && !!refusals(traffic) && ['Refused', refusals(traffic)],
        ['Weight', weight],
        ['Zone', text(instance.zone)],
        ['Version', text(instance.version)],
        ['Metadata', metadata],
        ['Registered by', instance.copy ? 'A link. To change or remove it, go to its region' : owners[instance.owner]],
        !!probeText && ['Probe', text(probeText)],
        output && ['Last failed probe', output],
        ejected && ['Ejected', ejected],
      ]}
    />
  );
}
