/**
 * Keeps two workers running, and crashes, pauses and replaces them until the faults end.
 */
import type { World } from '../../../../src/core/base/world/world.ts'
import type { Database } from '../../../../src/core/db/database.ts'
import type { BankClient } from './bank.ts'
import type { Request } from './ledger.ts'
import { SECONDS } from './program.ts'
import type { Keyring } from '../../../../src/core/encryption/keyring.ts'

/** What happens to the workers of a batch. */
export interface Faults {
  /** Without it, every worker has the last release. */
  readonly hasOldReleases: boolean
  readonly losesConnections: boolean
  /** Each hits the next worker that sends a request after the second `at`. `release` replaces that worker. */
  readonly workers: readonly {
    readonly kind: 'crash' | 'pause' | 'deploy'
    readonly at: number
    readonly release: number
  }[]
}

/** Sends a signal to a worker's process. */
export type Worker = (signal: 'SIGKILL' | 'SIGTERM' | 'SIGSTOP' | 'SIGCONT') => void

/** A database and a clock, on which simulated or real workers run. */
export interface Platform extends AsyncDisposable {
  readonly world: World
  readonly database: Database
  /** The keys of the clients and the operator. */
  readonly keyring?: Keyring | undefined
  /** Lets a second pass. */
  tick(losesConnections: boolean): Promise<void>
  start(release: number, bank: BankClient): Promise<Worker>
}

/** The release that fits every run. */
export const LAST_RELEASE = 3

/** Long enough for another worker to take over. */
const PAUSE_SECONDS = 9

/** The workers of a batch. */
export class Fleet {
  readonly injected: string[] = []
  readonly #platform: Platform
  readonly #bank: BankClient
  readonly #faults: Faults
  readonly #pending: Set<Faults['workers'][number]>
  readonly #releases = new Map<Worker, number>()
  readonly #resumeAt = new Map<Worker, number>()
  readonly #toStart: number[]
  #second = 0

  constructor(platform: Platform, bank: BankClient, faults: Faults) {
    this.#platform = platform
    this.#bank = bank
    this.#faults = faults
    this.#pending = new Set(faults.workers)
    this.#toStart = [1, 2]
  }

  /** Starts and resumes the workers that are due. It throws if a rollback or the repair is refused. */
  async update(second: number): Promise<void> {
    this.#second = second
    for (const [worker, at] of this.#resumeAt)
      if (at <= second && this.#resumeAt.delete(worker)) worker('SIGCONT')
    if (second >= SECONDS.faults) {
      this.#pending.clear()
      for (const [worker, release] of this.#releases)
        if (release < LAST_RELEASE) this.#replace(worker, 'SIGTERM', LAST_RELEASE)
    }
    for (const release of this.#toStart.splice(0))
      await this.#start(this.#faults.hasOldReleases ? release : LAST_RELEASE)
  }

  async #start(release: number): Promise<void> {
    let worker: Worker | undefined = undefined
    const request: BankClient['request'] = (each) => {
      if (worker !== undefined) this.#inject(worker, each)
      return this.#bank.request(each)
    }
    worker = await this.#platform.start(release, { ...this.#bank, request })
    this.#releases.set(worker, release)
  }

  #inject(worker: Worker, { isSingleAttempt }: Request): void {
    // A crash waits for the rare step that must not start again. Others are usually in flight beside it.
    const fault = [...this.#pending].find(
      ({ at, kind }) => at <= this.#second && (kind !== 'crash' || isSingleAttempt),
    )
    if (fault === undefined || !this.#releases.has(worker) || this.#resumeAt.has(worker)) return
    this.#pending.delete(fault)
    this.injected.push(fault.kind)
    if (fault.kind === 'pause') {
      worker('SIGSTOP')
      this.#resumeAt.set(worker, this.#second + PAUSE_SECONDS)
    } else this.#replace(worker, fault.kind === 'crash' ? 'SIGKILL' : 'SIGTERM', fault.release)
  }

  #replace(worker: Worker, signal: 'SIGKILL' | 'SIGTERM', release: number): void {
    worker(signal)
    this.#releases.delete(worker)
    this.#toStart.push(release)
  }
}
