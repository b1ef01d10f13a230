// The API's documents about services, and the rights that changing them needs.

import type { Schema, useCan } from '../../api';

export type Instance = Schema<'InventoryInstance'>;
export type Override = Schema<'Override'>;
export type Target = Schema<'OverrideTarget'>;

export interface ServiceKey {
  namespace: string;
  name: string;
}

/** The change whose dialog is open. The page holds it, so that it outlasts the row that opened it. */
export type Change =
  | { kind: 'out_of_service' | 'weight'; instance?: Instance }
  | { kind: 'clear'; override: Override }
  | { kind: 'add' }
  | { kind: 'remove'; instance: Instance };

export type OpenChange = (change: Change) => void;

export const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(':'));

export const targetOf = ({ namespace, name }: ServiceKey): Target => ({ namespace, service: name });

/** The services that a target covers, in words. */
export function scopeText({ namespace, service }: Target): string {
  if (namespace === '*') return service ? `${service} in all namespaces` : 'all services';
  return service ? `${namespace}/${service}` : `all services in ${namespace}`;
}

/** Why the user may not change the services of a target; false if the user may. */
export function denial(can: ReturnType<typeof useCan>, target: Target): string | false {
  const namespace = target.namespace ?? '*';
  const may = target.service ? can.service('operate', namespace, target.service) : can.namespace('operate', namespace);
  return !may && `Needs the operate right on ${scopeText(target)}`;
}

/** The instances that a target matches within its services, in words. */
export function instancesText({ instance, host, zone }: Target): string {
  const parts = [instance && `instance ${instance}`, host && `host ${host}`, zone && `zone ${zone}`];
  return parts.filter(Boolean).join(', ') || 'all instances';
}

export function effectText({ effect, value }: Override): string {
  if (effect === 'out_of_service') return 'Out of service';
  return effect === 'weight' ? `Weight ${value}` : `Eviction budget ${value}%`;
}
