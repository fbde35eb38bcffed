/**
 * Keeps this release live, and lists the sagas that a stopped release left behind as stuck if this
 * one cannot continue them. Without it, a saga that sleeps would look healthy until it woke up.
 *
 * A saga that is marked is also woken, so a release that can continue it clears the mark.
 */
import type { ServiceContext } from '../../execution/context/index.ts'
import { isHeldSql, isOwnedSql } from '../../db/index.ts'
import { isHoldfastError } from '../../base/errors/index.ts'
import { Deadline } from '../../base/time/index.ts'
import { BackgroundLoop } from '../../execution/background/index.ts'
import {
  CANNOT_CONTINUE,
  HEARTBEAT_MS,
  type Registered,
  type Release,
  type StoredSaga,
} from './releases.ts'
import { WAKE_SQL } from './store.ts'
import { loadState } from './values.ts'

/** How often the definitions are read while another release is live. */
const WATCH_MS = 1_000

const PAGE_ROWS = 100

/** A page can skip many finished sagas, but must not let the heartbeat expire. */
const PAGE_TIMEOUT = { timeoutMs: 15_000 }

interface Candidate extends StoredSaga {
  readonly token: number
}

const keyOf = ({ name, hash }: Registered): string => `${name}/${hash}`

/** Runs beside the worker's loop, so that a long scan delays no claim. */
export class StrandedSagaMonitor {
  readonly #serviceContext: ServiceContext
  readonly #release: Release
  readonly #loop: BackgroundLoop
  /** When each definition had last run at the time that its sagas were examined. */
  readonly #examined = new Map<string, number>()
  #nextHeartbeat: Deadline

  constructor(serviceContext: ServiceContext, release: Release) {
    this.#serviceContext = serviceContext
    this.#release = release
    this.#loop = new BackgroundLoop(serviceContext, {
      name: 'saga worker',
      step: () => this.#watch(),
    })
    this.#nextHeartbeat = Deadline.in(serviceContext.world.clock, HEARTBEAT_MS)
  }

  start(): void {
    // These are the usual leftovers of earlier deploys, and this release has all of their steps.
    const { sagas } = this.#serviceContext.service
    const superseded = sagas.flatMap((saga) =>
      this.#release.supersedes(saga).map((hash) => `${saga.name}/${hash}`),
    )
    for (const other of this.#release.others) {
      if (!other.isLive && superseded.includes(keyOf(other)))
        this.#examined.set(keyOf(other), other.lastRanMs)
    }
    this.#loop.start(this.#nextDelayMs())
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  async #watch(): Promise<number> {
    await (this.#takeHeartbeat() ? this.#release.loadWithHeartbeat() : this.#release.load())
    for (const other of this.#release.others) {
      if (!other.isLive && !this.#isExamined(other)) await this.#examine(other)
    }
    return this.#nextDelayMs()
  }

  #nextDelayMs(): number {
    const isWatching = this.#release.others.some((other) => !this.#isExamined(other))
    return Math.min(isWatching ? WATCH_MS : Infinity, this.#nextHeartbeat.remainingMs())
  }

  /** Returns true if a heartbeat is due, and schedules the next one. */
  #takeHeartbeat(): boolean {
    if (!this.#nextHeartbeat.hasPassed()) return false
    this.#nextHeartbeat = Deadline.in(this.#serviceContext.world.clock, HEARTBEAT_MS)
    return true
  }

  #isExamined(other: Registered): boolean {
    return this.#examined.get(keyOf(other)) === other.lastRanMs
  }

  async #examine(other: Registered): Promise<void> {
    const { database, service } = this.#serviceContext
    const isDeclared = service.sagas.some(({ name }) => name === other.name)
    // A live release that declares the saga is the better judge.
    if (
      !isDeclared &&
      this.#release.others.some(({ name, isLive }) => isLive && name === other.name)
    )
      return
    for (let after: string | undefined = ''; after !== undefined;) {
      if (this.#loop.isStopping) return
      if (this.#takeHeartbeat()) await this.#release.heartbeat()
      const { rows }: { rows: readonly Candidate[] } = await database.query<Candidate>(
        `select id, token, definition, progress from hf.saga
         where name = $1 and id > $3 and definition = $2 and expires_at is null and ${isOwnedSql()}
           and not starts_with(coalesce(stuck_reason, ''), $4)
         order by id limit ${PAGE_ROWS}`,
        [other.name, other.hash, after, CANNOT_CONTINUE],
        PAGE_TIMEOUT,
      )
      for (const row of rows) {
        const problem = await this.#findProblem(other, row)
        if (problem !== undefined) await this.#mark(other.name, row, CANNOT_CONTINUE + problem)
      }
      after = rows[PAGE_ROWS - 1]?.id
    }
    this.#examined.set(keyOf(other), other.lastRanMs)
  }

  async #findProblem({ name }: Registered, stored: StoredSaga): Promise<string | undefined> {
    const saga = this.#serviceContext.service.sagas.find((each) => each.name === name)
    if (saga === undefined) return 'it does not declare it'
    const { problem } = await this.#release.takeOver(saga, stored)
    try {
      if (problem === undefined) await loadState(saga, stored.progress)
      return problem
    } catch (error) {
      if (isHoldfastError(error, 'HF_SAGA_INVALID')) return error.detail
      throw error
    }
  }

  async #mark(saga: string, { id, token }: Candidate, detail: string): Promise<void> {
    const { database, service, onTelemetry } = this.#serviceContext
    const { rowCount } = await database.query(
      `update hf.saga as saga set stuck_reason = $4, ${WAKE_SQL}
       where name = $1 and id = $2 and token = $3 and stuck_reason is distinct from $4 and ${isHeldSql()}`,
      [saga, id, token, detail],
    )
    if (rowCount === 0) return
    const source = { service: service.name, saga, id, step: undefined, traceId: undefined }
    onTelemetry({ type: 'saga', ...source, change: 'stuck', detail })
  }
}
