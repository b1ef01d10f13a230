// Line icons on a grid of 16 by 16.

const circle = (x: number, y: number, r: number) =>
  `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;
const RING = circle(8, 8, 6.25);

const PATHS = {
  overview: 'M1.5 8.5h3l2-5.5 3 10 2-4.5h3',
  services: 'M8 1.5l5.75 3.25v6.5L8 14.5l-5.75-3.25v-6.5zM2.5 5L8 8l5.5-3M8 8v6.25',
  graph: `${circle(3.5, 8, 2)}${circle(12.5, 3.5, 2)}${circle(12.5, 12.5, 2)}M5.4 7.1l5.2-2.7M5.4 8.9l5.2 2.7`,
  policies: `M2 4.5h6.5M12 4.5h2M2 11.5h2M7.5 11.5H14${circle(10.25, 4.5, 1.75)}${circle(5.75, 11.5, 1.75)}`,
  rollouts: 'M1.5 13.5h4v-4h4v-4h4.5v-3',
  alerts: 'M2.5 11.75h11L12 9.5V6a4 4 0 0 0-8 0v3.5zM6.5 14h3',
  configuration:
    'M5.5 2.25C2.5 2.25 5.25 8 2 8c3.25 0 .5 5.75 3.5 5.75M10.5 2.25c3 0 .25 5.75 3.5 5.75-3.25 0-.5 5.75-3.5 5.75',
  keys: `${circle(5, 11, 3)}M7.2 8.8L13.5 2.5M11.5 4.5l2 2`,
  locks: 'M3 7.25h10V14H3zM5.25 7V4.75a2.75 2.75 0 0 1 5.5 0V7M8 10v1.5',
  queues: 'M2 4v8M5 4v8M8 4v8M10.5 8h4M12.5 5.75L14.75 8l-2.25 2.25',
  schedules: 'M2 3.25h12V14H2zM2 6.75h12M5 1.75v2.5M11 1.75v2.5M5.75 10.25l1.5 1.5 3-3',
  partitions: `${RING}M8 1.75V8l5.4 3.1M8 8l-5.4 3.1`,
  cluster: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.75 4.75h.01M4.75 11.25h.01',
  access: `${circle(8, 5, 2.75)}M2.75 14a5.25 4.25 0 0 1 10.5 0`,
  quotas: 'M3 13a6.25 6.25 0 1 1 10 0M8 9.5l2.75-3.25',
  audit: 'M3 1.75h10v12.5H3zM5.75 5h4.5M5.75 8h4.5M5.75 11h2',
  ok: `${RING}M5.4 8.2l1.8 1.8 3.4-3.8`,
  warn: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.5h.01',
  bad: `${RING}M5.9 5.9l4.2 4.2M10.1 5.9l-4.2 4.2`,
  info: `${RING}M8 7.5V11M8 5.1h.01`,
  neutral: `${RING}M5.75 8h4.5`,
  plus: 'M8 3v10M3 8h10',
  minus: 'M3 8h10',
  check: 'M3 8.5l3.25 3.25L13 4.5',
  close: 'M4 4l8 8M12 4l-8 8',
  search: `${circle(7, 7, 4.5)}M10.5 10.5L14 14`,
  copy: 'M5.5 5.5H14V14H5.5zM10.5 3V2H2v8.5h1',
  edit: 'M2.5 13.5l.75-3.25L11 2.5 13.5 5l-7.75 7.75zM9.5 4L12 6.5',
  trash: 'M2.5 4.25h11M6 4V2h4v2M3.75 4.5l.6 9.5h7.3l.6-9.5',
  download: 'M8 2v8.5M4.5 7.25L8 10.75l3.5-3.5M2.5 13.75h11',
  history: `${RING}M8 4.5V8l2.5 1.5`,
  undo: 'M5.5 3l-3 3 3 3M2.75 6H10a3.5 3.5 0 0 1 0 7H7',
  play: 'M4.5 2.75L13 8l-8.5 5.25z',
  pause: 'M5.5 3v10M10.5 3v10',
  folder: 'M1.75 3h4.5l1.5 2h6.5v8H1.75z',
  file: 'M3.5 1.75H9l3.5 3.5v9h-9zM9 2v3.5h3.25',
  left: 'M10 3.5L5.5 8l4.5 4.5',
  right: 'M6 3.5L10.5 8 6 12.5',
  up: 'M3.5 10L8 5.5l4.5 4.5',
  down: 'M3.5 6L8 10.5 12.5 6',
  menu: 'M2 4h12M2 8h12M2 12h12',
  sun: `${circle(8, 8, 2.75)}M8 1.25v1.25M8 13.5v1.25M1.25 8H2.5M13.5 8h1.25M3.2 3.2l.9.9M11.9 11.9l.9.9M3.2 12.8l.9-.9M11.9 4.1l.9-.9`,
  moon: 'M13.75 9.5A6 6 0 1 1 6.5 2.25a4.9 4.9 0 0 0 7.25 7.25z',
  logout: 'M6.5 2.25h-4v11.5h4M10.75 5l3 3-3 3M6.25 8h7.25',
};

export type IconName = keyof typeof PATHS;

/** Decoration: the text beside it carries the meaning. */
export function Icon({ name }: { name: IconName }) {
  return (
    <svg className="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
