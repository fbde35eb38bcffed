/**
 * A service that stops gives everything back: permits, requests, connections, ports and timers.
 *
 * Intuition: what leaks is noticed in production after weeks and in a simulation never, for a run takes a
 * minute. But a service that drains at the end of the run, as it would in a deploy, has no reason to hold
 * anything, so a ledger that is not zero then is a leak, however small.
 *
 * Invariants:
 *   S1. Only what lives is asked: the dead give nothing back, and need not.
 *   S2. It is asked once the world is calm, so nothing can be under way that would have ended by itself.
 *   S3. A timer of the program's own code is its own business: an `AbortSignal.timeout` that is no longer
 *       needed goes off some time, and nobody hears it. What others have yet to tell it is not
 *       its own, either.
 */
import type { HostLedger } from 'holdfast/internal'
import type { DatabaseServer } from '../database/server.ts'
import type { SimulatedNetwork } from '../network/network.ts'
import { type Incarnation, PROGRAM_TIMER } from '../process/process.ts'
import type { Schedule } from '../time/scheduler.ts'
import type { Breach } from './observed-message.ts'

/** A service that runs, and can be stopped. */
export interface Stoppable {
  stop(): Promise<void>
  ledger(): HostLedger
}

/** The same, and who runs it. */
export interface Running extends Stoppable {
  readonly incarnation: Incarnation
}

/** Where what a process holds can be seen. */
export interface Books {
  readonly schedule: Schedule
  readonly network: SimulatedNetwork
  readonly servers: ReadonlyMap<string, DatabaseServer>
}

const SENTENCE = 'a service that stops gives everything back'

/** Stops services, and tells what they kept. */
export class Stopping {
  readonly #running: readonly Running[]
  readonly #books: Books
  readonly #stopped = new Set<Running>()

  constructor(running: readonly Running[], books: Books) {
    this.#running = running
    this.#books = books
    for (const each of running) this.#stop(each)
  }

  /** True once all of them have said that they stopped. */
  get isOver(): boolean {
    return this.#stopped.size === this.#running.length
  }

  /** The first service that kept something. */
  get breach(): Breach | undefined {
    return this.#running.map((each) => this.#breachOf(each)).find((each) => each !== undefined)
  }

  #stop(running: Running): void {
    const { incarnation } = running
    const stopped = (): void => void this.#stopped.add(running)
    const failed = (error: unknown): void => incarnation.failed(error)
    const run = (): void => void running.stop().then(stopped, failed)
    this.#books.schedule.at({ afterUs: 0, actor: incarnation, label: 'stop', run })
  }

  #breachOf(running: Running): Breach | undefined {
    const { name, process } = running.incarnation
    const { permits } = running.ledger()
    const leaking = permits.find(({ taken }) => taken > 0)
    const edge = leaking === undefined ? process.service : `${process.service}>${leaking.target}`
    const kept = [
      ...this.#keptBy(running),
      ...(this.#stopped.has(running) ? [] : ['it never stopped']),
    ]
    if (kept.length === 0) return undefined
    return { edge, sentence: SENTENCE, detail: `${name} has stopped, but ${kept.join('; ')}` }
  }

  #keptBy(running: Running): readonly string[] {
    const { incarnation } = running
    const { schedule, network, servers } = this.#books
    const { inFlight, permits } = running.ledger()
    const timers = schedule.pendingOf(incarnation).filter(isOwn)
    const connections = [...servers.values()].map((server) => server.heldBy(incarnation))
    return [
      ...permits
        .filter(({ taken }) => taken > 0)
        .map(({ target, taken }) => `calls to ${target} still hold ${taken} of its permits`),
      ...counted(inFlight, 'requests are still in its hands'),
      ...counted(
        connections.reduce((sum, each) => sum + each, 0),
        'database connections are open',
      ),
      ...counted(
        timers.length,
        `things are still to happen to it (${[...new Set(timers)].join(', ')})`,
      ),
      ...network.heldBy(incarnation),
    ]
  }
}

/** What others have yet to tell it has the number of a message or statement: `reply orders#12`. */
function isOwn(label: string): boolean {
  return label !== PROGRAM_TIMER && !/#\d+$/.test(label)
}

function counted(count: number, what: string): readonly string[] {
  return count === 0 ? [] : [`${count} ${what}`]
}
