/**
 * Keeps the lease of an item whose attempt has ended although its function is still running, as after `drain`.
 *
 * The attempt leaves such an item `running` without an owner (`holdForFunction`). The function can then commit nothing,
 * the item counts against the limits, and the expiry of its lease is not a crash.
 *
 * Invariants:
 *   lease-lasts-while-function-runs: The lease is renewed until the function returns or the process ends. Another
 *     worker then ends it, if the worker has a lifeline (`lifeline.ts`).
 *   abandoned-functions-let-the-process-exit: Between two renewals, a stopped worker has no connection or timer
 *     that keeps the process alive.
 *   only-the-same-hold-is-renewed: A renewal applies only while the item's latest record is that of the same attempt.
 */
import { isHeldSql } from '../db/bucket-fence.ts'
import type { Database } from '../db/database.ts'
import type { Runtime } from '../runtime/runtime.ts'
import type { AbandonedFunction, ClaimedItem, WorkTable } from './kind.ts'
import { leaseMsOf } from './lease-duration.ts'
import { select } from './periodic-statements.ts'
import { type Release, renewSql, setStatusSql } from './transitions.ts'

/** The renewals within the length of a lease. Some of them can fail. */
const RENEWALS_PER_LEASE = 5

const TIMEOUT = { timeoutMs: 3_000 }

/** Returns the part of a release that leaves an item to this module. It needs the attempt's record in the history. */
export function holdForFunction(context: Runtime): Pick<Release, 'status' | 'due'> {
  return { status: 'running', due: { inMs: leaseMsOf(context) } }
}

/** `$1` lists the items as JSON. A locked item is skipped. */
const updateSql = ({ table }: WorkTable, assignments: string): string => `
  update hf.${table} as item
  set ${assignments}
  from
    json_to_recordset($1::text::json) as held(name text, tenant text, id uuid, attempt int, "leaseMs" float8),
    lateral (
      select ctid
      from hf.${table}
      where (name, tenant, id) = (held.name, held.tenant, held.id)
        and status = 'running'
        and owner is null
        and (attempt_history -> -1 ->> 'attempt')::int = held.attempt
      for no key update skip locked
    ) as locked
  where item.ctid = locked.ctid
    and ${isHeldSql('item.bucket')}`

/** Each renewal is a setback, so that the item counts as stuck if its function goes on for long. */
const RENEW = `${renewSql('item', '"leaseMs"')}, setback_at = now()`

/** The item keeps its place, as after any handover. */
const END = setStatusSql(`'ready'`, 'started_at')

interface Held {
  readonly item: ClaimedItem
  readonly database: Database
  hasReturned: boolean
}

/** The abandoned functions of one worker. */
export class AbandonedFunctions {
  readonly #context: Runtime
  readonly #kind: WorkTable
  readonly #held = new Set<Held>()
  readonly #onChanged: () => void
  #cancelTimer: (() => void) | undefined
  #isSending = false

  /** `onChanged` is called when `attempts` has changed. */
  constructor(context: Runtime, kind: WorkTable, onChanged: () => void) {
    this.#context = context
    this.#kind = kind
    this.#onChanged = onChanged
  }

  /** The item's ID and the attempt's number for each function that has not returned, with a slash between them. */
  get attempts(): readonly string[] {
    const running = [...this.#held].filter(({ hasReturned }) => !hasReturned)
    return running.map(({ item }) => `${item.id}/${item.attempt}`)
  }

  /** Renews the lease of an item until its function has returned, and then makes the item ready. */
  async keep(item: ClaimedItem, { database, returned }: AbandonedFunction): Promise<void> {
    const held = { item, database, hasReturned: false }
    this.#held.add(held)
    this.#schedule()
    this.#onChanged()
    await returned
    held.hasReturned = true
    this.#onChanged()
    await this.#send()
  }

  #schedule(): void {
    if (this.#held.size === 0) return
    const { timers } = this.#context.world
    const delayMs = leaseMsOf(this.#context) / RENEWALS_PER_LEASE
    const send = (): void => void this.#send()
    this.#cancelTimer ??= timers.afterUnref?.(delayMs, send) ?? timers.after(delayMs, send)
  }

  /** It reports no error. The worker's telemetry may be closed, and a lease that is not renewed simply expires. */
  async #send(): Promise<void> {
    if (this.#isSending) return
    this.#isSending = true
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    const { database, shutdown } = this.#context
    // A shutdown closes the worker's own connections.
    const own = shutdown?.deadline === undefined ? undefined : database.openDedicated?.()
    const groups = Map.groupBy(this.#held, (each) => own ?? each.database)
    await Promise.allSettled(Array.from(groups, ([each, all]) => this.#update(each, all)))
    await Promise.allSettled([own?.close()])
    this.#isSending = false
    if (this.#held.values().some(({ hasReturned }) => hasReturned)) void this.#send()
    else this.#schedule()
  }

  async #update(database: Database, all: readonly Held[]): Promise<void> {
    const leaseMs = leaseMsOf(this.#context)
    const send = async (assignments: string, some: readonly Held[]): Promise<void> => {
      if (some.length === 0) return
      const rows = some.map(({ item: { name, tenant, id, attempt } }) => ({
        name,
        tenant,
        id,
        attempt,
        leaseMs,
      }))
      await select(
        { queryAll: (statements) => database.queryAll(statements, TIMEOUT) },
        updateSql(this.#kind, assignments),
        JSON.stringify(rows),
      )
    }
    const { running = [], returned = [] } = Object.groupBy(all, ({ hasReturned }) =>
      hasReturned ? 'returned' : 'running',
    )
    for (const each of returned) this.#held.delete(each)
    await send(RENEW, running)
    await send(END, returned)
  }
}
