// Service names as one text, as policies and the call graph write them: split at the first slash.

export const qualifiedName = (namespace: string, name: string): string => `${namespace.replaceAll('/', '%2F')}/${name}`;

/** A name without a slash is in `namespace`. */
export function splitName(text: string, namespace = 'default'): [namespace: string, name: string] {
  const slash = text.indexOf('/');
  return slash < 0 ? [namespace, text] : [text.slice(0, slash).replace(/%2F/gi, '/'), text.slice(slash + 1)];
}
