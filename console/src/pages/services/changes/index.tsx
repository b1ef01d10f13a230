// The dialog of each change.

import { api, call } from '../../../api';
import { Text } from '../../../ui';
import { type Change, effectText, instancesText, type ServiceKey, scopeText, type Target } from '../model';
import { AddInstance } from './AddInstance';
import { ConfirmChange } from './ConfirmChange';
import { SetOverride } from './SetOverride';

interface Props {
  change: Change;
  /** Its name is empty on the list of services. */
  service: ServiceKey;
  /** The sets of services that the user may apply an override to, the narrowest first. */
  scopes: Target[];
  onClose: () => void;
}

export function ChangeDialogs({ change, service, scopes, onClose }: Props) {
  if (change.kind === 'add') return <AddInstance service={service} onClose={onClose} />;
  if (change.kind === 'remove') {
    const path = { service: service.name, instance: change.instance.id };
    return (
      <ConfirmChange
        title="Remove persistent instance"
        confirm="Remove"
        danger
        done={`Removed ${path.instance}`}
        input={path}
        send={(path, options) =>
          call(
            api.DELETE('/v1/services/{service}/persistent/{instance}', {
              params: { path, query: { namespace: service.namespace, ...options } },
            }),
          )
        }
        onClose={onClose}
      >
        <p>
          Deletes the definition of <Text mono>{path.instance}</Text> and ends its probe.
        </p>
      </ConfirmChange>
    );
  }
  if (change.kind === 'clear') {
    const { target, effect } = change.override;
    const isOut = effect === 'out_of_service';
    return (
      <ConfirmChange
        title={isOut ? 'Put back in service' : 'Clear override'}
        confirm={isOut ? 'Put back' : 'Clear'}
        done={`${isOut ? 'Put back' : 'Cleared the override of'} ${instancesText(target)}`}
        input={{ target, effect }}
        send={(body, query) => call(api.POST('/v1/overrides/clear', { params: { query }, body }))}
        onClose={onClose}
      >
        <p>
          Clears “{effectText(change.override)}” for <Text>{`${instancesText(target)} of ${scopeText(target)}`}</Text>.
        </p>
      </ConfirmChange>
    );
  }
  return <SetOverride effect={change.kind} instance={change.instance} scopes={scopes} onClose={onClose} />;
}
