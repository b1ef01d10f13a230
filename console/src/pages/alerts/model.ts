// The API's documents about alerts, and the targets of silences.

import type { Schema } from '../../api';
import { scopeText, type Target } from '../services/model';

export type Alert = Schema<'Alert'>;
export type Silence = Schema<'Silence'>;
export type SilenceTarget = Pick<Silence, 'namespace' | 'service' | 'alert'>;

/** The narrowest target that covers an alert. */
export const targetOfAlert = ({ namespace, service, name }: Alert): SilenceTarget => ({
  namespace: namespace ?? '*',
  service,
  alert: name,
});

export const servicesOf = ({ namespace, service }: SilenceTarget): Target => ({ namespace, service });

export const targetText = (target: SilenceTarget): string =>
  `${target.alert ?? 'All alerts'} of ${scopeText(servicesOf(target))}`;
