/**
 * Leader election: competes for a lease, and runs some work for as long as it holds the lease.
 *
 * A term lasts from an acquisition until the work has ended. Each term has its own holder ID and
 * token, so work that outlives its term is fenced even if the same process leads again.
 *
 * Invariants:
 *   term-ends-at-local-deadline: The term's signal aborts at the local deadline of the lease, even while a renewal
 *     hangs.
 *   lease-outlasts-the-work: After a stop or a resignation, the lease is renewed until the work has ended, and is
 *     released only then. Work that ignores the signal for WORK_STOP_MS_MAX is abandoned, and its lease is left to
 *     expire.
 *   former-leaders-compete-again: A process whose term has ended competes again, after the others have had a turn.
 */
import { pause } from '../../core/base/async/pause.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import type { LeaderLease } from '../../core/model/leader-lease.ts'
import { uuid } from '../../core/base/world/random.ts'
import type { World } from '../../core/base/world/world.ts'
import { HeldLeases, type LeaseChange } from '../../core/db/leases/held-leases.ts'
import { leaseNameOf } from '../../core/db/leases/fence.ts'
import {
  type LeaderStore,
  leaderStores,
  type LeaderStoreOptions,
  verifyLeaseName,
} from './leader-store.ts'

/** One period of leadership. */
export interface Term {
  readonly lease: LeaderLease
  /** Aborts when the work must stop. */
  readonly signal: AbortSignal
  /** Aborts the signal. The lease is released when the work has ended. */
  resign(reason: Error): void
  /**
   * Returns false if the lease may have expired. After a pause, this is accurate before any timer
   * has fired.
   */
  isHeld(): boolean
}

/** Configures an election. */
export interface ElectionOptions extends Omit<LeaderStoreOptions, 'onRestore'> {
  readonly name: string
  /** The work of one term. The term ends when it returns or throws. */
  readonly work: (term: Term) => Promise<void>
  readonly onChange: (leaseName: string, change: LeaseChange) => void
  readonly onError: (error: unknown) => void
}

/** How long work may take to end after its signal has aborted. */
const WORK_STOP_MS_MAX = 30_000

/** The pause after a term, as a fraction of the TTL. It exceeds the polling interval (former-leaders-compete-again). */
const REST_RATIO = 0.5

/** Creates the error that ends a term. */
export function leaseLostError(name: string, reason: string): HoldfastError {
  return new HoldfastError('HF_LEASE_LOST', { detail: `leader '${name}': ${reason}` })
}

/** One process's participation in the election for one name. */
export class Election {
  readonly #options: ElectionOptions
  readonly #createStore: (id: string) => LeaderStore
  readonly #leaseName: string
  readonly #stopping = new AbortController()
  #running: Promise<void> | undefined

  constructor(options: ElectionOptions) {
    const detail = `leader '${options.name}': the database has been restored or has lost commits, so its fencing tokens now continue from a higher value`
    const onRestore = (): void => options.onError(new HoldfastError('HF_DB_RESTORED', { detail }))
    this.#options = options
    this.#createStore = leaderStores({ ...options, onRestore })
    this.#leaseName = leaseNameOf(options.name)
  }

