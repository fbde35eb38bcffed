/**
 * The keys of commands that a piece of work calls without naming one.
 *
 * Intuition: work that runs again after a crash sets out to do the same things. If each had a fresh key, a card
 * that was charged before the crash would be charged once more after it. So a key is made of what is the same
 * both times: which work it is, what it asks for, and how many equal ones it asked for before.
 *
 * Invariants:
 *   K1. Work that runs again names again the keys of all that it asks for again, in whatever order.
 *   K2. Within one run no two calls have the same key: who orders two equal things gets two.
 *
 * Rejected: the number of the call alone, which changes where calls overtake each other.
 */
import { createHash } from 'node:crypto'
import type { CallOptions, EdgeOperation } from '../../model/index.ts'
import type { Claim } from '../../execution/index.ts'
import { capture, canonicalJson } from '../../serialization/index.ts'

/** Names the keys of one run of a piece of work. */
export class WorkKeys {
  readonly #work: Claim
  /** How often each thing was asked for; made only where something is. */
  #times: Map<string, number> | undefined

  /** `work`: under what it happens once. */
  constructor(work: Claim) {
    this.#work = work
  }

  /** The options of a call, with its key if it needs one that nobody has chosen. */
  complete({ target, operation }: EdgeOperation, input: unknown, given: CallOptions): CallOptions {
    const isNameless = operation.kind === 'command' && operation.key === 'from-caller'
    if (!isNameless || given.key !== undefined) return given
    // Undeclared fields are not sent and may differ between runs, so they must not change the key.
    const sent = capture(operation.input, input, 'external input')
    // The `input` stage rejects this call.
    if (sent.issues !== undefined) return given
    const asked = `${target}.${operation.name} ${canonicalJson(sent.json)}`
    this.#times ??= new Map()
    const time = (this.#times.get(asked) ?? 0) + 1
    this.#times.set(asked, time)
    const { scope, id } = this.#work
    const intent = JSON.stringify([scope, id, asked, time])
    return { ...given, key: createHash('sha256').update(intent).digest('hex') }
  }
}
