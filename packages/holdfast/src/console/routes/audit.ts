/**
 * The console's routes for the audit log.
 */
import { plural } from '../../core/base/errors/plural.ts'
import type { AuditEntry } from '../../core/db/audit.ts'
import type { AuditRoutes, AuditRow } from '../api/audit.ts'
import { gather } from '../context.ts'
import { GATHERED, type Handlers } from '../route.ts'

const WINDOW_MS = 90 * 86_400_000

/** The handlers by route. */
export const AUDIT_ROUTES: Handlers<AuditRoutes> = {
  'GET /api/audit': {
    permission: 'view',
    parameters: [],
    withoutPayloads: { ...GATHERED, entries: { service: 'show', actor: 'show', message: 'show' } },
    run: async ({ application, read, clock, user, observed }) => {
      const sinceMs = clock.wallMs() - WINDOW_MS
      const { items, unavailable } = await gather<AuditRow>(application.works, async (service) =>
        (await read(service, 'audit.list', { sinceMs })).map((entry) => ({
          atMs: entry.atMs,
          service,
          actor: entry.actor,
          message: describeChange(user.canReadPayloads ? entry : withoutArguments(entry)),
        })),
      )
      const entries = [...items, ...(observed?.listOwnChanges(sinceMs) ?? [])]
      return { entries: entries.toSorted((one, other) => other.atMs - one.atMs), unavailable }
    },
  },
}

/** After its verb, an action of version 0.3 can quote an error. That of an override has only limits. */
function withoutArguments(entry: AuditEntry): AuditEntry {
  return entry.kind === 'override'
    ? entry
    : { ...entry, action: entry.action.replace(/[^\w-].*/s, '') }
}

/** Returns a sentence for an entry of the audit log. */
export function describeChange({ kind, subject, action, count, reason }: AuditEntry): string {
  const counted: Readonly<Record<string, string>> = {
    'dead-letter': `${plural(count, 'dead letter')} on`,
    job: `${plural(count, 'job')} named`,
  }
  if (kind === 'override') return `Override of ${subject}: ${action}. ${reason}`.trimEnd()
  const what = counted[kind] ?? `the ${kind}`
  return `Requested '${action}' for ${what} ${subject}${reason === '' ? '.' : `: ${reason}`}`
}
