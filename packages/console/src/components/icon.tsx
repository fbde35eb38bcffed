/**
 * Line icons on a 16 by 16 grid. Each status has its own shape, so that color is never the only cue.
 */
const CIRCLE = 'M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5Z'

const PATHS = {
  good: `${CIRCLE}M5.4 8.2l1.8 1.8l3.4-3.8`,
  warn: 'M8 2L1.5 13.5h13ZM8 6.5v3M8 11.5v.1',
  bad: 'M5.4 1.75h5.2l3.65 3.65v5.2l-3.65 3.65H5.4L1.75 10.6V5.4ZM6 6l4 4M10 6l-4 4',
  neutral: `${CIRCLE}M5.5 8h5`,
  info: `${CIRCLE}M6.75 5.75v4.5L10.25 8Z`,
  back: 'M9.5 3.5L5 8l4.5 4.5',
  bolt: 'M9 1.5L3 9h4.5L7 14.5L13 7H8.5Z',
  clock: `${CIRCLE}M8 4.5V8l2.5 1.5`,
  close: 'M4 4l8 8M12 4l-8 8',
  code: 'M5 4.5L1.5 8L5 11.5M11 4.5L14.5 8L11 11.5M9.2 3L6.8 13',
  contrast: `${CIRCLE}M8 2v12M8 5h5M8 8h6M8 11h5`,
  copy: 'M5.5 5.5h8v8h-8ZM10.5 3.5v-1h-8v8h1',
  down: 'M4 6l4 4l4-4',
  globe: `${CIRCLE}M2 8h12M8 2c-3.3 3.3-3.3 8.7 0 12c3.3-3.3 3.3-8.7 0-12`,
  grid: 'M2 2h5v5H2ZM9 2h5v5H9ZM2 9h5v5H2ZM9 9h5v5H9Z',
  keyboard: 'M1.5 4h13v8.5h-13ZM4.5 7h.1M8 7h.1M11.5 7h.1M5.5 10h5',
  layers: 'M8 2L1.75 5.25L8 8.5l6.25-3.25ZM1.75 8.25L8 11.5l6.25-3.25M1.75 11L8 14.25L14.25 11',
  lock: 'M3.5 7h9v6.5h-9ZM5.5 7V5a2.5 2.5 0 0 1 5 0v2',
  logs: 'M2 3.5h1M5.5 3.5H14M2 8h1M5.5 8H14M2 12.5h1M5.5 12.5H11',
  mail: 'M1.75 3.25h12.5v9.5H1.75ZM2 4l6 4.75L14 4',
  map: 'M1.5 6h4v4h-4ZM10.5 1.75h4v4h-4ZM10.5 10.25h4v4h-4ZM5.5 8H8M10.5 3.75H8v8.5h2.5',
  minus: 'M3.5 8h9',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  play: 'M5 3v10l8-5Z',
  plus: 'M3.5 8h9M8 3.5v9',
  pulse: 'M1.5 8h3l2-5l3 10l2-5h3',
  question: `${CIRCLE}M6.2 6.4a1.8 1.8 0 1 1 2.7 1.5c-.6.4-.9.6-.9 1.2M8 11.2v.1`,
  queue: 'M2 4v8M5 4v8M8 4v8M11 5.5L14 8l-3 2.5Z',
  workflow: 'M2 5h11M10.5 2.5L13 5l-2.5 2.5M14 11H3M5.5 8.5L3 11l2.5 2.5',
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 0 0 0-9ZM10.5 10.5L14 14',
  server: 'M2 2.5h12V7H2ZM2 9h12v4.5H2ZM4.5 4.75h.1M4.5 11.25h.1',
  shield:
    'M8 1.75L2.75 3.75V8c0 3 2.25 5.25 5.25 6.25c3-1 5.25-3.25 5.25-6.25V3.75ZM6 8l1.5 1.5L10.2 6.5',
  target: `${CIRCLE}M8 5a3 3 0 1 0 0 6a3 3 0 0 0 0-6ZM8 8h.1`,
  traces: 'M2 3.5h8M4.5 8h7M8 12.5h6',
  undo: 'M5.5 2.5l-3 3l3 3M2.5 5.5h7a4 4 0 0 1 0 8H6',
  user: 'M8 2.25a2.75 2.75 0 1 0 0 5.5a2.75 2.75 0 0 0 0-5.5ZM2.75 14c.5-5 10-5 10.5 0',
}

/** The name of an icon. */
export type IconName = keyof typeof PATHS

/** Screen readers skip the icon unless it has a label. */
export function Icon({ name, label }: { name: IconName; label?: string }) {
  return (
    <svg
      class="icon"
      viewBox="0 0 16 16"
      role="img"
      aria-label={label}
      aria-hidden={label === undefined}
    >
      <path d={PATHS[name]} />
    </svg>
  )
}

/** A button that shows only an icon. Its label is the tooltip. */
export function IconButton(props: { icon: IconName; label: string; onClick: () => void }) {
  const { icon, label, onClick } = props
  return (
    <button type="button" class="icon-button" title={label} aria-label={label} onClick={onClick}>
      <Icon name={icon} />
    </button>
  )
}
