/**
 * The outbox and the inbox in a transaction that somebody else opened: for services that do not run in
 * a host, or not yet.
 *
 * Intuition: all that the two need is to run a statement in the transaction that has the effect. Who
 * began it, and who commits it, is the user's own business.
 *
 * Invariants:
 *   T1. The rows of an event exist if and only if the user's transaction commits.
 *   T2. What runs under a key has its effect once per key while the key is kept; a later run gets what
 *       the first gave. At the isolation level READ COMMITTED.
 *   T3. Nothing is begun, committed or rolled back here.
 *   T4. The bound of a backlog is kept as for a handler's events (`backlog.ts`), measured in the user's
 *       transaction, about once a second. What is emitted counts until the next measurement, also if the
 *       user does not commit it.
 *   T5. A key that was given up before its work came has no effect, and one whose work was done keeps it.
 *
 * Emit last: the lock of an event's key is held from there to the commit.
 */
import { HoldfastError } from '../errors/index.ts'
import {
  type Contract,
  describeIssues,
  type Emit,
  type EmitOptions,
  type SqlExecutor,
  type System,
  unchecked,
} from '../model/index.ts'
import { claim, forestall, keepReply, prior } from './inbox.ts'
import type { World } from '../world/index.ts'
import { capture } from '../serialization/index.ts'
import { Gauge, emitter, flush } from '../outbox/index.ts'

/** `outbox.placed(executor, order)`: one function for each event that the contract declares. */
export type Outbox<C extends Contract> = {
  readonly [K in keyof Emit<C>]: (
    executor: SqlExecutor,
    ...emitted: Parameters<Emit<C>[K]>
  ) => Promise<Emitted>
}

/** What became of an event that was emitted. */
export interface Emitted {
  /** The edges whose subscriber misses it: their backlog is full, and the contract says `shed`. */
  readonly shed: readonly string[]
}

/**
 * The outbox of the service that keeps `contract`, whose events go to their subscribers in `system`.
 *
 * The service's host, over the same database, carries them; it finds them within a second. Make it once for
 * each database: it remembers how much waits there.
 *
 * @throws HF_DECLARATION_INVALID if the service is not in the system.
 */
export function outboxOf<C extends Contract>(
  contract: C,
  { system, world }: { readonly system: System; readonly world: Pick<World, 'clock' | 'random'> },
): Outbox<C> {
  const { name, operations } = contract['~contract']
  const service = system.services.find((each) => each.name === name)
  if (service === undefined) {
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `system '${system.name}' has no service '${name}', so nobody would carry its events`,
    })
  }
  // Stands for the user's database, which only the gauge must tell from others.
  const database = {}
  // Whether the user commits is not known here, so nothing is stated and nobody is woken.
  const site = { service, system, world, database, observe: () => {}, wake: () => {} }
  const edges = system.eventEdges.filter(({ source }) => source === name)
  const gauge = new Gauge({ database, clock: world.clock }, edges, contract)
  const emit =
    (event: string) =>
    async (executor: SqlExecutor, payload: unknown, options?: EmitOptions): Promise<Emitted> => {
      const emitted = emitter(contract)
      emitted.emit[event]?.(payload, options)
      const emissions = await emitted.collect()
      await gauge.readIn(executor)
      const flushed = await flush(site, executor, emissions)
      flushed.committed()
      return { shed: flushed.shed }
    }
  const events = Object.keys(operations).filter((each) => operations[each]?.kind === 'event')
  // Object.fromEntries forgets which key has which event; the line above kept it.
  return Object.fromEntries(events.map((each) => [each, emit(each)])) as unknown as Outbox<C>
}

/** What came of work under a key. */
export interface OnceResult<T> {
  readonly value: T
  /** True if an earlier transaction had done it, and `value` is what that one gave. */
  readonly isReplayed: boolean
}

/** Of the keys of `once`. */
const SCOPE = 'once'

const ANY_JSON = unchecked()

/**
 * Does `work` once per key, in the transaction of `executor`. The key is kept for a year. A concurrent run
 * with the same key waits until this transaction has ended.
 *
 * `value` must be JSON: it is kept beside the key. If `work` throws, roll the transaction back.
 *
 * @throws HF_KEY_CANCELLED (effect none) if the key was given up.
 * @throws HF_HANDLER_FAILED (effect none) if a replay could not return the same value, such as a `Date`.
 */
export async function onceIn<T>(
  executor: SqlExecutor,
  key: string,
  work: () => Promise<T>,
): Promise<OnceResult<T>> {
  const wanted = { scope: SCOPE, id: key }
  if (await claim(executor, wanted)) {
    const value = await work()
    const stored = capture(ANY_JSON, value, 'output')
    if (stored.issues !== undefined) {
      throw new HoldfastError('HF_HANDLER_FAILED', {
        detail: `the result of \`once\` cannot be stored for a replay: ${describeIssues(stored.issues)}`,
        fix: 'Return plain JSON data, and roll the transaction back.',
        cause: stored.cause,
      })
    }
    const reply = JSON.stringify({ value: stored.json })
    await keepReply(executor, wanted, { status: 200, reply })
    return { value, isReplayed: false }
  }
  const found = await prior(executor, wanted)
  if (found?.state !== 'done' || found.reply === undefined) {
    throw new HoldfastError('HF_KEY_CANCELLED', { detail: `the key '${key}' was given up` })
  }
  const kept: unknown = JSON.parse(found.reply)
  // The same key is the same work: what it gave then has the type that it gives now.
  return { value: Reflect.get(Object(kept), 'value') as T, isReplayed: true }
}

/**
 * Gives a key up before its work has come, in the transaction of `executor`: a late `once` with it then throws
 * HF_KEY_CANCELLED and does nothing. False if the work was done already; then nothing is changed.
 */
export async function cancelIn(executor: SqlExecutor, key: string): Promise<boolean> {
  const wanted = { scope: SCOPE, id: key }
  return (await forestall(executor, wanted)) || (await prior(executor, wanted))?.state === 'void'
}
