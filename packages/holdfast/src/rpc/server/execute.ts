/**
 * Executing what was admitted: ask the neighbours, then one transaction, then the answer's bytes.
 *
 * Invariants:
 *   E1. `ask` holds no transaction, and is skipped where the key was answered before.
 *   E2. The answer is serialised once, inside the transaction: what is sent, stored and replayed are
 *       the same bytes.
 *   E3. An answer or refusal that breaks the contract rolls the effect back.
 */
import { assert, HoldfastError, isHoldfastError } from '../../errors/index.ts'
import type { Handler, SqlExecutor } from '../../model/index.ts'
import {
  type Claim,
  type Answer,
  type Effect,
  once,
  repliedBefore,
  fingerprint,
} from '../../execution/index.ts'
import { failureBehind, type Transaction } from '../../db/index.ts'
import { emitter, UnstorableEvent } from '../../outbox/index.ts'
import type { Site } from '../../context/index.ts'
import { type Answering, bodyFor, Refuser } from './serialize-response.ts'
import { ask } from './prepare-phase.ts'
import { askedIn, type Entrance, type Incoming, type Step } from './types.ts'
import type { Pressure } from './load-monitor.ts'
import { type Reply, reply } from '../protocol/problem-details.ts'
import { header } from '../protocol/headers.ts'

/** Executes the request. The last hop: it answers. */
export function execution(entrance: Entrance): Step {
  const { handlers } = entrance.site.service
  return {
    pass: (incoming) => {
      const asked = askedIn(incoming)
      const handler = handlers[asked.name]
      assert(handler !== undefined, `S2: ${asked.contract}.${asked.name} has a handler`)
      const perform = asked.kind === 'query' ? query : command
      return perform(entrance, incoming, handler)
    },
  }
}

function isPublic({ route }: Incoming): boolean {
  return route.kind === 'operation' && route.isPublic
}

function replyTo(incoming: Incoming, { status, reply: text, isReplayed }: Answer): Reply {
  const { degraded } = incoming
  const answered = reply(status, bodyFor(text, isPublic(incoming)), isReplayed)
  // What is replayed was made before, whatever was heard in vain this time.
  if (degraded !== undefined && !isReplayed) answered.headers[header.degraded] = degraded
  return answered
}

/** Lets a request wait for its turn, and refuses it where that took too long. */
export function turn({ site, pressure }: Entrance): Step {
  const { clock } = site.world
  const waited = async (incoming: Incoming, granted: Promise<void>): Promise<undefined> => {
    const sinceMs = clock.monotonicMs()
    const { stay } = incoming
    if (stay !== undefined) pressure.waits(stay)
    await granted
    const nowMs = clock.monotonicMs()
    const waitedMs = nowMs - sinceMs
    if (stay !== undefined) pressure.waited(stay, 'queue', waitedMs)
    refuseLate(incoming, pressure, { nowMs, waitedMs, awaited: 'its turn' })
  }
  return {
    pass: (incoming) => {
      const granted = pressure.turns.take(incoming.stay ?? incoming)
      return granted === undefined ? undefined : waited(incoming, granted)
    },
  }
}

/** Any handler, seen from the framework: its contexts were checked where it was declared. */
type Runs = Handler<never, never, unknown>

async function command(entrance: Entrance, incoming: Incoming, handler: Runs): Promise<Reply> {
  const { site } = entrance
  const claim = claimOf(incoming)
  if (claim !== undefined && handler.ask !== undefined) {
    const before = await repliedBefore(site, claim, incoming.deadline.remainingMs())
    if (before !== undefined) return replyTo(incoming, before)
  }
  const found =
    handler.ask === undefined
      ? undefined
      : await answersOfNeighbours(entrance, incoming, handler, claim)
  const { begun, timeoutMs } = waitsForSession(entrance, incoming)
  const answer = await once(site, { claim, timeoutMs }, async (tx) => {
    begun()
    return effectOf(site, incoming, handler, { tx, found })
  })
  return replyTo(incoming, answer)
}

/** What its neighbours say. How long they took is no work that is still to be done. */
async function answersOfNeighbours(
  entrance: Entrance,
  incoming: Incoming,
  handler: Runs,
  claim?: Claim,
): Promise<unknown> {
  const { clock } = entrance.site.world
  const sinceMs = clock.monotonicMs()
  const found = await ask(entrance, incoming, handler, claim)
  if (incoming.stay !== undefined) incoming.stay.askedMs = clock.monotonicMs() - sinceMs
  return found
}

/**
 * The claim under which the effect happens once; `undefined` if the command has no key.
 *
 * A key that the caller chose belongs to that caller, or one could read another's answer by guessing
 * it. A key that the contract derives from the input belongs to the thing it names, whoever asks.
 */
function claimOf(incoming: Incoming): Claim | undefined {
  const { key, caller, sent, input } = incoming
  if (key === undefined) return undefined
  const operation = askedIn(incoming)
  // Not per address: a client that retries from another network must get the stored response.
  const name = incoming.publicAddress === undefined ? caller : `public:${caller}`
  const owner = operation.kind === 'command' && operation.key === 'from-caller' ? `:${name}` : ''
  const scope = `call:${operation.contract}.${operation.name}${owner}`
  return { scope, id: key, fingerprint: fingerprint(sent, input) }
}

