/**
 * Moves a pool to the new primary after a failover.
 *
 * A primary that has lost power or is cut off does not close its connections. Each of them would hang
 * until its caller's deadline, one after the other. So every connection records which server it
 * reached, and while a connection is slow, a probe asks where new connections go.
 *
 * Invariants:
 *   only-replaced-servers-are-interrupted: A running statement is interrupted only if it is slow and a later connection
 *     has reached another server that accepts writes. A slow statement on the current primary is left alone.
 *   one-failover-probe-at-once: At most one probe is open at a time, and none while no connection is slow.
 *   replaced-servers-are-not-reused: A connection to a server that has been replaced is not handed out again.
 */
import { isServerError } from '../sqlstate.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { nodeClock, nodeTimers } from '../../base/world/node.ts'
import type { PgConnection } from './connection.ts'

/** A connection that has been in use or opening for this long causes probes. */
const SLOW_MS = 1_000
const TICK_MS = 250

/** The time between the starts of two probes, and the timeout of each. */
const PROBE_INTERVAL_MS = 2_000

/** The minimum time between two replacements of all connections because of a rejected write. */
const REPLACE_INTERVAL_MS = 1_000

/** The start time tells servers apart, although a standby has the system identifier of its primary. */
const IDENTIFY_PRIMARY = `
  select extract(epoch from pg_postmaster_start_time())::text as id
  where current_setting('transaction_read_only') = 'off'`

interface Tracked {
  /** `undefined` if the server did not accept writes. */
  readonly primary: string | undefined
  readonly openedMs: number
  isStale: boolean
}

interface Opening {
  readonly startedMs: number
  readonly restart: () => void
}

/** Opens and watches the connections of one pool. */
export class FailoverWatch {
  readonly #connect: (timeoutMs: number) => Promise<PgConnection>
  readonly #tracked = new Map<PgConnection, Tracked>()
  /** The connections that are checked out, and since when. */
  readonly #inUse = new Map<PgConnection, number>()
  readonly #openings = new Set<Opening>()
  #cancelTick: (() => void) | undefined
  #nextProbeMs = -Infinity
  #nextReplaceMs = -Infinity
  #isProbing = false
  #isStopped = false

  constructor(connect: (timeoutMs: number) => Promise<PgConnection>) {
    this.#connect = connect
  }

  /** Opens a connection. An attempt that hangs while a later one succeeds is repeated once. */
  async open(timeoutMs: number): Promise<PgConnection> {
    const startedMs = nodeClock.monotonicMs()
    const overtaken = Promise.withResolvers<undefined>()
    const opening = { startedMs, restart: () => overtaken.resolve(undefined) }
    this.#openings.add(opening)
    this.#scheduleTick()
    const attempt = this.#openAndIdentify(timeoutMs)
    const connection = await Promise.race([attempt, overtaken.promise]).finally(() =>
      this.#openings.delete(opening),
    )
    if (connection !== undefined) return connection
    attempt.then((late) => late.destroy()).catch(() => undefined)
    return this.#openAndIdentify(timeoutMs - (nodeClock.monotonicMs() - startedMs))
  }

  onCheckout(connection: PgConnection): void {
    this.#inUse.set(connection, nodeClock.monotonicMs())
    this.#scheduleTick()
  }

  /** Call it before the pool decides whether to keep the connection, because it may close it. */
  onRelease(connection: PgConnection, isBroken: boolean): void {
    this.#inUse.delete(connection)
    // A working connection is discarded when its server has rejected a write. The others lead to the
    // same server, and each would otherwise fail one more write.
    if (isBroken && connection.isClean && nodeClock.monotonicMs() >= this.#nextReplaceMs) {
      this.#nextReplaceMs = nodeClock.monotonicMs() + REPLACE_INTERVAL_MS
      for (const each of this.#tracked.keys()) if (!this.#inUse.has(each)) each.destroy()
    }
    if (this.#tracked.get(connection)?.isStale === true) connection.destroy()
  }

  stop(): void {
    this.#isStopped = true
    this.#cancelTick?.()
  }

  async #openAndIdentify(timeoutMs: number): Promise<PgConnection> {
    const startedMs = nodeClock.monotonicMs()
    const connection = await this.#connect(timeoutMs)
    const primary = await identify(connection, timeoutMs - (nodeClock.monotonicMs() - startedMs))
    for (const each of this.#tracked.keys()) if (!each.isAlive) this.#tracked.delete(each)
    if (primary !== undefined) this.#onPrimaryFound(primary, startedMs)
    this.#tracked.set(connection, { primary, openedMs: nodeClock.monotonicMs(), isStale: false })
    return connection
  }

  #onPrimaryFound(primary: string, startedMs: number): void {
    for (const [connection, tracked] of this.#tracked) {
      // A connection that was opened in the meantime may have newer information.
      if (tracked.primary === primary || tracked.openedMs > startedMs) continue
      tracked.isStale = true
      if (!this.#inUse.has(connection)) connection.destroy()
    }
    for (const opening of this.#openings)
      if (startedMs - opening.startedMs >= SLOW_MS) opening.restart()
  }

  #scheduleTick(): void {
    if (!this.#isStopped) this.#cancelTick ??= nodeTimers.after(TICK_MS, () => this.#tick())
  }

  #tick(): void {
    this.#cancelTick = undefined
    const nowMs = nodeClock.monotonicMs()
    let isSlow = [...this.#openings].some(({ startedMs }) => nowMs - startedMs >= SLOW_MS)
    for (const [connection, sinceMs] of this.#inUse) {
      if (!connection.isRunning || nowMs - sinceMs < SLOW_MS) continue
      if (this.#tracked.get(connection)?.isStale === true) connection.destroy()
      else isSlow = true
    }
    if (isSlow && !this.#isProbing && nowMs >= this.#nextProbeMs) void this.#probe()
    if (this.#inUse.size + this.#openings.size > 0) this.#scheduleTick()
  }

  async #probe(): Promise<void> {
    this.#isProbing = true
    this.#nextProbeMs = nodeClock.monotonicMs() + PROBE_INTERVAL_MS
    try {
      const connection = await this.#openAndIdentify(PROBE_INTERVAL_MS)
      connection.destroy()
    } catch {
      // There is no new primary yet. The callers report their own failures.
    } finally {
      this.#isProbing = false
    }
  }
}

/** Identifies the server if it accepts writes. Closes the connection if it does not respond. */
async function identify(connection: PgConnection, timeoutMs: number): Promise<string | undefined> {
  const cancel = nodeTimers.after(Math.max(timeoutMs, 1), () => connection.destroy())
  try {
    return (await connection.query<{ id: string }>(IDENTIFY_PRIMARY)).rows[0]?.id
  } catch (cause) {
    // A server that refuses the function is usable, but a failover is then not detected.
    if (isServerError(cause)) return undefined
    connection.destroy()
    const detail = 'the server accepted a connection, but did not respond to its first statement'
    throw new HoldfastError('HF_DB_UNREACHABLE', { detail, cause })
  } finally {
    cancel()
  }
}