  /** Call it before `start`. @throws HF_CONFIG_INVALID if another deployment has this name in etcd. */
  verify(): Promise<void> {
    return verifyLeaseName(this.#options, this.#leaseName)
  }

  start(): void {
    this.#running ??= this.#run()
  }

  /** Ends the current term, if any (lease-outlasts-the-work), and stops competing. */
  async stop(): Promise<void> {
    this.#stopping.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    const { world, ttlMs, name, onChange, onError } = this.#options
    const { signal } = this.#stopping
    while (!signal.aborted) {
      const store = this.#createStore(uuid(world.random, world.clock.wallMs()))
      // A term reports its own loss, as soon as the local deadline passes.
      const leases = new HeldLeases({ store, clock: world.clock, ttlMs })
      const token = await this.#waitForLease(leases)
      const ending =
        token === undefined || signal.aborted
          ? undefined
          : await this.#lead(leases, Object.freeze({ name, token, holder: store.holder, ttlMs }))
      if (ending !== 'abandoned') await leases.release().catch(onError)
      if (ending === 'finished') onChange(this.#leaseName, 'released')
      await pause(world, ttlMs * REST_RATIO, signal)
    }
  }

  /** Returns the token, or `undefined` if the election stops first. */
  async #waitForLease(leases: HeldLeases): Promise<bigint | undefined> {
    const { signal } = this.#stopping
    do {
      await this.#renew(leases)
      const lease = leases.get(this.#leaseName)
      if (lease !== undefined) return lease.token
    } while (await pause(this.#options.world, leases.nextRenewal.remainingMs(), signal))
    return undefined
  }

  async #renew(leases: HeldLeases): Promise<void> {
    await leases.renew(new Set([this.#leaseName])).catch(this.#options.onError)
  }

  /** Runs one term, and returns how it ended. */
  async #lead(leases: HeldLeases, lease: LeaderLease): Promise<'finished' | 'lost' | 'abandoned'> {
    const { world, name, work, onChange, onError } = this.#options
    onChange(this.#leaseName, 'acquired')
    const term = new ActiveTerm(world, lease, {
      remainingMs: () => {
        const current = leases.get(this.#leaseName)
        return current?.token === lease.token ? current.deadline.remainingMs() : 0
      },
      onLost: () => onChange(this.#leaseName, 'lost'),
    })
    const onStop = (): void => term.resign(leaseLostError(name, 'the process is stopping'))
    this.#stopping.signal.addEventListener('abort', onStop)
    let hasWorkEnded = false
    void (async () => work(term))()
      .catch((error: unknown) => {
        if (!isCausedByAbort(error, term.signal)) onError(error)
      })
      .finally(() => {
        hasWorkEnded = true
        term.end()
      })
    while (await pause(world, leases.nextRenewal.remainingMs(), term.ended)) {
      if (!term.isHeld()) await pause(world, WORK_STOP_MS_MAX, term.ended)
      else await this.#renew(leases)
      term.watchDeadline()
    }
    this.#stopping.signal.removeEventListener('abort', onStop)
    if (hasWorkEnded) return term.isHeld() ? 'finished' : 'lost'
    term.lose()
    onError(leaseLostError(name, `the work ignored its signal for ${WORK_STOP_MS_MAX} ms`))
    return 'abandoned'
  }
}

/** How a term observes its lease. */
interface LeaseWatch {
  /** Returns the time until the local deadline, or 0 if the lease is not held. */
  readonly remainingMs: () => number
  readonly onLost: () => void
}

class ActiveTerm implements Term {
  readonly lease: LeaderLease
  readonly #world: World
  readonly #watch: LeaseWatch
  readonly #aborted = new AbortController()
  readonly #ended = new AbortController()
  #isLost = false
  #cancelDeadline: (() => void) | undefined
  #cancelAbandon: (() => void) | undefined

  constructor(world: World, lease: LeaderLease, watch: LeaseWatch) {
    this.lease = lease
    this.#world = world
    this.#watch = watch
    this.watchDeadline()
  }

  get signal(): AbortSignal {
    return this.#aborted.signal
  }

  /** Aborts when the work has ended or has been abandoned. */
  get ended(): AbortSignal {
    return this.#ended.signal
  }

  isHeld(): boolean {
    if (this.#watch.remainingMs() <= 0) this.lose()
    return !this.#isLost
  }

  resign(reason: Error): void {
    if (this.signal.aborted) return
    this.#cancelAbandon = this.#world.timers.after(WORK_STOP_MS_MAX, () => this.end())
    this.#aborted.abort(reason)
  }

  lose(): void {
    if (this.#isLost) return
    this.#isLost = true
    this.#watch.onLost()
    this.resign(leaseLostError(this.lease.name, 'the lease could not be renewed in time'))
  }

  /** Sets the timer for the current deadline (term-ends-at-local-deadline). */
  watchDeadline(): void {
    this.#cancelDeadline?.()
    if (this.ended.aborted || !this.isHeld()) return
    this.#cancelDeadline = this.#world.timers.after(this.#watch.remainingMs(), () => this.lose())
  }

  end(): void {
    // This also stops tasks that the work has left behind.
    this.#aborted.abort(leaseLostError(this.lease.name, 'the term has ended'))
    this.#cancelDeadline?.()
    this.#cancelAbandon?.()
    this.#ended.abort()
  }
}

/** True if the error only reports that the signal has aborted. */
export function isCausedByAbort(error: unknown, signal: AbortSignal): boolean {
  if (!signal.aborted) return false
  return error === signal.reason || (isError(error) && error.cause === signal.reason)
}
