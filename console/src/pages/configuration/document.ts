// Reads and publishes one document. The console never requests the route `content`, which reveals secrets.

import { api, call, type Schema, useCan, useLiveQuery } from '../../api';
import { qualifiedName } from '../../lib/names';
import { orNull } from '../policies/policy';

export type Document = Schema<'ConfigDocument'>;
export type Version = Schema<'ConfigVersion'>;
export type Scope = Pick<Document, 'namespace' | 'name'>;

/** A version as its author wrote it. Version 0 stands for none. */
export interface Source extends Pick<Version, 'version' | 'format' | 'inherits' | 'secrets'> {
  content: string;
  schema: string;
}

export const FORMATS = ['yaml', 'json', 'toml', 'properties', 'env', 'text'];

export const nameOf = ({ namespace, name }: Scope): string => qualifiedName(namespace, name);

export function paramsOf<Query extends object>({ namespace, name }: Scope, query?: Query) {
  return { path: { document: name }, query: { namespace, ...query } };
}

/** The version that the next draft builds on. */
export const newestOf = (document: Document | undefined) => document?.draft ?? document?.releasing ?? document?.current;

/** The version that has become current, or is being released, since the draft was written. */
export function overtakerOf(document: Document | undefined): Version | undefined {
  const newest = document?.releasing ?? document?.current;
  return document?.draft && newest && newest.version !== document.draft.base ? newest : undefined;
}

/** Null if the document does not exist. */
export function useStatus(scope: Scope) {
  return useLiveQuery(['config status', scope], (signal) =>
    orNull(call(api.GET('/v1/configs/{document}/status', { params: paramsOf(scope), signal }))),
  );
}

export async function readSource(scope: Scope, version: number, signal: AbortSignal): Promise<Source> {
  if (version === 0) {
    const suffix = scope.name.toLowerCase().replace(/\.yml$/, '.yaml');
    const format = FORMATS.find((one) => suffix.endsWith(`.${one}`)) ?? 'text';
    return { version, format, inherits: [], secrets: [], content: '', schema: '' };
  }
  const source = await call(api.GET('/v1/configs/{document}', { params: paramsOf(scope, { version }), signal }));
  return { ...source.version, content: source.content, schema: source.schema };
}

/** A deleted document's last current version, as the base of one that restores it. */
export async function readDeleted(scope: Scope, signal: AbortSignal): Promise<Source> {
  const { versions } = await call(api.GET('/v1/configs/{document}/versions', { params: paramsOf(scope), signal }));
  const last = versions.find(({ state }) => state === 'replaced');
  return { ...(await readSource(scope, last?.version ?? 0, signal)), version: 0 };
}

export function publish(
  scope: Scope,
  body: Schema<'ConfigPublication'>,
  options: { draft: boolean; dry_run?: boolean; by?: string; why?: string },
  signal?: AbortSignal,
) {
  return call(api.PUT('/v1/configs/{document}', { params: paramsOf(scope, options), body, signal }));
}

/** Why the user may not do what needs this right, or false. */
export function useDenied(scope: Scope, right: 'write_config' | 'secrets' = 'write_config'): string | false {
  return !useCan().service(right, scope.namespace, scope.name) && `Needs the ${right} right on ${nameOf(scope)}`;
}
