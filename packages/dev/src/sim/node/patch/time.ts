/**
 * Patches `Date`, `Temporal.Now`, `performance.now` and the `process` clocks to read the calling process's
 * simulated clock.
 */
import { runInThisContext } from 'node:vm'
import { mainRealm } from 'holdfast/internal'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import { READ_GLOBAL, type RealmClocks, realmClockPatches } from './realm-clocks.ts'

const RealDate = globalThis.Date
const MainRealmDate = mainRealm().Date
const realNow = RealDate.now
const realPerformanceNow = performance.now.bind(performance)
const realUptime = process.uptime.bind(process)
const realHrtime = process.hrtime

/**
 * The number of clock reads at one simulated instant after which the code is assumed to be
 * busy-waiting.
 */
const READINGS_MAX = 2_000_000

/** Returns the patches for every clock. */
export function timePatches(): readonly Patch[] {
  return [
    { target: globalThis, key: 'Date', value: simulatedDate(RealDate) },
    // This covers code that holds a reference to the real `Date`.
    { target: RealDate, key: 'now', value: now },
    // PGlite reads this one, which under Jest is not the test's.
    { target: MainRealmDate, key: 'now', value: now },
    ...[...new Set([globalThis, runInThisContext(READ_GLOBAL)])].flatMap((realm) =>
      realmClockPatches(realm, now),
    ),
    { target: performance, key: 'now', value: monotonic },
    { target: process, key: 'hrtime', value: Object.assign(hrtime, { bigint: hrtimeBigint }) },
    { target: process, key: 'uptime', value: uptime },
  ]
}

/** Returns the patches for the clocks of another realm, whose global object is `global`. */
export function clockPatchesOfRealm(
  global: object,
  clocks: RealmClocks & { readonly Date: DateConstructor | undefined },
): readonly Patch[] {
  const patches = realmClockPatches(clocks, now)
  if (clocks.Date === undefined) return patches
  return [
    ...patches,
    { target: global, key: 'Date', value: simulatedDate(clocks.Date) },
    { target: clocks.Date, key: 'now', value: now },
  ]
}

/**
 * Simulated time does not pass while code runs, so a busy-wait would never end. The returned function passes on the
 * readings of one clock, and turns such a wait into an error.
 */
function createBusyWaitDetector(): (timeMs: number) => number {
  let readAtMs = -1
  let readings = 0
  return (timeMs) => {
    readings = timeMs === readAtMs ? readings + 1 : 0
    readAtMs = timeMs
    if (readings <= READINGS_MAX) return timeMs
    readings = 0
    throw new Error(
      `The clock was read ${READINGS_MAX} times without time passing. Use a timer instead of busy-waiting.`,
    )
  }
}

const checkWallReading = createBusyWaitDetector()
const checkMonotonicReading = createBusyWaitDetector()

/** Returns the wall-clock time of the calling code, in ms since the epoch. */
export function now(): number {
  const actor = currentExecutionContext()
  if (actor === undefined) return realNow()
  return Math.floor(checkWallReading(actor.world.clock.wallMs()))
}

/** Returns the monotonic time of the calling code, in ms. */
export function monotonic(): number {
  const actor = currentExecutionContext()
  if (actor === undefined) return realPerformanceNow()
  return checkMonotonicReading(actor.world.clock.monotonicMs())
}

/** Uses a proxy because `Date` is both a function, which returns a string, and a constructor. */
function simulatedDate(Original: DateConstructor): DateConstructor {
  return new Proxy(Original, {
    apply: () => new Original(now()).toString(),
    construct: (target, args, newTarget): object => {
      const date: unknown = Reflect.construct(target, args.length === 0 ? [now()] : args, newTarget)
      // `Reflect.construct` returns an object, although its type does not say so.
      return date as object
    },
  })
}

function hrtime(previous?: [number, number]): [number, number] {
  if (currentExecutionContext() === undefined) return realHrtime(previous)
  const [seconds, nanos] = previous ?? [0, 0]
  const elapsedNs = nowNs() - BigInt(seconds) * 1_000_000_000n - BigInt(nanos)
  return [Number(elapsedNs / 1_000_000_000n), Number(elapsedNs % 1_000_000_000n)]
}

function hrtimeBigint(): bigint {
  return currentExecutionContext() === undefined ? realHrtime.bigint() : nowNs()
}

function nowNs(): bigint {
  return BigInt(Math.floor(monotonic() * 1_000)) * 1_000n
}

function uptime(): number {
  return currentExecutionContext() === undefined ? realUptime() : monotonic() / 1_000
}
