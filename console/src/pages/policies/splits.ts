// Finds the weighted routes in a document's text, and rewrites only the digits of their weights.

import { isMap, isScalar, isSeq, parseDocument } from 'yaml';

export interface Target {
  subset: string;
  weight: number;
  /** The place of the weight's digits in the text. */
  from: number;
  to: number;
}

export interface Split {
  route: string;
  targets: Target[];
}

export interface Outline {
  splits: Split[];
  /** Whether subsets, routes and a rollout can be appended to the text. */
  acceptsCanary: boolean;
}

function targetOf(text: string, node: unknown): Target | undefined {
  if (!isMap(node)) return;
  const [subset, weight] = [node.get('subset'), node.get('weight', true)];
  if (typeof subset !== 'string' || !isScalar(weight) || !weight.range) return;
  const [, quote = '', digits] = /^(["']?)(\d+)\s*%?["']?$/.exec(text.slice(weight.range[0], weight.range[1])) ?? [];
  const from = weight.range[0] + quote.length;
  return digits ? { subset, weight: Number(digits), from, to: from + digits.length } : undefined;
}

/** Undefined while the text is no YAML mapping. A route whose weights come from an alias is left out. */
export function outlineOf(text: string): Outline | undefined {
  // With the failsafe schema every scalar is a string, as it is for the server.
  const { contents, errors } = parseDocument(text, { schema: 'failsafe' });
  if (errors.length > 0 || !isMap(contents)) return;
  const routes: unknown = contents.get('routes');
  const splits = (isSeq(routes) ? routes.items : [routes]).flatMap((node): Split[] => {
    if (!isMap(node)) return [];
    const [route, to] = [node.get('name'), node.get('to')];
    if (typeof route !== 'string' || !isSeq(to) || to.items.length < 2) return [];
    const targets = to.items.flatMap((item) => targetOf(text, item) ?? []);
    return targets.length === to.items.length ? [{ route, targets }] : [];
  });
  const isTaken = ['subsets', 'routes', 'rollout'].some((key) => contents.has(key as never));
  return { splits, acceptsCanary: !contents.flow && !isTaken };
}

const sum = (numbers: number[]): number => numbers.reduce((total, number) => total + number, 0);

/** From 0 to 1. */
export const shareOf = (split: Split, target: Target): number =>
  target.weight / (sum(split.targets.map(({ weight }) => weight)) || 1);

/** Gives one target a whole percentage. The others share the rest in their ratios, and the weights add up to 100. */
export function withShare(text: string, split: Split, chosen: Target, percent: number): string {
  const others = split.targets.filter((target) => target !== chosen);
  const ratio = (target: Target) => (others.some(({ weight }) => weight > 0) ? target.weight : 1);
  let [rest, ratios] = [100 - percent, sum(others.map(ratio))];
  // From the end, so that an edit does not move the places of the remaining ones.
  for (const target of split.targets.toReversed()) {
    let weight = percent;
    if (target !== chosen) {
      weight = Math.round((rest * ratio(target)) / (ratios || 1));
      rest -= weight;
      ratios -= ratio(target);
    }
    text = text.slice(0, target.from) + weight + text.slice(target.to);
  }
  return text;
}
