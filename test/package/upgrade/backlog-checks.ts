/** What a backlog (`app/worker/backlog.ts`) must have left in the vendor's ledger and in the tables at each stage. */
import { assertSame, assertSentOnce, readColumn, readEffects } from './checks.ts'
import type { Vendor } from './vendor.ts'

const NOTED = ['noted by previous', 'noted by current']
const CANCELED = ['canceled by previous', 'canceled by current']
const ASKING = ['plain', 'lingering', ...NOTED]
const DELIVERIES = Array.from({ length: 12 }, (_, n) => `delivery ${n}`)

const QUEUED_ROWS = ['spent', ...[...ASKING, ...CANCELED].map((what) => `${what}: begun`)]
const DRAINED_ROWS = [
  ...QUEUED_ROWS,
  ...ASKING.map((what) => `${what}: asked`),
  ...NOTED.map((what) => `${what}: done`),
  'plain: 200000',
  ...DELIVERIES.map((what, n) => `${what}: ${n < 3 ? 200_000 : 0}`),
]

/** The rows that a backlog has written at each stage, and its runs that have not ended. */
const STAGES = {
  filled: { rows: ['spent'], waiting: [] },
  queued: { rows: QUEUED_ROWS, waiting: [...ASKING, ...CANCELED] },
  signaled: { rows: QUEUED_ROWS, waiting: ASKING },
  drained: { rows: DRAINED_ROWS, waiting: ['lingering'] },
  closed: { rows: [...DRAINED_ROWS, 'lingering: done'], waiting: [] },
}

export type Stage = keyof typeof STAGES

/** Asserts that the backlog is at this stage, and that nothing was lost, repeated or started without a permit. */
export async function assertBacklog(
  url: string,
  vendor: Vendor,
  backlog: string,
  stage: Stage,
): Promise<void> {
  const { rows, waiting } = STAGES[stage]
  assertSame(await readEffects(url, backlog), rows)
  // A run that does not wait also shows its status.
  const unfinishedRuns = `select concat_ws(' ', input ->> 'what', nullif(nullif(status, 'ready'), 'scheduled'))
    from hf.job
    where tenant = '${backlog}'
      and status <> 'completed'`
  assertSame(await readColumn(url, unfinishedRuns), waiting)
  if (stage !== 'drained' && stage !== 'closed') return
  assertSentOnce(vendor, backlog, [...ASKING, ...DELIVERIES])
  const unfinishedJobs = `select input ->> 'what'
    from hf.job
    where name = 'delivery'
      and input ->> 'order' = '${backlog}'
      and status <> 'completed'`
  assertSame(await readColumn(url, unfinishedJobs), [])
}
