/**
 * Watchdog: turns a simulation that no longer advances into an error.
 *
 * Simulated time does not pass while code runs or while the simulator waits for real work, so no
 * simulated deadline can interrupt either. A second thread (`watchdog-thread.ts`) watches a
 * progress counter instead.
 *
 * Invariants:
 *   slow-machine-raises-no-alarm: A slow, overloaded or suspended machine causes no alarm: the limits are in CPU time,
 *     or in samples during which the process had nothing to run.
 *   cpu-without-awaiting-is-bounded: A simulated process may use `CPU_MS_MAX` without awaiting, and `HEAVY_FACTOR`
 *     times as much while its modules load or inside a package. All other code may use `BUSY_CPU_MS_MAX`.
 *   stalls-are-always-reported: A stalled wait rejects. If the thread never returns to the event loop, nothing can be
 *     rejected, so the stall is reported and the process exits with a non-zero status.
 *   watchdog-is-opt-in: Nothing is watched outside of `withWatchdog`, or while a debugger can attach.
 */
import { closeSync, openSync, writeSync } from 'node:fs'
import { url as inspectorUrl } from 'node:inspector'
import { devNull } from 'node:os'
import { isMainThread, Worker } from 'node:worker_threads'
import { HoldfastError, findUserLocation, mainRealm } from 'holdfast/internal'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { findStalledProcess } from './stalled.ts'
import { toOriginalStack } from '../loader/source-maps.ts'
import { progress } from '../../kernel/real-timers.ts'
import {
  type Alarm,
  CPU_MS_MAX,
  describeBlocked,
  IDLE_MS_MAX,
  SAMPLE_INTERVAL_MS,
  type PauseRequest,
  SLOT,
  STALLED,
  WAIT_MS_MAX,
  type WatchdogData,
} from './watchdog-thread.ts'

const STDERR = 2
const HEAVY_FACTOR = 5
const EXIT_GRACE_MS = 2_000
const ACTIVITY_BYTES_MAX = 512

const THREAD = new URL(
  `./watchdog-thread.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`,
  import.meta.url,
)

// Captured before the simulation or a test replaces them.
const { setInterval, clearInterval, setTimeout } = globalThis

interface Wait {
  readonly description: string
  readonly reject: (error: HoldfastError) => void
}

const counters = new Int32Array(new SharedArrayBuffer(SLOT.length * Int32Array.BYTES_PER_ELEMENT))
const activity = new Uint8Array(new SharedArrayBuffer(ACTIVITY_BYTES_MAX))

/** The waits in progress, outermost first. */
const waits: Wait[] = []
let thread: Worker | undefined
let heartbeat: NodeJS.Timeout | undefined
let hasStalled = false
let reportFatal = (error: HoldfastError): void => {
  writeSync(STDERR, `${error.code}  ${error.message}\n  fix    ${error.fix}\n`)
}

/**
 * Sets how a stall that ends the process is reported (stalls-are-always-reported). By default it is written to standard
 * error.
 */
export function onFatalStall(report: (error: HoldfastError) => void): void {
  reportFatal = report
}

/**
 * Runs `work` under the watchdog. `description` completes the phrase "waiting for".
 *
 * @throws HF_SIM_STALLED (effect none) if neither `work` finishes nor the simulation advances.
 */
export async function withWatchdog<T>(description: string, work: () => Promise<T>): Promise<T> {
  const { promise: stalled, reject } = Promise.withResolvers<never>()
  const wait = { description, reject }
  if (waits.length === 0) start()
  waits.push(wait)
  publish()
  try {
    return await Promise.race([work(), stalled])
  } finally {
    waits.splice(waits.indexOf(wait), 1)
    publish()
    if (waits.length === 0) clearInterval(heartbeat)
  }
}

/**
 * Exits with `process.exitCode` after `EXIT_GRACE_MS` if user code is still keeping the process
 * alive, for example with a timer, a socket or a stalled read.
 */
export function exitIfKeptAlive(): void {
  setTimeout(exitProcess, EXIT_GRACE_MS).unref()
}

function exitProcess(): never {
  // On exit, Node.js joins its thread pool, which never finishes while one of the threads is
  // blocked in a read, and it does not list such reads. Replacing the program ends every thread.
  if (hasStalled && isMainThread && process.platform !== 'win32')
    process.once('exit', (code) => process.execve?.('/bin/sh', ['sh', '-c', `exit ${code}`]))
  process.exit()
}

