/**
 * One key, one effect: a command is executed once for each key, and an event once for each consumer.
 *
 * Intuition: a repeated command is answered with the kept reply, and says so in a header; whoever answers
 * one key twice without it has acted twice. The answer is seen where it leaves, so also one that is lost.
 *
 * Invariants:
 *   E1. Only our own services are judged: a foreign one may see keys as it likes.
 *   E2. A key that the caller chose belongs to that caller, a derived one to the operation.
 *   E3. A refusal is no effect.
 *   E4. Where a database went back in time, only what was begun after that counts: the rest is lost with it, even if
 *       it is answered later, by a process that had stood still.
 */
import {
  header,
  type Operation,
  type System,
  type Fact,
  type WireResponse,
} from 'holdfast/internal'
import { operationAt } from '../shrink/operations.ts'
import { type Breach, edgeOf, type Monitor, remember, type Sight } from './observed-message.ts'

const SENTENCE = 'one key has one effect'

/** Watches who acted for which key. */
export class Effects implements Monitor {
  readonly #system: System
  readonly #nowMs: () => number
  /** By service: what it did, and for whom first. */
  readonly #done = new Map<string, Map<string, string>>()

  /** When the work for a request was begun first. */
  readonly #begunMs = new WeakMap<Sight, number>()
  /** When the database of a service last went back. */
  readonly #backMs = new Map<string, number>()

  constructor(system: System, nowMs: () => number) {
    this.#system = system
    this.#nowMs = nowMs
  }

  served(sight: Sight): void {
    if (!this.#begunMs.has(sight)) this.#begunMs.set(sight, this.#nowMs())
  }

  answered(sight: Sight, { status, headers }: WireResponse): Breach | undefined {
    const key = sight.request.headers[header.key]
    if (key === undefined || status >= 300 || headers[header.replayed] === 'true') return undefined
    const operation = this.#keyed(sight)
    if (operation === undefined) return undefined
    const { name } = operation
    if (this.#isLost(sight.target.service, this.#begunMs.get(sight))) return undefined
    const owner = operation.key === 'from-caller' ? sight.request.headers[header.caller] : 'anybody'
    return this.#acted(sight.target.service, `${name} ${owner} ${key}`, {
      edge: edgeOf(sight),
      words: `${sight.target.service}.${name} was executed twice for the key ${key}`,
    })
  }

  heard(fact: Fact): Breach | undefined {
    if (fact.fact !== 'consumed' || fact.duplicate) return undefined
    const { service, edge, event, id, tookMs } = fact
    if (this.#isLost(service, this.#nowMs() - tookMs)) return undefined
    const words = `${service} consumed the event ${event} ${id} twice`
    return this.#acted(service, `${edge} ${id}`, { edge, words })
  }

  /** What a service did is lost with its database, and may be done again. */
  forget(service: string): void {
    this.#done.delete(service)
    this.#backMs.set(service, this.#nowMs())
  }

  #isLost(service: string, begunMs = Infinity): boolean {
    return begunMs <= (this.#backMs.get(service) ?? -Infinity)
  }

  #acted(
    service: string,
    what: string,
    { edge, words }: { readonly edge: string; readonly words: string },
  ): Breach | undefined {
    const done = this.#done.get(service) ?? new Map<string, string>()
    this.#done.set(service, done)
    const first = done.get(what)
    if (first === undefined) remember(done, what, edge)
    if (first === undefined) return undefined
    const ways = first === edge ? `both over ${edge}` : `first over ${first}, now over ${edge}`
    return { edge, sentence: SENTENCE, detail: `${words}, ${ways}` }
  }

  #keyed({ target, request }: Sight): (Operation & { readonly kind: 'command' }) | undefined {
    const isOurs = this.#system.services.some(({ name }) => name === target.service)
    const operation = isOurs ? operationAt(this.#system, target.service, request) : undefined
    return operation?.kind === 'command' && operation.key !== undefined ? operation : undefined
  }
}