/** One run of a command's handler, in its transaction. */
async function effectOf(
  { service }: Site,
  incoming: Incoming,
  handler: Runs,
  { tx, found }: { readonly tx: SqlExecutor; readonly found: unknown },
): Promise<Effect> {
  const { input, key } = incoming
  const emitted = emitter(service.contract)
  const refuser = new Refuser(askedIn(incoming), isPublic(incoming))
  const { refuse } = refuser
  const context = { tx: service.db.over(tx), input, emit: emitted.emit, refuse, key, asked: found }
  try {
    // The handler was declared for this operation, this contract and this database.
    const result = await handler.run(context as never)
    const emissions = await emitted.collect()
    return { ...(await refuser.answer(result)), emissions }
  } catch (cause) {
    throw rollingBack(cause)
  }
}

async function query(entrance: Entrance, incoming: Incoming, handler: Runs): Promise<Reply> {
  const { database, service } = entrance.site
  const found =
    handler.ask === undefined ? undefined : await answersOfNeighbours(entrance, incoming, handler)
  const { isolation = 'read committed' } = service.db
  const { begun, timeoutMs } = waitsForSession(entrance, incoming)
  const bounds = { timeoutMs, readOnly: true, isolation }
  const answering = await database.transaction(bounds, (tx) => {
    begun()
    return answerOf(service, incoming, handler, { tx, found })
  })
  return replyTo(incoming, { ...answering, isReplayed: false })
}

/** One run of a query's handler, in its transaction. Answers at once where the handler does. */
async function answerOf(
  { db }: Site['service'],
  incoming: Incoming,
  handler: Runs,
  { tx, found }: { readonly tx: Transaction; readonly found: unknown },
): Promise<Answering> {
  const refuser = new Refuser(askedIn(incoming), isPublic(incoming))
  const { refuse } = refuser
  const context = { db: db.over(tx), input: incoming.input, refuse, asked: found }
  try {
    // The handler was declared for this operation and this database.
    const result = handler.run(context as never)
    const answering = refuser.answer(isThenable(result) ? await result : result)
    return answering instanceof Promise ? await answering : answering
  } catch (cause) {
    throw rollingBack(cause)
  }
}

/** What `await` would wait for: a promise, or a query of a library that runs when somebody waits for it. */
function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && 'then' in value
}

/** A transaction that is to begin. */
interface Waiting {
  /** What is left for it. */
  readonly timeoutMs: number
  /** Call it when the transaction begins. @throws HF_DEADLINE_EXHAUSTED (effect none) */
  readonly begun: () => void
}

/**
 * Tells the admission how long a transaction waited before its handler ran. Who waited too long to be
 * answered in time is refused then: its work would make the next one late, too.
 *
 * @throws HF_DEADLINE_EXHAUSTED (effect none) if nothing is left.
 */
function waitsForSession({ site, pressure }: Entrance, incoming: Incoming): Waiting {
  const { clock } = site.world
  const { stay } = incoming
  const sinceMs = clock.monotonicMs()
  const timeoutMs = incoming.deadline.atMs - sinceMs
  if (timeoutMs <= 0) {
    throw new HoldfastError('HF_DEADLINE_EXHAUSTED', {
      detail: 'the deadline passed before the transaction could begin',
    })
  }
  let hasBegun = false
  if (stay !== undefined) pressure.waits(stay)
  const begun = (): void => {
    const nowMs = clock.monotonicMs()
    const waitedMs = nowMs - sinceMs
    // A transaction that is repeated begins more than once, but the request has waited once.
    const isFirst = !hasBegun
    hasBegun = true
    if (stay !== undefined && isFirst) pressure.waited(stay, 'database', waitedMs)
    refuseLate(incoming, pressure, { nowMs, waitedMs, awaited: 'a session of the database' })
    if (stay !== undefined && isFirst) pressure.begins(stay, nowMs)
  }
  return { timeoutMs, begun }
}

interface Waited {
  readonly nowMs: number
  readonly waitedMs: number
  /** For what. */
  readonly awaited: string
}

/** Refuses a request that has waited for so long that its answer would come too late, or made room. */
function refuseLate(
  incoming: Incoming,
  pressure: Pressure,
  { nowMs, waitedMs, awaited }: Waited,
): void {
  const { stay, deadline } = incoming
  const neededMs = stay === undefined ? 0 : pressure.restMs(stay, nowMs)
  const leftMs = deadline.atMs - nowMs
  if (leftMs > 0 && leftMs >= neededMs && stay?.isDisplaced !== true) return
  throw new HoldfastError('HF_DEADLINE_EXHAUSTED', {
    detail: `after it had waited ${Math.round(waitedMs)} ms for ${awaited}, ${Math.max(0, Math.floor(leftMs))} ms were left, and it needs ${Math.ceil(neededMs)} ms`,
    advice: 'never',
  })
}

/**
 * What rolls a transaction back. What the database says passes unchanged, because it says what may be
 * tried again; all else that comes out of a handler is the handler's failure, whatever code it carries.
 */
function rollingBack(cause: unknown): HoldfastError {
  if (isHoldfastError(cause, 'HF_HANDLER_FAILED') || cause instanceof UnstorableEvent) return cause
  const isBadEvent = isHoldfastError(cause, 'HF_EVENT_INVALID')
  const failure = {
    detail: isBadEvent ? `${cause.code}: ${cause.detail}` : 'the handler threw',
    cause,
  }
  return failureBehind(cause) ?? new HoldfastError('HF_HANDLER_FAILED', failure)
}
