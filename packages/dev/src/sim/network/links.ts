/**
 * The links between simulated processes, and their temporary faults: partitions, added latency and
 * misrouted names.
 *
 * A link has a direction, such as `orders>payments`, because each direction of a real network can
 * fail independently. A cut link drops messages without notifying the sender.
 *
 * Invariants:
 *   link-faults-end: Every link fault ends when it expires or when `heal` is called.
 *   overlapping-link-faults-merge: Two faults of the same kind on one link last until the later one expires.
 */
import type { Process } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

/** What a misrouted host name resolves to: nothing, or the wrong process. */
export type Misroute = 'unknown' | Process

interface LinkFault<Value> {
  readonly value: Value
  readonly untilUs: number
}

/** The state of all links in one run. */
export class Links {
  readonly #scheduler: Scheduler
  readonly #cut = new Map<string, LinkFault<true>>()
  readonly #slow = new Map<string, LinkFault<number>>()
  readonly #misroutes = new Map<string, LinkFault<Misroute>>()

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** Cuts the link between two processes in both directions. */
  cut(one: string, other: string, forMs: number): void {
    this.cutOneWay(one, other, forMs)
    this.cutOneWay(other, one, forMs)
  }

  /** Cuts the link from one process to another, but not the reverse direction. */
  cutOneWay(from: string, to: string, forMs: number): void {
    this.#scheduler.note(`${from}>${to}`, 'partition', `${forMs.toFixed(0)} ms`)
    this.#addFault(this.#cut, `${from}>${to}`, { value: true, forMs })
  }

  /** Returns true while messages from `from` to `to` are dropped. */
  isCut(from: string, to: string): boolean {
    return this.#activeFault(this.#cut, from, to) !== undefined
  }

  /** Adds `extraMs` of latency to every message between two processes. */
  slow(one: string, other: string, { extraMs, forMs }: { extraMs: number; forMs: number }): void {
    const detail = `${extraMs.toFixed(0)} ms of extra latency for ${forMs.toFixed(0)} ms`
    this.#scheduler.note(`${one}|${other}`, 'slow', detail)
    for (const link of [`${one}>${other}`, `${other}>${one}`]) {
      this.#addFault(this.#slow, link, { value: extraMs * 1_000, forMs })
    }
  }

  /** Returns the latency currently added to this link, in microseconds. */
  extraLatencyUs(from: string, to: string): number {
    return this.#activeFault(this.#slow, from, to) ?? 0
  }

  /** Makes the name of `to` resolve incorrectly for requests sent by `from`. */
  misroute(
    from: string,
    to: string,
    { destination, forMs }: { destination: Misroute; forMs: number },
  ): void {
    const where = destination === 'unknown' ? 'unknown host' : `to ${destination.name}`
    this.#scheduler.note(`${from}>${to}`, 'misroute', `${where} for ${forMs.toFixed(0)} ms`)
    this.#addFault(this.#misroutes, `${from}>${to}`, { value: destination, forMs })
  }

  /** Returns what the name of `to` currently resolves to for `from`, if it is misrouted. */
  findMisroute(from: string, to: string): Misroute | undefined {
    return this.#activeFault(this.#misroutes, from, to)
  }

  /** Ends all link faults. */
  heal(): void {
    for (const faults of [this.#cut, this.#slow, this.#misroutes]) faults.clear()
  }

  #addFault<Value>(
    faults: Map<string, LinkFault<Value>>,
    link: string,
    { value, forMs }: { readonly value: Value; readonly forMs: number },
  ): void {
    const untilUs = this.#scheduler.nowUs + forMs * 1_000
    faults.set(link, { value, untilUs: Math.max(untilUs, faults.get(link)?.untilUs ?? 0) })
  }

  #activeFault<Value>(
    faults: ReadonlyMap<string, LinkFault<Value>>,
    from: string,
    to: string,
  ): Value | undefined {
    // This runs about ten times per message, and there is usually no fault on any link.
    if (faults.size === 0) return undefined
    const fault = faults.get(`${from}>${to}`)
    return fault !== undefined && fault.untilUs > this.#scheduler.nowUs ? fault.value : undefined
  }
}
