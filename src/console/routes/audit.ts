/**
 * The console's routes for the audit log.
 */
import { plural } from '../../core/base/errors/plural.ts'
import type { AuditEntry } from '../../core/db/audit.ts'
import type { AuditRoutes, AuditRow } from '../api/audit.ts'
import { gather } from '../context.ts'
import { GATHERED, type Handlers, PAGING, readPaging } from '../route.ts'

const WINDOW_MS = 90 * 86_400_000

/** A row with its position among those of all services. */
interface PlacedRow {
  readonly cursor: string
  readonly row: AuditRow
}

/** The handlers by route. */
export const AUDIT_ROUTES: Handlers<AuditRoutes> = {
  'GET /api/audit': {
    permission: 'view',
    parameters: [...PAGING, 'text'],
    withoutPayloads: {
      ...GATHERED,
      entries: { service: 'show', actor: 'show', message: 'show' },
      next: 'show',
    },
    run: async ({ application, read, clock, user, observed }, given) => {
      const sinceMs = clock.wallMs() - WINDOW_MS
      const { cursor: after, limit } = readPaging(given)
      const text = given.optionalText('text') ?? ''
      const query = { sinceMs, after, text, limit: limit + 1 }
      const { items, unavailable } = await gather<PlacedRow>(application.works, async (service) =>
        (await read(service, 'audit.list', query)).map((entry) => ({
          cursor: entry.cursor,
          row: {
            atMs: entry.atMs,
            service,
            actor: entry.actor,
            message: describeChange(entry, user.canReadPayloads),
          },
        })),
      )
      const own = (observed?.listOwnChanges(sinceMs) ?? [])
        .filter((row) => `${row.actor} ${row.message}`.toLowerCase().includes(text.toLowerCase()))
        .map((row) => ({
          cursor: `${String(Math.floor(row.atMs * 1_000)).padStart(16, '0')}_`,
          row,
        }))
        .filter(({ cursor }) => after === undefined || cursor < after)
      const all = [...items, ...own].toSorted((one, other) => (one.cursor < other.cursor ? 1 : -1))
      const shown = all.slice(0, limit)
      const next = all.length > limit ? (shown.at(-1)?.cursor ?? null) : null
      return { entries: shown.map(({ row }) => row), next, unavailable }
    },
  },
}

/** How the action on a job or a run says that an operator has recorded an outcome. */
const ASSUMPTIONS: Readonly<Record<string, RegExp>> = {
  job: /^retry .*\bassume="(?<outcome>succeeded|failed)"/s,
  workflow:
    /^assume that (?<step>(?:the compensation of )?'.*?') (?<outcome>succeeded|failed)(?:,|$)/s,
}

/** Returns a sentence for an entry of the audit log. */
export function describeChange(entry: AuditEntry, canReadPayloads = true): string {
  const { kind, subject, action, count, reason } = entry
  const counted: Readonly<Record<string, string>> = {
    'dead-letter': `${plural(count, 'dead letter')} on`,
    job: `${plural(count, 'job')} named`,
  }
  if (kind === 'override') return `Override of ${subject}: ${action}. ${reason}`.trimEnd()
  const what = `${counted[kind] ?? `the ${kind}`} ${subject}`
  const end = reason === '' ? '.' : `: ${reason}`
  // After its verb, an action can quote the arguments of the operator.
  const shown = canReadPayloads ? action : action.replace(/[^\w-].*/s, '')
  const { step, outcome } = ASSUMPTIONS[kind]?.exec(action)?.groups ?? {}
  if (outcome === undefined) return `Requested '${shown}' for ${what}${end}`
  const details = canReadPayloads ? ` (${action})` : ''
  return `Recorded as ${outcome}: ${step === undefined ? '' : `${step} of `}${what}${details}${end}`
}
