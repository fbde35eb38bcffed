/**
 * The watchdog's thread: samples the simulation's progress and reports when it has stopped.
 *
 * It is a separate thread because the simulation's own thread may be in an endless loop or blocked.
 * To find out where, it pauses that thread as a debugger does and calls the function stored under
 * `STALLED` there.
 */
import { readdirSync, readFileSync, readlinkSync, writeSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'

/** The CPU time without an event-loop iteration after which the stack is inspected, in ms. */
export const CPU_MS_MAX = 4_000

/**
 * The CPU time that any code, including a SQL statement, may use without an event-loop iteration,
 * in ms.
 */
export const BUSY_CPU_MS_MAX = 60_000

/** How long the simulation may wait while other code in the process keeps using the CPU, in ms. */
export const WAIT_MS_MAX = 120_000

/** How long the process may be idle while the simulation does not advance, in ms. */
export const IDLE_MS_MAX = 10_000

/** The interval of heartbeats and of samples, in ms. */
export const SAMPLE_INTERVAL_MS = 500

/** The key of the global function that receives the paused stack. */
export const STALLED = 'holdfast.stalled'

/** Indexes into the shared counters. */
export const SLOT = { waits: 0, beats: 1, isDebugged: 2, length: 3 } as const

/** The data with which the thread is started. */
export interface WatchdogData {
  readonly counters: Int32Array
  /** One counter, which changes whenever the simulation advances. */
  readonly progress: Int32Array
  /** What the simulation is doing, as UTF-8 padded with zeros. */
  readonly activity: Uint8Array
  /** Only the main thread can be paused. */
  readonly canPause: boolean
}

/** Why a simulation counts as stalled, and the value of the progress counter at that time. */
export interface Alarm {
  readonly reason: 'idle' | 'busy'
  readonly progress: number
}

/** Why the simulation's thread is paused, and the counters at the time of that decision. */
export interface PauseRequest {
  /** An alarm's reason, or the CPU time used since the last heartbeat, in ms. */
  readonly cause: Alarm['reason'] | number
  readonly progress: number
  readonly beats: number
}

/**
 * The process counts as idle while it uses less CPU time than this, in ms. It is more than the
 * watchdog itself uses in `IDLE_MS_MAX`.
 */
const IDLE_CPU_MS = 250

/**
 * The number of samples for which the simulation's thread may ignore a request to pause before it
 * counts as blocked in a system call.
 */
const PAUSE_SAMPLES_MAX = 20

const STDERR = 2

// Other threads import this module too, for its constants.
const { holdfastWatchdog: data }: { readonly holdfastWatchdog?: WatchdogData } = workerData ?? {}

async function watch(shared: WatchdogData): Promise<void> {
  const alarms = new AlarmSender(shared)
  for (;;) {
    Atomics.wait(shared.counters, SLOT.waits, 0)
    await sampleUntilProgress(shared, alarms)
  }
}

/** Samples until the simulation advances, and raises an alarm if it does not. */
async function sampleUntilProgress(shared: WatchdogData, alarms: AlarmSender): Promise<void> {
  const { counters } = shared
  const progress = Atomics.load(shared.progress, 0)
  const startCpuMs = cpuMs()
  let beat = { count: Atomics.load(counters, SLOT.beats), cpuMs: startCpuMs, age: 0, pauses: 0 }
  let idle = { samples: 0, cpuMs: startCpuMs }
  let waitedMs = 0
  for (;;) {
    await sleep(SAMPLE_INTERVAL_MS)
    if (Atomics.load(shared.progress, 0) !== progress) return
    if (Atomics.load(counters, SLOT.waits) === 0) return
    if (Atomics.load(counters, SLOT.isDebugged) === 1) return
    const now = cpuMs()
    const count = Atomics.load(counters, SLOT.beats)
    if (count === beat.count) beat.age += 1
    else beat = { count, cpuMs: now, age: 0, pauses: 0 }
    // Samples are counted instead of elapsed time, so time in which the process was suspended does
    // not count.
    if (!isWaitingForMachine()) {
      idle.samples += 1
      waitedMs += SAMPLE_INTERVAL_MS
    }
    if (now - idle.cpuMs > IDLE_CPU_MS) idle = { samples: 0, cpuMs: now }

    if (idle.samples * SAMPLE_INTERVAL_MS >= IDLE_MS_MAX) {
      if (beat.age === 0) return alarms.reportStalledWait({ reason: 'idle', progress })
      if (beat.age * SAMPLE_INTERVAL_MS >= IDLE_MS_MAX)
        return alarms.reportBlockedThread({ reason: 'idle', progress })
    } else if (now - beat.cpuMs >= BUSY_CPU_MS_MAX) {
      return alarms.reportBlockedThread({ reason: 'busy', progress })
    } else if (now - beat.cpuMs >= (beat.pauses + 1) * CPU_MS_MAX) {
      beat.pauses += 1
      await alarms.pause({ cause: beat.pauses * CPU_MS_MAX, progress, beats: beat.count })
    } else if (beat.age === 0 && Math.max(waitedMs, now - startCpuMs) >= WAIT_MS_MAX) {
      return alarms.reportStalledWait({ reason: 'busy', progress })
    }
  }
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/**
 * True if another thread of this process is waiting for a CPU or for the disk. Only Linux reports
 * this.
 */
function isWaitingForMachine(): boolean {
  try {
    const own = readlinkSync('/proc/thread-self').split('/').at(-1)
    return readdirSync('/proc/self/task').some(
      (id) => id !== own && /\) [RD] /.test(readFileSync(`/proc/self/task/${id}/stat`, 'utf8')),
    )
  } catch {
    return false
  }
}

/** Describes a thread that no longer returns to the event loop. */
export function describeBlocked(reason: Alarm['reason']): string {
  return reason === 'idle'
    ? `has been blocked in a synchronous call for ${IDLE_MS_MAX / 1_000} s`
    : `has used ${BUSY_CPU_MS_MAX / 1_000} s of CPU time in one function or SQL statement`
}

/** Delivers alarms to the simulation's thread. */
class AlarmSender {
  readonly #data: WatchdogData

  constructor(workerInput: WatchdogData) {
    this.#data = workerInput
  }

  /** The event loop is still running, so the wait can be rejected. */
  reportStalledWait(alarm: Alarm): void {
    // oxlint-disable-next-line require-post-message-target-origin -- this is not a window.
    parentPort?.postMessage(alarm)
  }

  /**
   * Ends the process: from the simulation's thread if that can be paused, and otherwise with a
   * signal.
   */
  async reportBlockedThread({ reason, progress }: Alarm): Promise<void> {
    const { counters, activity } = this.#data
    const beats = Atomics.load(counters, SLOT.beats)
    await this.pause({ cause: reason, progress, beats })
    if (Atomics.load(this.#data.progress, 0) !== progress) return
    if (Atomics.load(counters, SLOT.beats) !== beats) return
    const activityText = Buffer.from(activity).toString().replaceAll('\0', '')
    writeSync(
      STDERR,
      `HF_SIM_STALLED  the simulation ${describeBlocked(reason)} while waiting for ${activityText}. ` +
        'Look for a synchronous read of standard input or of a pipe, or for an endless loop.\n',
    )
    process.kill(process.pid, 'SIGKILL')
  }

  /**
   * Pauses the simulation's thread. That thread then inspects its own stack, and ends the process
   * if the running code has taken too long.
   */
  async pause(request: PauseRequest): Promise<void> {
    if (!this.#data.canPause) return
    const state = { isDone: false }
    const done = inspectMainThread(request).finally(() => {
      state.isDone = true
    })
    for (let samples = 0; samples < PAUSE_SAMPLES_MAX && !state.isDone;) {
      const before = cpuMs()
      await Promise.race([done, sleep(SAMPLE_INTERVAL_MS)])
      // A thread that is only waiting for a CPU will respond. One that runs native code may never.
      if (!isWaitingForMachine() || cpuMs() - before > IDLE_CPU_MS / 10) samples += 1
    }
  }
}

interface Frame {
  readonly location: {
    readonly scriptId: string
    readonly lineNumber: number
    readonly columnNumber?: number | undefined
  }
}

/**
 * Pauses the main thread, calls `STALLED` there with its stack, and resumes it if the call returns.
 */
async function inspectMainThread(request: PauseRequest): Promise<void> {
  const session = new Session()
  session.connectToMainThread()
  const urls = new Map<string, string>()
  session.on('Debugger.scriptParsed', ({ params }) => urls.set(params.scriptId, params.url))
  const paused = Promise.withResolvers<readonly Frame[]>()
  session.once('Debugger.paused', ({ params }) => paused.resolve(params.callFrames))
  await session.post('Debugger.enable')
  await session.post('Debugger.pause')
  const frames = await paused.promise
  const lines = frames.map(
    ({ location }) =>
      `at ${urls.get(location.scriptId)}:${location.lineNumber + 1}:${(location.columnNumber ?? 0) + 1}`,
  )
  const args = JSON.stringify([lines.join('\n'), request])
  const expression = `globalThis[Symbol.for('${STALLED}')]?.(...${args})`
  // In the scope of the paused frame, `globalThis` could be a program's own.
  await session.post('Runtime.evaluate', { expression })
  session.disconnect()
}

if (data !== undefined) {
  // An inspector session does not keep a thread alive, but an open port does.
  parentPort?.on('message', () => undefined)
  void watch(data)
}
