/**
 * Says in sentences what is wrong with some queues, with the most urgent problem first.
 */
import type { QueueOverview } from '../../api/types.ts'
import { Icon } from '../../components/icon.tsx'
import { RelativeTime } from '../../components/values.tsx'
import { capitalize, formatDuration } from '../../format.ts'
import { pageUrl } from '../../router.ts'
import { hasStatistics } from './backlog.tsx'
import { formatBounded, listUrl, parseName, QueueLabel } from './queue-name.tsx'

/** One line. A `neutral` one does not count as something that is wrong now. */
export interface Problem {
  readonly tone: (typeof TONES)[number]
  readonly text: string
  readonly url: string
  readonly kind?: QueueOverview['problems'][number]['kind']
  readonly queue?: QueueOverview
  readonly detail?: string | null
  readonly atMs?: number | null
}

const TONES = ['bad', 'warn', 'neutral'] as const

const LATE_MS = 60_000

function describe(queue: QueueOverview, problem: QueueOverview['problems'][number]): Problem {
  const { kind, count, isCapped, lastAtMs, message } = problem
  const { service, name } = queue
  const noun = kind === 'schedules' ? 'schedule' : parseName(name).noun
  const [plural, are] = count === 1 && !isCapped ? ['', 'is'] : ['s', 'are']
  const items = `${formatBounded(problem)} ${noun}${plural}`
  const url =
    kind === 'schedules'
      ? pageUrl('schedules', { status: 'failing', text: name })
      : pageUrl('errors', { service, name })
  // Only a problem with a time knows which of its errors is the latest.
  const detail = message && `${lastAtMs === null ? 'Example' : 'Latest'} error: ${message}`
  const line = { queue, url, tone: 'bad', detail, atMs: lastAtMs } as const
  if (count === 0) return { ...line, tone: 'neutral', text: `too many ${noun}s to check them all` }
  const variants: Record<typeof kind, Pick<Problem, 'text'> & Partial<Problem>> = {
    failed: { text: `${items} failed` },
    compensated: { text: `${items} ${are} compensated after a failure` },
    parked: { text: `${items} ${are} parked` },
    retrying: { text: `${items} ${are} retrying`, tone: 'warn' },
    stuck: { text: `${items} made no progress in 10 minutes of attempts`, url: listUrl(queue) },
    schedules: { text: `${items} ${are} failing` },
    orphaned: {
      text: `${items} ${are} due without a worker`,
      detail:
        noun === 'event'
          ? 'No live worker declares this subscription. Start one.'
          : 'No live worker declares this name in this version. Start one, or cancel the work.',
      url: listUrl(queue),
    },
  }
  return { ...line, kind, ...variants[kind] }
}

/** Returns the problems of one queue, most urgent first. */
export function listProblems(queue: QueueOverview): Problem[] {
  const { service, name, problems, ageMs, backlog, isPaused } = queue
  // The order of the response depends on the latest errors.
  const all = problems
    .toSorted((one, other) => one.kind.localeCompare(other.kind))
    .map((each) => describe(queue, each))
  if (ageMs > LATE_MS && !problems.some(({ kind }) => kind === 'orphaned'))
    all.push({
      queue,
      tone: 'warn',
      text: `${isPaused ? 'it is paused, and work' : 'work'} has waited for ${formatDuration(ageMs)}`,
      detail: hasStatistics(queue)
        ? `The backlog of ${formatBounded(backlog)} is ${backlog.perMinute < 0 ? '' : 'not '}shrinking.`
        : `The backlog is ${formatBounded(backlog)}.`,
      url: pageUrl('queue', { service, name }),
    })
  return sortProblems(all)
}

const ON_ERRORS_PAGE = new Set<Problem['kind']>(['failed', 'compensated', 'parked', 'retrying'])

/**
 * Returns the one line of a queue on the first page, if it has a problem. It leads to the queue's errors, or else to
 * the page of its name, which shows its backlog and the deploy that may have dropped it.
 */
export function summarizeProblems(queue: QueueOverview): Problem[] {
  const { service, name } = queue
  const all = listProblems(queue)
  const [first] = all
  if (first === undefined) return []
  const text = all.map((each) => each.text).join(' · ')
  const [latest] = all
    .filter(({ kind }) => ON_ERRORS_PAGE.has(kind))
    .toSorted((one, other) => (other.atMs ?? 0) - (one.atMs ?? 0))
  if (latest !== undefined) return [{ ...latest, tone: first.tone, text }]
  const isSchedule = first.kind === 'schedules'
  return [{ ...first, text, url: isSchedule ? first.url : pageUrl('queue', { service, name }) }]
}

/** Puts the names with the most urgent problems first, and otherwise keeps their order. */
export function sortQueues(queues: readonly QueueOverview[]): QueueOverview[] {
  const byTone = Map.groupBy(queues, (queue) => listProblems(queue)[0]?.tone ?? 'neutral')
  return TONES.flatMap((tone) => byTone.get(tone) ?? [])
}

/** The order depends on no count or time, so that a line does not move while the user reaches for it. */
export function sortProblems(problems: readonly Problem[]): Problem[] {
  return problems.toSorted((one, other) => TONES.indexOf(one.tone) - TONES.indexOf(other.tone))
}

/** Each line links to where its problem can be repaired. */
export function ProblemList({
  problems,
  hasNames,
}: {
  problems: readonly Problem[]
  hasNames: boolean
}) {
  return (
    <ul class="list problems" aria-label="Problems">
      {problems.map(({ tone, text, url, queue, detail, atMs }, index) => (
        <li key={index}>
          <span class={`status-icon text-${tone}`}>
            <Icon name={tone} />
          </span>
          <a class="row-link" href={url}>
            {hasNames && queue !== undefined && (
              <>
                <QueueLabel queue={queue} />:{' '}
              </>
            )}
            {hasNames ? text : capitalize(text)}
          </a>
          <span class="muted truncate">{detail}</span>
          {typeof atMs === 'number' && <RelativeTime atMs={atMs} />}
        </li>
      ))}
    </ul>
  )
}
