/**
 * Lets the projections of a bucket settle before it leaves a shard (`extensions/event-sourcing/projections/buckets.ts`).
 *
 * Invariants:
 *   moves-need-equal-projection-versions: A move copies nothing unless both shards have the same versions, and all are
 *     live. Once both have joined the move, that cannot change (moves-freeze-projection-versions).
 *   hand-over-waits-for-projections: Buckets are handed over only when they are sealed and every live version has
 *     applied all of their events. The service's instances apply them, not the mover.
 *   seal-waits-for-fast-projections: The buckets are sealed only after the projections have been fast enough for the
 *     pause.
 *   verification-never-waits-for-projections: The verification holds projections back, and never waits for them. Its
 *     pause makes requests wait with their connections, so a projector might not get one.
 */
import type { Database, Transaction } from '../../../core/db/database.ts'
import { type ProjectionId, projectionLabel } from '../../event-sourcing/declarations/projection.ts'
import type { Service } from '../../../services/model/service.ts'
import { Deadline } from '../../../core/base/time/deadline.ts'
import { sleep } from '../../../core/base/world/wait.ts'
import { MoveAborted, onShard } from './errors.ts'
import type { MoveRun } from './move-run.ts'
import { until } from './pause.ts'
import { SHORT } from './statement-options.ts'

const POLL_MS_MAX = 200

/** A longer backlog is not searched, and counts as containing events of the buckets. */
const BACKLOG_MAX = 10_000

interface Shard {
  readonly name: string
  readonly database: Database
}

/**
 * Returns what prevents the streams and projections from moving between two shards
 * (moves-need-equal-projection-versions).
 */
export async function findProjectionProblems(
  service: Service,
  shards: readonly Shard[],
): Promise<readonly string[]> {
  const problems: string[] = []
  for (const shard of shards) problems.push(...(await onShard(shard.name, inspect(service, shard))))
  return problems
}

interface Stored extends ProjectionId {
  readonly state: string
  readonly isFailing: boolean
}

const SELECT_STORED = `
  select name, version, state, attempts > 0 as "isFailing" from hf.projection order by 1, 2`

async function inspect(service: Service, { name, database }: Shard): Promise<readonly string[]> {
  if (service.streams.length === 0) {
    const { rows } = await database.query('select from hf.stream limit 1', [], SHORT)
    return rows.length === 0
      ? []
      : [`shard '${name}' has streams, which would be left behind. Declare them in \`streams\``]
  }
  const { rows } = await database.query<Stored>(SELECT_STORED, [], SHORT)
  const stored = new Map(rows.map((row) => [projectionLabel(row), row]))
  const declared = service.projections.map(projectionLabel)
  return [...new Set([...declared, ...stored.keys()])].flatMap((label) => {
    const problem = declared.includes(label)
      ? describeProblem(stored.get(label))
      : `is no longer declared. Run \`holdfast projections forget ${label}\``
    return problem === undefined ? [] : `on shard '${name}', the projection ${label} ${problem}`
  })
}

function describeProblem(stored: Stored | undefined): string | undefined {
  if (stored === undefined) return 'has not started. Deploy the release that declares it'
  if (stored.isFailing) return 'is failing. See `holdfast projections status`'
  return stored.state === 'live' ? undefined : 'is being built. Wait until it is live'
}

/** The events of the buckets that one version has not applied. */
interface Backlog extends ProjectionId {
  readonly isFailing: boolean
  readonly firstSeq: number
  readonly lastSeq: number
}

const SELECT_BACKLOGS = `
  select name, version, attempts > 0 as "isFailing",
    (case when total < ${BACKLOG_MAX} then first else 0 end)::float8 as "firstSeq",
    coalesce(last, 0)::float8 as "lastSeq"
  from hf.projection p, lateral (
    select count(*) as total, min(seq) filter (where is_moving) as first, max(seq) filter (where is_moving) as last
    from (select seq, bucket < 0 or bucket = any($1::int[]) as is_moving
      from hf.projection_backlog(p, ${BACKLOG_MAX}, is_inline)) as events) as backlog
  where state = 'live' and (first is not null or total = ${BACKLOG_MAX}) order by name, version`

/**
 * Waits until the projections are close behind the buckets' streams (seal-waits-for-fast-projections).
 * @throws MoveAborted
 */
export async function catchUpProjections(run: MoveRun): Promise<void> {
  const { scope, world, move } = run
  // The shard knows which projections run. The mover's release may declare fewer.
  if (!scope.hasStreams) return
  const deadline = Deadline.in(world.clock, move.maxCatchUpMs)
  const read = (): Promise<readonly Backlog[]> => {
    run.throwIfStopped()
    return readBacklogs(run, SHORT)
  }
  for (;;) {
    const startedMs = world.clock.monotonicMs()
    const lastSeq = Math.max(0, ...(await read()).map((each) => each.lastSeq))
    await waitWhilePending(run, deadline, async () =>
      (await read()).find(({ firstSeq }) => firstSeq <= lastSeq),
    )
    if (world.clock.monotonicMs() - startedMs <= move.maxPauseMs / 4) return
    if (deadline.hasPassed())
      throw new MoveAborted(`the projections did not catch up within ${move.maxCatchUpMs} ms`)
  }
}

/** Waits, while the buckets are sealed, until all their events are applied (hand-over-waits-for-projections). */
export async function drainProjections(run: MoveRun, deadline: Deadline): Promise<void> {
  await waitWhilePending(run, deadline, async () => (await readBacklogs(run, until(deadline)))[0])
}

/**
 * Keeps projectors from committing rows of the buckets until `tx` ends (verification-never-waits-for-projections). Lock
 * the buckets first.
 */
export async function holdProjections(tx: Transaction, buckets: readonly number[]): Promise<void> {
  await tx.query(
    'select from hf.shard_bucket where bucket = any($1::int[]) order by bucket for update',
    [buckets],
  )
}

async function readBacklogs(
  { source, move }: MoveRun,
  options: { readonly timeoutMs: number },
): Promise<readonly Backlog[]> {
  const read = source.database.query<Backlog>(SELECT_BACKLOGS, [move.buckets], options)
  return (await onShard(source.name, read)).rows
}

async function waitWhilePending(
  { world, source }: MoveRun,
  deadline: Deadline,
  findPending: () => Promise<Backlog | undefined>,
): Promise<void> {
  const startedMs = world.clock.monotonicMs()
  for (let pending = await findPending(); pending !== undefined; pending = await findPending()) {
    const waitedMs = world.clock.monotonicMs() - startedMs
    const delayMs = Math.min(Math.max(2, waitedMs / 4), POLL_MS_MAX)
    if (pending.isFailing || deadline.remainingMs() <= 2 * delayMs) {
      throw new MoveAborted(
        `on shard '${source.name}', the projection ${projectionLabel(pending)} ${pending.isFailing ? 'is failing' : 'did not apply the last events in time'}. Check that the service is running, and see \`holdfast projections status\``,
      )
    }
    await sleep(world.timers, delayMs)
  }
}
