/**
 * Active subscriptions: the record, in the producer's database, of which edges receive which
 * events.
 *
 * A process only knows the subscriptions that its own release declares. During a rolling deploy or
 * after a rollback, other releases emit into the same outbox, so the outbox insert also reads this
 * record.
 *
 * `hf.subscription` is the table. A trigger copies it into the definition of the view
 * `hf.active_subscription`, which is what the insert reads. PostgreSQL locks a view until the
 * reading transaction ends and always uses its latest definition, whatever the isolation level.
 * That gives `active-subscriptions-miss-no-event` without a table scan or a serialization failure.
 *
 * Invariants:
 *   active-subscriptions-miss-no-event: Every event that commits after a subscription's activation has a row for that
 *     subscription. Activation waits for the transactions that have already emitted.
 *   subscriptions-activate-before-handling: A host activates the subscriptions that it declares before it handles
 *     anything.
 *   only-operators-retire-shared-subscriptions: On a shared database only an operator retires a subscription, because a
 *     rollback looks exactly like a removal. Until then the backlog limit of the event applies.
 *
 * Rejected alternatives are in ADR 0033.
 */
import { Deadline } from '../../base/time/deadline.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { producerOf } from '../../model/event-edge.ts'
import type { Database } from '../../db/database.ts'
import type { Statement } from '../../db/connection.ts'
import { sleep } from '../../base/world/wait.ts'
import type { World } from '../../base/world/world.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { ABANDONED_MS } from '../../queue/orphans.ts'
import type { Work } from '../../runtime/work.ts'

/** An event type and an edge that carries it. */
export interface Route {
  /** The edge name, such as `orders>inventory`. */
  readonly edge: string
  /** The event type, such as `orders.placed`. */
  readonly event: string
}

/** A row of `hf.subscription`. */
export interface ActiveSubscription extends Route {
  /** True if no instance that declares it has sent a heartbeat for `ABANDONED_MS`. */
  readonly isAbandoned: boolean
}

/**
 * The lock timeout of one attempt to change the subscriptions. It is short because transactions
 * that emit events are blocked while the change waits for its lock.
 */
const LOCK_WAIT_MS = 250
const RETRY_DELAY_MS = 750
const CHANGE_TIMEOUT_MS = 60_000
const ATTEMPT_TIMEOUT_MS = 10_000

type Timing = Pick<World, 'clock' | 'timers'>

/**
 * Returns the subscriptions that a system declares, optionally only those whose events one
 * service sends.
 */
export function declaredRoutes(work: Pick<Work, 'eventEdges'>, producer?: string): Route[] {
  return work.eventEdges
    .filter(({ source }) => producer === undefined || source === producer)
    .flatMap((edge) =>
      edge.events.map((event) => ({ edge: edge.name, event: `${producerOf(edge)}.${event}` })),
    )
}

/** Returns the elements of `routes` that are not in `others`. */
export function subtractRoutes<T extends Route>(
  routes: readonly T[],
  others: readonly Route[],
): T[] {
  const names = new Set(others.map(({ edge, event }) => `${edge} ${event}`))
  return routes.filter(({ edge, event }) => !names.has(`${edge} ${event}`))
}

/** Returns the suggested fix for an active subscription that this release does not declare. */
export function undeclaredFix(edge: string): string {
  return `Deploy a release that declares the subscription, or retire it with \`holdfast dead-letters purge '${edge}'\`.`
}

/**
 * Returns true if the service declares any event, and may therefore have subscribers in some
 * release, or if it sends the application's events to its own subscribers.
 */
export function isProducer({ work }: Pick<Runtime, 'work'>): boolean {
  return (
    Object.values(work.events['~contract'].operations).some(({ kind }) => kind === 'event') ||
    work.eventEdges.some(({ source }) => source === work.name)
  )
}

/** Returns the names of the contracts whose events the service sends. */
export function listSentContracts({ work }: Pick<Runtime, 'work'>): string[] {
  const edges = work.eventEdges.filter(({ source }) => source === work.name)
  return [...new Set([work.name, ...edges.map(producerOf)])]
}

/**
 * Activates the subscriptions to the service's events that this release declares. It writes and
 * locks nothing if they are already active. In an embedded database, which only one release can use
 * at a time, it also retires the subscriptions that this release does not declare.
 *
 * @throws HF_DB_LOCK_TIMEOUT (effect none) if transactions that have emitted stay open for 60
 *   seconds.
 */
