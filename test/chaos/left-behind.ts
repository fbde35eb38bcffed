/**
 * What is left of work that has ended: sockets, timers, permits. Of a process that drains nothing may be.
 *
 * Two ways to look. A test that holds everything in its own process compares what the event loop waits for
 * before and after (`nothingLeftSince`). A process of its own is loaded with `--import` of this file and the
 * variable `LEFT_BEHIND`: when its loop is empty it writes there what it still holds, and `nothingLeftBy`
 * reads it.
 *
 * Invariants:
 *   L1. A process that was asked to stop ends because nothing keeps it, and not because somebody ends it.
 *   L2. Then no socket is open, also none that the loop does not wait for; nobody is inside a service; no
 *       call has a slot or waits for one.
 */
import assert from 'node:assert/strict'
import { subscribe } from 'node:diagnostics_channel'
import { readFileSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { Bulkhead, RetryAfterHold } from '../../packages/holdfast/src/policy/index.ts'
import { DrainState } from '../../packages/holdfast/src/rpc/server/drain.ts'

/** How long a socket may take to close that was told to, in ms. */
const CLOSE_MS_MAX = 5_000

/** What a drained process says of itself. */
interface LeftBehind {
  readonly keepsAlive: readonly string[]
  readonly sockets: number
  readonly inside: number
  readonly permits: number
}

const NOTHING: LeftBehind = { keepsAlive: [], sockets: 0, inside: 0, permits: 0 }

/** What keeps the event loop alive now. The standard streams and the channel to a parent do not count. */
export function held(): readonly string[] {
  return process
    .getActiveResourcesInfo()
    .filter((kind) => kind !== 'PipeWrap' && kind !== 'TTYWrap')
    .toSorted()
}

/** Asserts that no more keeps the event loop alive than did then. Sockets get a moment to close. */
export async function nothingLeftSince(
  then: readonly string[],
  {
    closeMsMax = CLOSE_MS_MAX,
    except = [],
  }: { readonly closeMsMax?: number; readonly except?: readonly string[] } = {},
): Promise<void> {
  const kept = (): readonly string[] => {
    const earlier = [...then]
    const now = held().filter((kind) => !except.includes(kind))
    return now.filter((kind) => {
      const at = earlier.indexOf(kind)
      if (at >= 0) earlier.splice(at, 1)
      return at < 0
    })
  }
  const untilMs = performance.now() + closeMsMax
  // The pause itself is a timer, so that it is over when there is a look.
  // oxlint-disable-next-line no-await-in-loop -- it is looked at again and again.
  while (kept().length > 0 && performance.now() < untilMs) await pause(20)
  assert.deepEqual(kept(), [], 'something keeps the process alive')
}

/** Asserts that a process that ended by itself left nothing behind. */
export function nothingLeftBy(file: string): void {
  assert.deepEqual(JSON.parse(readFileSync(file, 'utf8')), NOTHING)
}

/** Asserts that what has a key had its effect once. */
export function onceForEachKey(effects: readonly { readonly key: string }[]): void {
  const twice = effects.filter(({ key }, index) => effects.findIndex((e) => e.key === key) < index)
  assert.deepEqual(twice, [], 'an effect happened twice under one key')
}

const file = process.env['LEFT_BEHIND']
if (file !== undefined) watch(file)

function watch(into: string): void {
  const sockets = new Set<Socket>()
  const opened = (message: unknown): void => {
    // Both channels say so.
    const { socket } = message as { readonly socket: Socket }
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
  }
  subscribe('net.client.socket', opened)
  subscribe('net.server.socket', opened)
  const gates = instancesBy(DrainState.prototype, 'enter')
  const bulkheads = instancesBy(Bulkhead.prototype, 'tryEnter')
  const pauses = instancesBy(RetryAfterHold.prototype, 'tryWait')
  // By the first `beforeExit` the loop is empty; a process that somebody ends never comes here.
  process.once('beforeExit', () => {
    const left: LeftBehind = {
      keepsAlive: held(),
      sockets: sockets.size,
      inside: sum([...gates].map((gate) => gate.inFlight)),
      permits: sum([
        ...[...bulkheads].map((each) => each.inFlight()),
        ...[...pauses].map((each) => each.waiting()),
      ]),
    }
    writeFileSync(into, JSON.stringify(left))
  })
}

function sum(counts: readonly number[]): number {
  return counts.reduce((all, each) => all + each, 0)
}

/** All instances on which this method was called. */
function instancesBy<T extends object>(prototype: T, method: keyof T): Set<T> {
  const found = new Set<T>()
  const plain: unknown = prototype[method]
  assert.ok(typeof plain === 'function')
  const seen = function (this: T, ...args: readonly unknown[]): unknown {
    found.add(this)
    return Reflect.apply(plain, this, args)
  }
  Object.defineProperty(prototype, method, { value: seen })
  return found
}