function start(): void {
  if (thread === undefined) {
    const holdfastWatchdog: WatchdogData = { counters, activity, progress, canPause: isMainThread }
    thread = new Worker(THREAD, { workerData: { holdfastWatchdog }, execArgv: [] })
    thread.on('message', rejectWait).unref()
    Reflect.set(mainRealm(), Symbol.for(STALLED), inspectStack)
  }
  beat()
  // The timer also keeps the process alive, so a promise that nothing can resolve is reported too.
  heartbeat = setInterval(beat, SAMPLE_INTERVAL_MS)
}

function beat(): void {
  Atomics.add(counters, SLOT.beats, 1)
  Atomics.store(counters, SLOT.isDebugged, inspectorUrl() === undefined ? 0 : 1)
}

/**
 * Shares the current waits with the watchdog's thread, which has to describe them if the
 * simulation's thread is blocked.
 */
function publish(): void {
  activity.fill(0).set(Buffer.from(waits.at(-1)?.description ?? '').subarray(0, ACTIVITY_BYTES_MAX))
  Atomics.store(counters, SLOT.waits, waits.length)
  Atomics.add(progress, 0, 1)
  Atomics.notify(counters, SLOT.waits)
}

function rejectWait(alarm: Alarm): void {
  const wait = waits.at(-1)
  if (wait === undefined || alarm.progress !== Atomics.load(progress, 0)) return
  hasStalled = true
  const condition =
    alarm.reason === 'idle'
      ? `has been idle for ${IDLE_MS_MAX / 1_000} s`
      : `has not advanced for ${WAIT_MS_MAX / 1_000} s`
  wait.reject(
    new HoldfastError('HF_SIM_STALLED', {
      detail: `the simulation ${condition} while waiting for ${wait.description}`,
      fix: 'Remove the wait, or make sure that it ends without input from outside the simulation.',
    }),
  )
}

/** Called while this thread is paused. */
function inspectStack(compiledStack: string, { cause, ...atRequest }: PauseRequest): void {
  // Pausing takes time, and the slow code may have finished meanwhile.
  if (
    atRequest.progress !== Atomics.load(progress, 0) ||
    atRequest.beats !== Atomics.load(counters, SLOT.beats)
  )
    return
  const stack = toOriginalStack(compiledStack)
  const error = typeof cause === 'number' ? loopError(stack, cause) : blockedError(stack, cause)
  if (error === undefined) return
  // Inside a simulated process, `process.exit` would only restart that process.
  runOutsideSimulation(() => {
    hasStalled = true
    process.exitCode = 1
    reportFatal(error)
    // Close stderr, or Node.js would print that it is waiting for a debugger. Reopen the descriptor
    // on the null device, because exit handlers cannot start a child process without it.
    closeSync(STDERR)
    openSync(devNull, 'w')
    exitProcess()
  })
}

function loopError(stack: string, cpuMs: number): HoldfastError | undefined {
  const found = findStalledProcess(stack)
  const isLoading = /at node:internal\/modules\/|\/sim\/node\/loader\/registry\./.test(stack)
  // A password hash in JavaScript can be 20 times slower here, because the loader's imports are getters.
  const isInPackage = /^(?:at node:.*\n)*.*\/node_modules\//.test(stack)
  const limitMs = CPU_MS_MAX * (isLoading || isInPackage ? HEAVY_FACTOR : 1)
  if (found === undefined || cpuMs < limitMs) return undefined
  const { processName, location, seed } = found
  return new HoldfastError('HF_SIM_STALLED', {
    detail: `${processName} has run for ${cpuMs / 1_000} s of CPU time without awaiting anything at ${location} (seed ${seed})`,
  })
}

function blockedError(stack: string, reason: Alarm['reason']): HoldfastError | undefined {
  const wait = waits.at(-1)
  if (wait === undefined) return undefined
  const processName = findStalledProcess(stack)?.processName ?? 'the simulation'
  // A line inside the database engine would not help.
  const location = findUserLocation(stack.replaceAll(/^.*\/node_modules\/@electric-sql\/.*$/gm, ''))
  const at = location === undefined ? '' : ` at ${location}`
  return new HoldfastError('HF_SIM_STALLED', {
    detail: `${processName} ${describeBlocked(reason)}${at}, while waiting for ${wait.description}`,
    fix: 'Remove the blocking call, or end the loop. Simulated time does not pass while code runs.',
  })
}
