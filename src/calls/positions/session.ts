/**
 * Keeps the position token of one caller: a request that is being handled, a run of background work,
 * or a standalone client. Generated clients implement the same rules.
 *
 * Invariants:
 *   reported-position-replaces-the-entry: A service reports a position only if it supersedes the one that the request
 *     carried. The report therefore replaces that entry, even if it is smaller, as it is after a failover.
 *   concurrent-reports-keep-later-position: If the entry has changed since the request was sent, the later position is
 *     kept.
 *   caller-positions-are-never-echoed: `changes` contains no position that came from the caller. A forged position is
 *     therefore never returned, and cannot reach a cache that other users read.
 */
import { ReceiptSet } from './receipts.ts'
import { EMPTY_TOKEN, type Position, type PositionToken, TOKEN_ENTRIES_MAX } from './token.ts'

/** The positions of one caller. */
export class PositionSession {
  /** The caller's events that read models may not have applied yet. */
  readonly receipts: ReceiptSet
  readonly #initial: PositionToken
  #token: PositionToken

  constructor(initial: PositionToken = EMPTY_TOKEN, receipts: ReceiptSet = new ReceiptSet()) {
    this.receipts = receipts
    this.#initial = initial
    this.#token = initial
  }

  /** The current token. It is immutable. */
  get token(): PositionToken {
    return this.#token
  }

  /** Replaces the position of a service. In a full token, the oldest entry makes room. */
  set(service: string, position: Position): void {
    const others = [...this.#token].filter(([name]) => name !== service)
    // The copy has an identity of its own, by which `absorb` and `changes` recognize a change.
    this.#token = new Map([...others.slice(1 - TOKEN_ENTRIES_MAX), [service, { ...position }]])
  }

  /** Makes later reads of these services include everything that has happened until then. */
  setLatest(services: readonly string[]): void {
    for (const service of services) this.set(service, { kind: 'latest' })
  }

  /** Adds the token of a response to a request that carried `sent`. */
  absorb(received: PositionToken, sent: PositionToken): void {
    for (const [service, position] of received) {
      const current = this.#token.get(service)
      if (current === undefined || current === sent.get(service) || !isLater(current, position))
        this.set(service, position)
    }
  }

  /** Returns the entries that were set since the session began. */
  changes(): PositionToken {
    if (this.#token === this.#initial) return EMPTY_TOKEN
    return new Map([...this.#token].filter(([name, at]) => at !== this.#initial.get(name)))
  }
}

function isLater(one: Position, other: Position): boolean {
  if (other.kind === 'latest') return false
  if (one.kind === 'latest') return true
  if (one.cluster !== other.cluster) return false
  return one.timeline === other.timeline ? one.lsn > other.lsn : one.timeline > other.timeline
}
