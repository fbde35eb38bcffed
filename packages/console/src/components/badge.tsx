/**
 * Status badges. A status is always shown by shape and word as well as by color.
 */
import type { ComponentChildren } from 'preact'
import { Icon, type IconName } from './icon.tsx'

/** The meaning of a color. Each tone has a CSS class and an icon of the same name. */
export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'neutral'

const STATUSES_BY_TONE = {
  good: [
    'healthy',
    'ok',
    'up',
    'completed',
    'done',
    'held',
    'closed',
    'live',
    'ready',
    'consistent',
    'repaired',
  ],
  warn: [
    'degraded',
    'compensating',
    'compensated',
    'vacant',
    'overdue',
    'half-open',
    'warning',
    'behind',
    'suspected',
    'reverted',
    'interrupted',
    'incomplete',
    'retrying',
    'undeclared',
  ],
  bad: [
    'failing',
    'error',
    'down',
    'failed',
    'parked',
    'abandoned',
    'unmatched',
    'open',
    'burning',
    'exhausted',
    'unreachable',
    'mismatch',
    'drifted',
    'stopped',
    'confirmed',
    'ineffective',
  ],
  info: ['running', 'connecting', 'building', 'clearing', 'reverting'],
} satisfies Partial<Record<Tone, readonly string[]>>

/** The tone of any status in the API. One that is not listed is neutral. */
export function toneOf(status: string): Tone {
  const tones = ['good', 'warn', 'bad', 'info'] as const
  return tones.find((tone) => STATUSES_BY_TONE[tone].includes(status)) ?? 'neutral'
}

/** A short label on a colored background. */
export function Badge(props: {
  tone?: Tone | 'fault'
  icon?: IconName
  children: ComponentChildren
}) {
  return (
    <span class={`badge ${props.tone ?? 'neutral'}`}>
      {props.icon !== undefined && <Icon name={props.icon} />}
      {props.children}
    </span>
  )
}

/** Shows a status from the API, such as `healthy` or `no-data`. */
export function StatusBadge({ status }: { status: string }) {
  const tone = toneOf(status)
  const words = status.charAt(0).toUpperCase() + status.slice(1).replace('-', ' ')
  return (
    <Badge tone={tone} icon={status.startsWith('compensat') ? 'undo' : tone}>
      {status === 'ok' ? 'OK' : words}
    </Badge>
  )
}

/** Only the shape of a status, for places without room for the word. */
export function StatusIcon({ status }: { status: string }) {
  return (
    <span class={`status-icon text-${toneOf(status)}`} title={status}>
      <Icon name={toneOf(status)} label={status} />
    </span>
  )
}
