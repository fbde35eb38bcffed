/**
 * Keeps an instance's copy of the operator overrides up to date.
 *
 * The watcher is idle nearly always, so it shares the probe of `idle-backoff.ts` and needs no
 * statement of its own. If a database cannot be read, what it had last still applies.
 */
import { BackgroundLoop } from '../../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../../runtime/background/background-worker.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import {
  ActiveOverride,
  describeLimits,
  describeSelector,
  type OperatorOverride,
  OperatorOverrides,
  overrideKey,
} from '../../runtime/active-overrides.ts'
import { createLogger } from '../../telemetry/logger.ts'
import {
  appendStatement,
  FINGERPRINT_SQL,
  groupChanges,
  mergeChanges,
  OVERRIDE_MS_MAX,
  OVERRIDE_TIMEOUT,
  type OverrideLog,
  readOverrideLog,
  selectInForce,
} from './store.ts'

const POLL_MS = 3_000

/** Only its own process can change an embedded database, and that wakes the watcher. */
const EMBEDDED_POLL_MS = 600_000

/** The overrides of one process, which the watchers of all its databases keep up to date. */
export class WatchedOverrides extends OperatorOverrides {
  /** The latest log of each database. */
  readonly logs: Map<OverrideWatcher, OverrideLog> = new Map()

  /** Reads the overrides that this process has just changed. After a failure, its next poll does. */
  async refresh(): Promise<void> {
    const watchers = [...this.logs.keys()]
    await Promise.allSettled(watchers.map((each) => each.verify()))
    for (const each of watchers) each.wake()
  }
}

/** Watches one database. */
export class OverrideWatcher implements BackgroundWorker {
  readonly #context: Runtime
  readonly #overrides: OperatorOverrides
  readonly #logs: Map<OverrideWatcher, OverrideLog>
  readonly #loop: BackgroundLoop
  readonly #pollMs: number

  constructor(context: Runtime, overrides: WatchedOverrides) {
    this.#context = context
    this.#overrides = overrides
    this.#logs = overrides.logs
    this.#pollMs = context.database.exclusive ? EMBEDDED_POLL_MS : POLL_MS
    this.#loop = new BackgroundLoop(context, {
      name: 'overrides',
      step: () => this.#step(),
      idle: {
        dueAt: (bind) =>
          `case when ${FINGERPRINT_SQL} <> ${bind(this.#findMissed().length > 0 ? '' : this.#logs.get(this)?.fingerprint)} then now() end`,
      },
      abandonMs: 1_000,
    })
  }

  /** An instance reads the overrides before it does any work. */
  verify(): Promise<void> {
    return this.#read()
  }

  start(): void {
    this.#loop.start(this.#pollMs)
  }

  /** Reads the overrides now, because this process has changed them. */
  wake(): void {
    this.#loop.wake()
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  async #step(): Promise<number> {
    await this.#read()
    const missed = this.#findMissed()
    if (missed.length > 0) {
      await this.#context.database.queryAll(missed.map(appendStatement), OVERRIDE_TIMEOUT)
      await this.#read()
    }
    return this.#pollMs
  }

  /** Returns the changes that only other shards have. An instance may later reach no shard but this one. */
  #findMissed(): readonly OperatorOverride[] {
    const own = this.#logs.get(this)
    if (own === undefined || this.#logs.size === 1) return []
    const ids = new Set(own.changes.map(({ id }) => id))
    const all = mergeChanges([...this.#logs.values()])
    // An old change still matters if it begins or ends a pause without an expiry.
    const groups = groupChanges(all)
    const inForce = [all, mergeChanges([own])].flatMap((each) => selectInForce(each, own.nowMs))
    const deciding = new Set(inForce.map((each) => groups.get(overrideKey(each))?.at(-1)?.id))
    return all.filter(
      ({ id, startsAtMs }) =>
        !ids.has(id) && (startsAtMs > own.nowMs - OVERRIDE_MS_MAX || deciding.has(id)),
    )
  }

  async #read(): Promise<void> {
    const log = await readOverrideLog(this.#context.database)
    const nowMs = this.#context.world.clock.monotonicMs()
    const known = new Set(this.#overrides.list(-Infinity).map(({ stored }) => stored.id))
    const inForce = selectInForce(mergeChanges([...this.#logs.set(this, log).values()]), log.nowMs)
    this.#overrides.replace(
      inForce.map((each) => new ActiveOverride(each, nowMs + each.endsAtMs - log.nowMs)),
    )
    for (const each of inForce.filter(({ id }) => !known.has(id)))
      createLogger(this.#context).warn(
        `an override applies to ${describeSelector(each)}: ${describeLimits(each)}`,
      )
  }
}
