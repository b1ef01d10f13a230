// Polls the region and its links, and words what pages show of them.

import { type Schema, useLive } from '../api';
import { percent } from './format';

/** Each request makes the server query all members. */
const SHELL_POLL_MS = 10_000;

/** For the frame around every page. */
export const useRegion = () => useLive('/v1/links', undefined, { interval: SHELL_POLL_MS }).data;

/** Undefined unless the region is drained, or is about to be. */
export function drainText({ drained_percent: now, drain_target_percent: target }: Schema<'Links'>): string | undefined {
  if (now === 0 && target === 0) return undefined;
  return now === target ? `drained by ${now}%` : `drained by ${now}%, moving to ${target}%`;
}

/** 30% to eu, 5% to ap */
export const remoteText = (remote: readonly Schema<'TrafficRemoteCalls'>[]): string =>
  remote.map(({ share, region }) => `${percent(share)} to ${region}`).join(', ');

/** The sum is rounded, so that all calls are 100% and not just below. */
export const remoteShare = (remote: readonly Schema<'TrafficRemoteCalls'>[]): string =>
  percent(Number(remote.reduce((sum, { share }) => sum + share, 0).toFixed(9)));