export async function activateSubscriptions(runtime: Runtime): Promise<void> {
  if (!isProducer(runtime)) return
  const { database, work, world } = runtime
  const declared = declaredRoutes(work, work.name)
  const { rows: active } = await database.query<Route>(SELECT_ACTIVE, [listSentContracts(runtime)])
  const missing = subtractRoutes(declared, active)
  if (missing.length > 0)
    await changeWithRetries(database, world, buildStatement(ACTIVATE, missing))
  if (database.exclusive)
    await retireSubscriptions(database, world, subtractRoutes(active, declared))
}

/**
 * Makes one attempt to activate subscriptions, for callers that must not wait.
 *
 * @throws HF_DB_LOCK_TIMEOUT
 */
export async function tryActivate(database: Database, routes: readonly Route[]): Promise<void> {
  if (routes.length > 0) await tryChange(database, buildStatement(ACTIVATE, routes))
}

/**
 * Retires subscriptions. Their waiting events stay in the outbox. `audit` commits with the change.
 *
 * @throws HF_DB_LOCK_TIMEOUT (effect none) if transactions that have emitted stay open for 60
 *   seconds.
 */
export async function retireSubscriptions(
  database: Database,
  timing: Timing,
  routes: readonly Route[],
  audit?: Statement,
): Promise<void> {
  if (routes.length > 0)
    await changeWithRetries(database, timing, buildStatement(RETIRE, routes), audit)
}

/**
 * Lists the active subscriptions as they were before the call, and records a heartbeat for
 * `declared`.
 */
export async function readSubscriptions(
  database: Database,
  declared: readonly Route[] = [],
): Promise<readonly ActiveSubscription[]> {
  const { text, params } = buildStatement(HEARTBEAT, declared)
  return (await database.query<ActiveSubscription>(text, params)).rows
}

function buildStatement(text: string, routes: readonly Route[]): Statement {
  return { text, params: [routes.map(({ edge }) => edge), routes.map(({ event }) => event)] }
}

async function tryChange(
  database: Database,
  { text, params }: Statement,
  audit?: Statement,
): Promise<void> {
  const bounds = { timeoutMs: ATTEMPT_TIMEOUT_MS, lockTimeoutMs: LOCK_WAIT_MS }
  await database.transaction(bounds, async (tx) => {
    await tx.query(text, params)
    if (audit !== undefined) tx.beforeCommit(audit)
  })
}

async function changeWithRetries(
  database: Database,
  { clock, timers }: Timing,
  statement: Statement,
  audit?: Statement,
): Promise<void> {
  const deadline = Deadline.in(clock, CHANGE_TIMEOUT_MS)
  for (;;) {
    try {
      return await tryChange(database, statement, audit)
    } catch (cause) {
      if (!isHoldfastError(cause, 'HF_DB_LOCK_TIMEOUT')) throw cause
      if (deadline.hasPassed()) throw createLockTimeoutError(cause)
    }
    await sleep(timers, RETRY_DELAY_MS)
  }
}

function createLockTimeoutError(cause: HoldfastError): HoldfastError {
  return new HoldfastError('HF_DB_LOCK_TIMEOUT', {
    detail:
      `the active subscriptions could not be changed for ${CHANGE_TIMEOUT_MS / 1_000} s, ` +
      'because a transaction that has emitted an event is still open',
    fix: 'Find the transaction that holds a lock on hf.active_subscription in pg_locks, end it, and try again.',
    cause,
  })
}

/** The routes that a statement is given. $1 and $2 have the edge and the event type of each. */
const INPUT_ROUTES = 'select * from unnest($1::text[], $2::text[])'

/**
 * Selects the active subscriptions to the events of the contracts $1. It reads the view rather than the table,
 * so that the next start repairs the view if a restore bypassed the trigger.
 */
const SELECT_ACTIVE = `
  select edge, event
  from hf.active_subscription
  where split_part(event, '.', 1) = any($1::text[])`

/** Activates the given routes. They are sorted so that two instances that start together cannot deadlock. */
const ACTIVATE = `
  insert into hf.subscription (edge, event)
  ${INPUT_ROUTES}
  order by 1, 2
  on conflict do nothing`

const RETIRE = `delete from hf.subscription where (edge, event) in (${INPUT_ROUTES})`

/** Records a heartbeat for the given routes, and selects every `ActiveSubscription` as it was before that. */
const HEARTBEAT = `
  with confirmed as (
    -- Record the heartbeat. Locked rows are skipped because another instance is already recording theirs.
    update hf.subscription
    set declared_at = clock_timestamp()
    where (edge, event) in (
      select edge, event
      from hf.subscription
      where (edge, event) in (${INPUT_ROUTES})
      for no key update skip locked
    )
  )
  select edge, event,
    declared_at < clock_timestamp() - interval '${ABANDONED_MS} milliseconds' as "isAbandoned"
  from hf.subscription
  order by edge, event`
