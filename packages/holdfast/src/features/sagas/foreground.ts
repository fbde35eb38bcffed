/**
 * Runs one of Holdfast's own sagas in the calling process, such as a command-line tool.
 *
 * No service declares such a saga, so no worker claims it. It has only call steps, which the caller
 * executes itself. Its definition is not registered, so it does not constrain the service's releases.
 */
import type { ServiceContext } from '../../execution/context/index.ts'
import { inMs, type Database } from '../../db/index.ts'
import type { Call, EdgeOperation, Saga } from '../../model/index.ts'
import { CheckpointWriter } from './checkpoint-writer.ts'
import { type CallOutcome, countInterruptions } from './outcomes.ts'
import { definitionOf, Release } from './releases.ts'
import { type RunResult, runSaga } from './run.ts'
import { CLAIM_MS, CLAIMED_COLUMNS, type ClaimedSaga } from './store.ts'

/** A saga instance and the process that runs it. */
export interface ForegroundRun extends Pick<ServiceContext, 'service' | 'world' | 'database'> {
  readonly saga: Saga
  readonly id: string
  /** Identifies this process's claim. */
  readonly owner: string
  readonly execute: (operation: string) => Promise<CallOutcome>
  readonly shouldYield: () => boolean
}

/**
 * Takes a saga from any other process, and runs it until it finishes or has to wait. Returns
 * `undefined` if it has already finished.
 *
 * @throws HF_DB_*
 */
export async function runInForeground(run: ForegroundRun): Promise<RunResult | undefined> {
  const { service, world, database, saga } = run
  const sentMs = world.clock.monotonicMs()
  const { rows } = await database.query<ClaimedSaga>(
    `update hf.saga set is_ready = false, owner = $3, token = token + 1, definition = $4, crashes = 0,
       wake_at = ${inMs(`${CLAIM_MS}`)}, xid = pg_current_xact_id()
     where name = $1 and id = $2 and expires_at is null returning ${CLAIMED_COLUMNS}`,
    [saga.name, run.id, run.owner, definitionOf(saga).hash],
  )
  const [claimed] = rows
  if (claimed === undefined) return undefined
  const outcome = ({ operation }: EdgeOperation): Promise<CallOutcome> =>
    run.execute(operation.name)
  const context: Partial<ServiceContext> = { service, world, database, onTelemetry: () => {} }
  return runSaga(claimed, {
    // Only local steps use the rest of the context, and a run calls nothing but `outcome`.
    serviceContext: context as ServiceContext,
    call: { outcome } as unknown as Call,
    saga,
    release: new Release(database, [saga]),
    checkpoints: new CheckpointWriter(database),
    claimedBetweenMs: [sentMs, world.clock.monotonicMs()],
    shouldYield: run.shouldYield,
    isSlotWanted: () => false,
    // No worker isolates or parks this saga, so its retry limits must end a crash loop.
    onClaim: countInterruptions,
  })
}

/** Keeps the claim during a long step, and returns the reason if the saga has been canceled. */
export async function renewForegroundClaim(
  database: Database,
  { saga, id, owner }: Pick<ForegroundRun, 'saga' | 'id' | 'owner'>,
): Promise<string | undefined> {
  const { rows } = await database.query<{ reason: string | null }>(
    `update hf.saga set wake_at = greatest(wake_at, ${inMs('60000')})
     where name = $1 and id = $2 and owner = $3 returning cancel_reason as reason`,
    [saga.name, id, owner],
  )
  return rows[0]?.reason ?? undefined
}
