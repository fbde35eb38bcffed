/**
 * Shows a stored name, which is that of a job, `workflow:NAME`, `@SCHEDULE` or `SUBSCRIBER<GROUP.EVENT`, and links to
 * the work that has it.
 */
import { useStatus } from '../../api/status.ts'
import type { QueueName } from '../../api/types.ts'
import { Icon } from '../../components/icon.tsx'
import { formatCount } from '../../format.ts'
import { type PageParameters, pageUrl } from '../../router.ts'

const ICONS = {
  job: 'queue',
  workflow: 'workflow',
  schedule: 'clock',
  subscription: 'mail',
} as const

/** Returns what a name stands for, what one of its items is called, and the name without its prefix. */
export function parseName(name: string) {
  if (name.includes('<'))
    return { kind: 'subscription', noun: 'event', label: name.replace('<', ' on ') } as const
  const kind = name.startsWith('workflow:') ? 'workflow' : name.startsWith('@') ? 'schedule' : 'job'
  return {
    kind,
    noun: kind === 'workflow' ? 'run' : 'job',
    label: name.replace(/^(workflow:|@)/, ''),
  } as const
}

/** The address of the list of the jobs or runs with a name. */
export function listUrl({ service, name }: QueueName, filter: PageParameters = {}): string {
  const { kind, label } = parseName(name)
  if (kind === 'subscription') return pageUrl('dead-letters', { name })
  const [page, shown] = kind === 'workflow' ? ['workflows', label] : ['jobs', name]
  return pageUrl(page, { service, name: shown, ...filter })
}

/** Such as `12`, or `1,000+` for a count that has stopped at its bound. */
export function formatBounded({ count, isCapped }: { count: number; isCapped: boolean }): string {
  return formatCount(count) + (isCapped ? '+' : '')
}

/** The name with the icon of its kind, and with its service if there are several. */
export function QueueLabel({ queue: { service, name } }: { queue: QueueName }) {
  const { kind, label } = parseName(name)
  return (
    <span class="queue-label" title={`The ${kind} ${label}`}>
      <Icon name={ICONS[kind]} />
      {label}
      {useStatus().services.length > 1 && <span class="muted"> in {service}</span>}
    </span>
  )
}
