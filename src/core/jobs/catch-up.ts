/**
 * Runs missed slots after an operator has retried the failed job or run that stands for them (`missed-slots.ts`).
 *
 * The first attempt of that job runs no code of the application. It moves the later slots to a follower, which is the
 * job of the second slot, and then makes the job ready as an ordinary one. The follower waits for it and does the same.
 *
 * Invariants:
 *   missed-slots-run-in-turn: The slots run in order and one at a time, however many there are.
 *   failure-stops-the-catch-up: If a slot fails or is parked, its follower becomes failed work again. A retry during an
 *     outage therefore adds one failed job, and not one for each slot.
 *   cancellation-ends-one-slot: A cancellation ends one slot, and the later ones become failed work again. A job that
 *     still has them in its context is therefore only asked to end, and this attempt moves them first.
 */
import type { Transaction } from '../db/database.ts'
import { isHeldSql } from '../db/bucket-fence.ts'
import { queryByIndex } from '../db/planner-settings.ts'
import { inMs } from '../db/sql-times.ts'
import type { Lease, Outcome, WorkAttempt } from '../queue/kind.ts'
import { leaseMsOf } from '../queue/lease-duration.ts'
import { setStatusSql } from '../queue/transitions.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { AttemptOptions, ClaimedJob } from './attempt.ts'
import { IN_ERROR_INDEX, IS_UNRESOLVED_SQL } from './failures.ts'
import { TRANSACTION_MS } from './fenced-commit.ts'
import { firstSlotOf, type MissedSlots, withoutFirst } from './missed-slots.ts'
import { failAsMissed, MISSED_CHECKPOINT_SQL, type MissedJob } from './missed-store.ts'
import { ON_EXISTING_RUN_SQL } from './schedule-store.ts'
import { identifySlot } from './slot-target.ts'
import { WriteRetrier } from './write-retrier.ts'

/** When a follower looks at the previous job again, in case `wakeFollower` has not reached it. */
const RECHECK_AT = inMs('60000')

/** In each statement, $1 to $3 are the primary key of a job. */
const HAS_KEY = '(name, tenant, id) = ($1, $2, $3::uuid)'

const IS_CANCELED = '(is_canceled or cancel_reason is not null)'

/** Locks a job if the claim $4 still owns it. */
const LOCK_OWNED = `
  select ${IS_CANCELED} as "isCanceled"
  from hf.job
  where ${HAS_KEY}
    and owner = $4
  for no key update`

const SELECT_STATE = `
  select case
    when expires_at is null and status <> 'parked' then 'unfinished'
    when status = 'parked' or ${IN_ERROR_INDEX} and ${IS_UNRESOLVED_SQL} or ${IS_CANCELED} then 'stopped'
  end as state
  from hf.job
  where ${HAS_KEY}`

const WAIT = `
  update hf.job
  set ${setStatusSql(`'scheduled'`, RECHECK_AT)}
  where ${HAS_KEY}
  returning status`

/** Inserts the follower of a job. $4 is its ID, $5 the ID of its run, and $6 has the fields of its context. */
const INSERT_FOLLOWER = `
  insert into hf.job as job (
    name, tenant, id, status, run_id, wake_at, context,
    checkpoint,
    version, key, input, retention_ms, bucket, account
  )
  select name, tenant, $4::uuid, 'scheduled', $5::text, ${RECHECK_AT}, (context - 'retriedAt') || $6::text::jsonb,
    case when run_id is null then ${MISSED_CHECKPOINT_SQL}
      else json_strip_nulls(json_build_object('cycle', 0, 'timeoutMs', checkpoint->'timeoutMs'))
    end,
    version, key, input, retention_ms, bucket, account
  from hf.job
  where ${HAS_KEY}
  ${ON_EXISTING_RUN_SQL}
  returning id`

/**
 * Makes a job an ordinary one that has not started. $4 has the fields to add to its context. The `deadline` of a run
 * counts from `enqueued_at`, and must not include the wait for the previous slot.
 */
const START = `
  update hf.job
  set ${setStatusSql(`'ready'`)},
    enqueued_at = case when context->'missed'->'after' is null then enqueued_at else clock_timestamp() end,
    context = (context - 'missed') || $4::text::jsonb,
    checkpoint = case when run_id is not null then checkpoint end,
    (started_at, error, error_code, crashes) = (null, null, null, 0)
  where ${HAS_KEY}
  returning status`

