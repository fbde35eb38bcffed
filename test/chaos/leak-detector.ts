/**
 * Detects sockets, timers and concurrency permits that remain after work has finished.
 *
 * A test that runs everything in its own process compares the event loop's active resources before
 * and after (`assertNoLeaksSince`). A child process loads this file with `--import` and sets
 * `LEAK_REPORT` to a file path. When its event loop is empty, it writes what it still holds to that
 * file, which `assertNoLeaksReported` reads.
 *
 * Invariants:
 *   stopped-process-exits-naturally: A process that was asked to stop exits because its event loop is empty, not
 *     because it was forced to.
 *   stopped-process-holds-nothing: At that point no socket is open, including unreferenced ones. No request is in
 *     flight, and no call holds or waits for a slot.
 */
import assert from 'node:assert/strict'
import { subscribe } from 'node:diagnostics_channel'
import { readFileSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { Bulkhead } from '../../src/calls/policy/bulkhead.ts'
import { RetryAfterHold } from '../../src/calls/policy/retry-after.ts'
import { DrainState } from '../../src/services/server/drain.ts'

/** A socket may take about five seconds to finish closing. Polls are counted, so that a suspended process has longer. */
const POLLS_MAX = 250

/** The resources that a process still holds after draining. */
interface LeakReport {
  readonly keepsAlive: readonly string[]
  readonly sockets: number
  readonly inFlight: number
  readonly permits: number
}

const NO_LEAKS: LeakReport = { keepsAlive: [], sockets: 0, inFlight: 0, permits: 0 }

/**
 * Lists the resources that keep the event loop alive, except the standard streams and the IPC
 * channel.
 */
export function listActiveResources(): readonly string[] {
  return process
    .getActiveResourcesInfo()
    .filter((kind) => kind !== 'PipeWrap' && kind !== 'TTYWrap')
    .toSorted()
}

/**
 * Asserts that no resources beyond `baseline` keep the event loop alive. It waits briefly for
 * sockets to close.
 */
export async function assertNoLeaksSince(
  baseline: readonly string[],
  {
    pollsMax = POLLS_MAX,
    except = [],
  }: { readonly pollsMax?: number; readonly except?: readonly string[] } = {},
): Promise<void> {
  const findLeaks = (): readonly string[] => {
    const earlier = [...baseline]
    const now = listActiveResources().filter((kind) => !except.includes(kind))
    return now.filter((kind) => {
      const at = earlier.indexOf(kind)
      if (at >= 0) earlier.splice(at, 1)
      return at < 0
    })
  }
  // The pause is itself a timer, but it has fired by the time of the next check.
  for (let polls = 0; polls < pollsMax && findLeaks().length > 0; polls += 1) await pause(20)
  assert.deepEqual(findLeaks(), [], 'leaked resources keep the process alive')
}

/** Asserts that the leak report of a process that exited normally is empty. */
export function assertNoLeaksReported(file: string): void {
  assert.deepEqual(JSON.parse(readFileSync(file, 'utf8')), NO_LEAKS)
}

/** Asserts that each idempotency key had at most one effect. */
export function assertOneEffectPerKey(effects: readonly { readonly key: string }[]): void {
  const duplicates = effects.filter(
    ({ key }, index) => effects.findIndex((e) => e.key === key) < index,
  )
  assert.deepEqual(duplicates, [], 'an idempotency key had more than one effect')
}

const file = process.env['LEAK_REPORT']
if (file !== undefined) installLeakDetector(file)

function installLeakDetector(reportFile: string): void {
  const sockets = new Set<Socket>()
  const onSocket = (message: unknown): void => {
    // Both diagnostics channels publish this shape.
    const { socket } = message as { readonly socket: Socket }
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
  }
  subscribe('net.client.socket', onSocket)
  subscribe('net.server.socket', onSocket)
  const drainStates = trackInstances(DrainState.prototype, 'enter')
  const bulkheads = trackInstances(Bulkhead.prototype, 'tryEnter')
  const holds = trackInstances(RetryAfterHold.prototype, 'tryWait')
  // The event loop is empty at the first `beforeExit`. The event is not emitted on a forced exit.
  process.once('beforeExit', () => {
    const report: LeakReport = {
      keepsAlive: listActiveResources(),
      sockets: sockets.size,
      inFlight: sum([...drainStates].map((state) => state.inFlight)),
      permits: sum([
        ...[...bulkheads].map((each) => each.inFlight()),
        ...[...holds].map((each) => each.waiting()),
      ]),
    }
    writeFileSync(reportFile, JSON.stringify(report))
  })
}

function sum(counts: readonly number[]): number {
  return counts.reduce((all, each) => all + each, 0)
}

/** Returns a set that collects every instance on which the method is called. */
function trackInstances<T extends object>(prototype: T, method: keyof T): Set<T> {
  const found = new Set<T>()
  const original: unknown = prototype[method]
  assert.ok(typeof original === 'function')
  const wrapper = function (this: T, ...args: readonly unknown[]): unknown {
    found.add(this)
    return Reflect.apply(original, this, args)
  }
  Object.defineProperty(prototype, method, { value: wrapper })
  return found
}
