// Reduces everything that the overview polls to one verdict. Pure.

import { plural } from '../../lib/format';
import type { Tone } from '../../ui';
import { subjectOf } from './problems';
import type { Sources } from './sources';

export interface Verdict {
  tone: Tone;
  title: string;
  /** The problems after the first, and the warnings. */
  details: string[];
  /** What could not be checked, each with the reason. */
  unchecked: string[];
}

type Problem = [tone: 'bad' | 'warn', text: string];

const are = (number: number, noun: string) => `${plural(number, noun)} ${number === 1 ? 'is' : 'are'}`;

/** A query that is no longer polled still has its last data. */
function polled({ seesServices, ...all }: Sources): Pick<typeof all, 'cluster' | 'problems'> & Partial<typeof all> {
  return seesServices ? all : { cluster: all.cluster, problems: all.problems };
}

/** The most serious first. */
function ranked(sources: Sources): Problem[] {
  const { cluster, alerts, problems } = polled(sources);
  const errors = cluster.data?.findings.filter((finding) => finding.severity === 'error') ?? [];
  const lost = errors.filter((finding) => finding.code === 'no_quorum').length;
  const down = errors.filter((finding) => finding.code === 'member_down').length;
  const firing = alerts?.data?.alerts ?? [];
  const silenced = firing.filter((alert) => alert.silence).length;
  const worst = problems.data?.problems[0];
  const named = () => (worst ? `${subjectOf(worst)}: ${worst.text}` : '');
  const counted: [Problem[0], number | undefined, (number: number) => string][] = [
    ['bad', lost, () => 'The cluster has no quorum'],
    ['bad', errors.length - lost - down, (n) => `The cluster has ${plural(n, 'error')}`],
    ['bad', Number(worst?.outage ?? false), named],
    ['bad', down, (n) => `${are(n, 'member')} down`],
    ['bad', firing.length - silenced, (n) => `${are(n, 'alert')} firing`],
    ['warn', Number(worst?.outage === false), named],
    [
      'warn',
      cluster.data?.findings.filter(({ code }) => code === 'link_down').length,
      (n) => `${plural(n, 'link')} from ${n === 1 ? 'another region is' : 'other regions are'} down`,
    ],
    ['warn', silenced, (n) => `${are(n, 'silenced alert')} firing`],
    ['warn', worst && (problems.data?.total ?? 1) - 1, (n) => plural(n, 'more problem')],
  ];
  return counted.flatMap(([tone, number, text]): Problem[] => (number ? [[tone, text(number)]] : []));
}

/** The requests that failed, grouped by their error. */
function failures(sources: Sources): string[] {
  const failed = new Map<string, string[]>();
  for (const [name, { error }] of Object.entries(polled(sources))) {
    if (error) failed.set(error.message, [...(failed.get(error.message) ?? []), name]);
  }
  return [...failed].map(([why, names]) => `${names.join(', ')}: ${why}`);
}

function unchecked(sources: Sources): string[] {
  const gaps = [...failures(sources), ...(sources.problems.data?.unchecked ?? [])];
  const cluster = sources.cluster.data;
  gaps.push(...(cluster?.findings ?? []).filter((one) => one.code === 'not_checked').map((one) => one.problem));
  if (sources.seesServices && cluster && !cluster.quorum) {
    gaps.push('alerts: their rules are not evaluated without a quorum');
  } else if (sources.seesServices && cluster && cluster.standby_lag_ms !== null) {
    gaps.push('alerts: a standby cluster does not evaluate their rules');
  }
  const unheld = polled(sources).slots?.data?.unheld;
  if (unheld) gaps.push(`services: those of ${plural(unheld, 'slot')} may be missing, because their replicas are down`);
  return [...gaps, ...(polled(sources).traffic?.data?.partial ?? []).map((why) => `traffic: ${why}`)];
}

export function verdict(sources: Sources, isOffline: boolean): Verdict {
  const [worst, ...others] = ranked(sources);
  const warnings = sources.cluster.data?.findings.filter((finding) => finding.severity === 'warning').length;
  const details = others.map(([, text]) => text);
  if (warnings) details.push(`${plural(warnings, 'warning')} about the cluster`);
  const gaps = unchecked(sources);
  const result = (tone: Tone, title: string): Verdict => ({ tone, title, details, unchecked: gaps });
  const queries = Object.values(polled(sources));

  if (isOffline || queries.every((query) => query.error)) {
    if (worst) details.unshift(worst[1]);
    if (details.length > 0) details[0] = `Last seen: ${details[0]}`;
    return { ...result('warn', 'The current state is unknown'), unchecked: failures(sources) };
  }
  if (worst) return result(...worst);
  if (queries.some((query) => query.isPending)) return result('neutral', 'Checking…');
  if (gaps.length > 0) return result('info', 'No problem found, but the check is incomplete');
  if (!sources.seesServices) return result('ok', 'The cluster is working');
  if (sources.services.data?.filtered) return result('ok', 'The cluster and your services are working');
  return result('ok', warnings ? 'Everything is working' : 'All is well');
}