/** Makes a schedule report a failed job. $1 to $3 are the schedule's primary key, and $4 is the job's name and ID. */
const SET_MISSED_JOB = `
  update hf.job_schedule
  set context = context || jsonb_build_object('missedJob', $4::text::jsonb)
  where (name, tenant, id) = ($1, $2, $3)
    and ${isHeldSql()}`

/** The attempt of a job or a run that has missed slots in its context. */
export class CatchUpAttempt implements WorkAttempt {
  readonly lease: Lease
  readonly started: Promise<void> = Promise.resolve()
  hasNewProgress = false
  readonly #runtime: Runtime
  readonly #missed: MissedSlots
  readonly #retrier: WriteRetrier

  constructor({ runtime, claimed }: AttemptOptions, missed: MissedSlots) {
    const { name, tenant, id, owner, bucket } = claimed
    this.lease = { name, tenant, id, owner, bucket, leaseMs: leaseMsOf(runtime), progress: null }
    this.#runtime = runtime
    this.#missed = missed
    this.#retrier = new WriteRetrier(runtime, id)
  }

  interrupt(reason: Parameters<WorkAttempt['interrupt']>[0]): void {
    if (reason === 'handover') this.#retrier.giveUpSoon()
  }

  async run(): Promise<Outcome> {
    const options = { timeoutMs: TRANSACTION_MS.default }
    try {
      const status = await this.#retrier.persist(() =>
        this.#runtime.database.transaction(options, (tx) => this.#proceed(tx)),
      )
      return { status, isFailure: false }
    } finally {
      this.#retrier.close()
    }
  }

  async #proceed(tx: Transaction): Promise<Outcome['status']> {
    const { name, tenant, id, owner } = this.lease
    const { after } = this.#missed
    const query = async <Row>(text: string, ...params: unknown[]): Promise<Row | undefined> =>
      (await queryByIndex<Row>(tx, { text, params: [name, tenant, ...params] })).rows[0]
    const owned = await query<{ isCanceled: boolean }>(LOCK_OWNED, id, owner)
    if (owned === undefined) return undefined
    if (owned.isCanceled) {
      const rest = await this.#insertFollower(tx)
      if (rest !== undefined) await this.#stopAt(tx, rest)
      return (await query<Outcome>(START, id, '{}'))?.status
    }
    const previous = after && (await query<{ state: string | null }>(SELECT_STATE, after))
    const state = previous ? previous.state : null
    if (state === 'unfinished') return (await query<Outcome>(WAIT, id))?.status
    if (state === 'stopped') {
      await this.#stopAt(tx, { id, missed: this.#missed })
      return 'failed'
    }
    const follower = await this.#insertFollower(tx)
    return (await query<Outcome>(START, id, JSON.stringify({ follower: follower?.id })))?.status
  }

  /** Turns the slots that are left into failed work, which makes their schedule `failing`. */
  async #stopAt(tx: Transaction, rest: MissedJob): Promise<void> {
    const { name } = this.lease
    const { source } = rest.missed
    await failAsMissed(tx, name, [rest])
    const params = [source.name, source.tenant, source.id, JSON.stringify({ name, id: rest.id })]
    await queryByIndex(tx, { text: SET_MISSED_JOB, params })
  }

  /** Returns the follower, if a slot is left. A slot whose run already exists is left out. */
  async #insertFollower(tx: Transaction): Promise<MissedJob | undefined> {
    const { name, tenant, id: after } = this.lease
    for (let rest = withoutFirst(this.#missed); rest !== undefined; rest = withoutFirst(rest)) {
      const slot = identifySlot(this.#runtime.world, rest.source, firstSlotOf(rest))
      const { id, runId = null, slotMs, idempotencyKey } = slot
      const context = JSON.stringify({ slotMs, idempotencyKey, missed: { ...rest, after } })
      const params = [name, tenant, after, id, runId, context]
      if ((await queryByIndex(tx, { text: INSERT_FOLLOWER, params })).rows.length > 0)
        return { id, missed: rest }
    }
    return undefined
  }
}

const WAKE = `
  update hf.job
  set status = 'ready', wake_at = clock_timestamp()
  where ctid = (
    select ctid
    from hf.job
    where ${HAS_KEY}
      and status = 'scheduled'
      and context->'missed' is not null
      and ${isHeldSql()}
    for no key update skip locked
  )`

/** Ends the wait of the follower of a job that has ended. It never rejects, because the follower also polls. */
export async function wakeFollower(
  { database }: Runtime,
  { name, tenant, context }: ClaimedJob,
): Promise<void> {
  const params = [name, tenant, context.follower]
  await queryByIndex(database, { text: WAKE, params }).catch(() => undefined)
}
