// Numbers and times as text. The console is in English, and so are its numbers.

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
const precise = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });
const rough = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 });

const digits = (value: number) =>
  (Math.abs(value) < 1 ? rough : Math.abs(value) < 1000 ? precise : whole).format(value);

/** 1,234 */
export const count = (value: number): string => whole.format(value);

/** 12.3K */
export const compact = (value: number): string => (Math.abs(value) < 1 ? rough : short).format(value);

/** 12.3/s */
export const rate = (perSecond: number): string => `${compact(perSecond)}/s`;

/** 12.3% for 0.123. Only 0 and 1 become 0% and 100%. */
export function percent(fraction: number): string {
  if (!Number.isFinite(fraction)) return '–';
  if (fraction > 0 && fraction < 0.0001) return '<0.01%';
  if (fraction > 0.999 && fraction < 1) return '>99.9%';
  return `${digits(fraction * 100)}%`;
}

/** 0.42 ms, 1.5 s, 3 min 20 s, 2 d 4 h */
export function duration(ms: number): string {
  if (ms < 999.5) return `${digits(ms)} ms`;
  if (ms < 59_950) return `${digits(ms / 1000)} s`;
  const two = (total: number, size: number, large: string, small: string) =>
    `${count(Math.floor(total / size))} ${large}${total % size ? ` ${total % size} ${small}` : ''}`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 3600) return two(seconds, 60, 'min', 's');
  if (seconds < 86_400) return two(Math.floor(seconds / 60), 60, 'h', 'min');
  return two(Math.floor(seconds / 3600), 24, 'd', 'h');
}

/** 1.5 MiB */
export function bytes(size: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(size, 1)) / 10), units.length - 1);
  return `${digits(size / 1024 ** power)} ${units[power]}`;
}

/** 2026-01-31 14:05:09, in the browser's time zone. */
export function dateTime(ms: number): string {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime()) ? '–' : local.toISOString().slice(0, 19).replace('T', ' ');
}

/** 5 min ago, in 20 s */
export function relative(ms: number, now: number): string {
  const seconds = Math.round(Math.abs(now - ms) / 1000);
  if (seconds < 2) return 'just now';
  const [size, unit] =
    seconds < 60 ? [1, 's'] : seconds < 3600 ? [60, 'min'] : seconds < 172_800 ? [3600, 'h'] : [86_400, 'd'];
  const span = `${count(Math.floor(seconds / size))} ${unit}`;
  return ms < now ? `${span} ago` : `in ${span}`;
}

/** 1 instance, 3 instances */
export function plural(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : many}`;
}
