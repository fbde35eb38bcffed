/**
 * A simulated process: a program that starts, crashes and restarts with only its persisted state.
 *
 * One execution of the program is an incarnation. A crash cannot unwind the JavaScript stack, but
 * it does not need to: only events can resume an incarnation, and the events of a dead one are
 * dropped. Its pending operations never settle, so its `finally` blocks do not run either.
 *
 * Invariants:
 *   crashed-code-never-resumes: After `crash`, no code of the incarnation resumes from an `await`.
 *   one-live-incarnation: At most one incarnation of a process is alive.
 *   process-clocks-skew-and-drift: The wall clock is off by `offsetMs`, both clocks run fast by `driftPpm`, and the
 *     monotonic clock restarts with each incarnation. Clocks do not drift during skipped time, because a real machine
 *     corrects its clock long before days of drift add up.
 *   crash-loses-cpu-work: Work that occupies the CPU is lost when its incarnation crashes.
 */
import {
  currentContext,
  isError,
  isHoldfastError,
  findUserLocation,
  type Clock,
  type Timers,
  type World,
} from 'holdfast/internal'
import { type ExecutionContext, bindTimers, never, runAs } from './current-process.ts'
import { RandomStream } from './prng.ts'
import { ZERO_CPU_COST, type CpuCost } from './cpu-model.ts'
import { LONG_WAIT_US, type ScheduledEvent, type Scheduler } from './scheduler.ts'

/**
 * The main function of a process. The process exits if the promise rejects, and otherwise keeps
 * running.
 */
export type ProcessMain = (incarnation: Incarnation) => Promise<void> | void

/** The offset and drift of a process's clocks. */
export interface ClockError {
  /** Changes when the wall clock is set. */
  offsetMs: number
  readonly driftPpm: number
}

/** The simulator facilities that a process depends on. */
export interface ProcessHost {
  readonly seed: number
  readonly scheduler: Scheduler
  /** Returns the incarnation's view of the network. */
  readonly connectNetwork: (incarnation: Incarnation) => World['network']
  /** Called when an incarnation crashes, so that its peers and its database are notified. */
  readonly onCrash: (incarnation: Incarnation) => void
  /** Reports a bug in simulated code: an uncaught error or unsimulated I/O. */
  readonly onViolation: (
    kind: 'uncaught' | 'unsimulated-io',
    who: string,
    detail: string,
    error?: unknown,
  ) => void
  /** Prints what processes write to the console, instead of adding it to the trace. */
  readonly printsOutput?: boolean
}

/**
 * Options for a process. By default it is the only instance of its service, has accurate clocks and
 * has no CPU cost.
 */
export interface ProcessOptions {
  readonly service?: string
  readonly clockError?: ClockError
  readonly cpuCost?: CpuCost
  /** True if only the framework sets the timers of its `World`, as in a Holdfast service. */
  readonly isFramework?: boolean
  /** True if it runs an unmodified program. */
  readonly isProgram?: boolean
}

/** The name of the process that runs the workload. */
export const CLIENT = 'client'

/** The wall-clock time at which every run starts: Monday, January 5, 2026, 00:00 UTC. */
export const EPOCH_MS = 1_767_571_200_000

/**
 * The initial value of an incarnation's monotonic clock. It is not 0, which some libraries treat as
 * "never".
 */
const BOOT_MS = 40

/** How long the supervisor waits before restarting a program that exited, in ms. */
const RESTART_MS = 500

const UNKNOWN_LOCATION = 'an unknown location'

/**
 * The event label of the program's own timers. Labels seed the scheduler's tie-breaking, so
 * changing this text changes the order of events in existing seeds.
 */
export const PROGRAM_TIMER = 'program timer'

/** One execution of a process's program, from start to crash. */
export class Incarnation implements ExecutionContext {
  readonly process: Process
  readonly name: string
  readonly world: World
  readonly programTimers: Timers
  readonly intervalTimers: Timers
  readonly packageTimers: Timers
  /** The timers of background work that may run late when idle time is skipped. */
  readonly pollTimers: Timers
  /** The simulated time at which the incarnation started. */
  readonly startedAtUs: number
  isDead = false
  /** The last line that the incarnation printed. */
  lastOutput = ''
  eventCount = 0
  /** Offers an uncaught error to the program's listeners. Returns true if it has any. */
  handleError: ((error: unknown, event: string) => boolean) | undefined
  readonly #host: ProcessHost
  readonly #crashListeners = new Set<() => void>()
  #busyUntilUs = 0

  constructor(process: Process, number: number, host: ProcessHost) {
    const { seed, scheduler } = host
    this.process = process
    this.name = `${process.name}#${number}`
    this.startedAtUs = scheduler.nowUs
    this.#host = host
    const timers = (label: string, recurs?: ScheduledEvent['recurs']): Timers =>
      createTimers(scheduler, this, process.clockError, { label, recurs })
    this.programTimers = bindTimers(timers(PROGRAM_TIMER))
    this.intervalTimers = bindTimers(timers(PROGRAM_TIMER, 'interval'))
    this.packageTimers = bindTimers(timers(PROGRAM_TIMER, 'poll'))
    this.pollTimers = timers('timer', 'poll')
    this.world = {
      clock: createClock(scheduler, process.clockError),
      timers: process.isFramework ? this.pollTimers : timers('timer'),
      random: new RandomStream(seed, this.name),
      network: host.connectNetwork(this),
    }
  }

  get pausedUntilUs(): number {
    return this.process.pausedUntilUs
  }

  get busyUntilUs(): number {
    return this.#busyUntilUs
  }

  /** Occupies the CPU for `costUs`, after any work that is already queued. */
  async occupy(costUs: number): Promise<void> {
    if (costUs === 0) return
    if (this.isDead) return never()
    const { scheduler } = this.#host
    this.#busyUntilUs = Math.max(scheduler.nowUs, this.#busyUntilUs) + costUs
    const afterUs = this.#busyUntilUs - scheduler.nowUs
    await new Promise<void>((run) => {
      scheduler.at({ afterUs, actor: this, label: 'CPU work finished', run, endsWork: true })
    })
  }

  /**
   * After `delayMs`, stops simulated time until `wait` has finished. `wait` must depend only on
   * work outside the simulation, because no simulated event can run in the meantime.
   */
  holdTimeAfter(delayMs: number, wait: () => Promise<void>): void {
    if (this.isDead) return
    const afterUs = simulatedUs(delayMs, this.process.clockError)
    this.#host.scheduler.at({ afterUs, actor: this, label: 'timer', run: wait })
  }

  /**
   * Calls `listener` when the incarnation crashes. It must not run any of the program's code.
   * Returns a function that removes it.
   */
  onCrash(listener: () => void): () => void {
    this.#crashListeners.add(listener)
    return () => void this.#crashListeners.delete(listener)
  }

  /** Calls the listeners of `onCrash`. */
  notifyCrash(): void {
    for (const listener of this.#crashListeners) listener()
  }

  /** The seed of the run. */
  get seed(): number {
    return this.#host.seed
  }

  onUncaughtError(error: unknown, event?: string): void {
    if (this.isDead) return
    const isHandled =
      event !== undefined && runAs(this, () => this.handleError?.(error, event)) === true
    // A listener that exits only logs the crash, which is still reported.
    if (isHandled && !this.isDead) return
    this.#host.onViolation('uncaught', this.name, describeErrorWithLocation(error), error)
    this.process.crash('uncaught error')
  }

  captureOutput(line: string): boolean {
    if (this.process.name === CLIENT || this.#host.printsOutput === true) return false
    this.lastOutput = line
    this.#host.scheduler.note(this.name, 'output', line)
    return true
  }

  /**
   * Handles a call such as `process.exit(1)`. The workload cannot be restarted, so there it is a
   * violation.
   */
  exit(call: string): void {
    const { stack } = new Error(call)
    if (this.process.name === CLIENT) return this.onUnsimulatedIo(`called ${call}`, stack)
    const outputSuffix = this.lastOutput === '' ? '' : `; last output: "${this.lastOutput}"`
    this.process.exit(`${call} at ${findUserLocation(stack) ?? UNKNOWN_LOCATION}${outputSuffix}`)
  }

  onUnsimulatedIo(what: string, stack: string | undefined): void {
    if (this.isDead) return
    const location = findUserLocation(stack) ?? UNKNOWN_LOCATION
    this.#host.onViolation('unsimulated-io', this.name, `${what} at ${location}`)
    this.process.crash('unsimulated I/O')
  }
}

/** A simulated process, which runs one incarnation of its program at a time. */
export class Process {
  readonly name: string
  /** The service of which this process is an instance. For a single instance, it equals `name`. */
  readonly service: string
  readonly clockError: ClockError
  readonly cpuCost: CpuCost
  readonly isFramework: boolean
  readonly isProgram: boolean
  readonly #program: ProcessMain
  readonly #host: ProcessHost
  #alive: Incarnation | undefined
  #incarnationCount = 0
  #pausedUntilUs = 0
  #lastExitReason = 'was never started'

  constructor(
    name: string,
    program: ProcessMain,
    host: ProcessHost,
    {
      service = name,
      clockError = { offsetMs: 0, driftPpm: 0 },
      cpuCost = ZERO_CPU_COST,
      isFramework = false,
      isProgram = false,
    }: ProcessOptions = {},
  ) {
    this.name = name
    this.service = service
    this.clockError = clockError
    this.cpuCost = cpuCost
    this.isFramework = isFramework
    this.isProgram = isProgram
    this.#program = program
    this.#host = host
  }

  /** The running incarnation, if there is one. */
  get alive(): Incarnation | undefined {
    return this.#alive
  }

  /** The reason why the last incarnation ended. */
  get lastExitReason(): string {
    return this.#lastExitReason
  }

  /** How many times the process has started. */
  get incarnationCount(): number {
    return this.#incarnationCount
  }

  get pausedUntilUs(): number {
    return this.#pausedUntilUs
  }

  /** Starts the program after `delayMs`, unless it is already running by then. */
  start(delayMs = 0): void {
    const { scheduler } = this.#host
    const label = `start ${this.name}`
    scheduler.at({ afterUs: delayMs * 1000, label, run: () => this.#boot() })
  }

  /** Kills the running incarnation between two of its events. */
  crash(reason: string): void {
    const dead = this.#alive
    if (dead === undefined) return
    dead.isDead = true
    this.#alive = undefined
    this.#pausedUntilUs = 0
    this.#lastExitReason = reason
    this.#host.scheduler.note(dead.name, 'crash', reason)
    this.#host.onCrash(dead)
    dead.notifyCrash()
  }

  /** Ends the incarnation because the program exited, and schedules a restart. */
  exit(reason: string): void {
    if (this.#alive === undefined) return
    this.crash(reason)
    this.start(RESTART_MS)
  }

  /** Delays all events of the process for at least `ms`. Its clocks keep running. */
  pause(ms: number): void {
    const { scheduler } = this.#host
    // A shorter pause must not end a longer one, or new events would overtake those that are
    // already delayed.
    this.#pausedUntilUs = Math.max(this.#pausedUntilUs, scheduler.nowUs + ms * 1000)
    scheduler.note(this.name, 'pause', `${ms} ms`)
  }

  /**
   * Moves the wall clock forward or backward by `ms`. Timers and the monotonic clock are not
   * affected.
   */
  jump(ms: number): void {
    this.clockError.offsetMs += ms
    this.#host.scheduler.note(this.name, 'jump', `${ms.toFixed(0)} ms`)
  }

  #boot(): void {
    if (this.#alive !== undefined) return
    this.#incarnationCount += 1
    const incarnation = new Incarnation(this, this.#incarnationCount, this.#host)
    this.#alive = incarnation
    this.#host.scheduler.at({
      afterUs: 0,
      actor: incarnation,
      label: 'main',
      run: () => this.#runProgram(incarnation),
    })
  }

  #runProgram(incarnation: Incarnation): void {
    const onError = (error: unknown): void => {
      if (!incarnation.isDead) this.exit(`exited: ${describeErrorWithLocation(error)}`)
    }
    void Promise.resolve()
      .then(() => this.#program(incarnation))
      .catch(onError)
  }
}

function createClock(scheduler: Scheduler, error: ClockError): Clock {
  const bootUs = scheduler.nowUs
  const rate = (1 + error.driftPpm * 1e-6) / 1000
  const skippedAtBootUs = scheduler.skippedUs
  const driftMs = (skippedUs: number): number => skippedUs * error.driftPpm * 1e-9
  return {
    monotonicMs: () =>
      BOOT_MS + (scheduler.nowUs - bootUs) * rate - driftMs(scheduler.skippedUs - skippedAtBootUs),
    wallMs: () => EPOCH_MS + error.offsetMs + scheduler.nowUs * rate - driftMs(scheduler.skippedUs),
  }
}

/** A timer that may be skipped to is affected by drift for at most this long (process-clocks-skew-and-drift). */
const DRIFT_MS_MAX = 3_600_000

/** Returns how much simulated time passes while a drifting clock measures `delayMs`. */
function simulatedUs(delayMs: number, { driftPpm }: ClockError): number {
  const rate = 1 + driftPpm * 1e-6
  if (delayMs * 1000 <= LONG_WAIT_US) return (Math.max(0, delayMs) * 1000) / rate
  // How much of the wait will be skipped is unknown. Assume whichever makes the timer fire later.
  const driftingMs = Math.min(delayMs, DRIFT_MS_MAX)
  return (delayMs - driftingMs + driftingMs / Math.min(1, rate)) * 1000
}

function createTimers(
  scheduler: Scheduler,
  actor: Incarnation,
  clockError: ClockError,
  { label, recurs }: Pick<ScheduledEvent, 'label' | 'recurs'>,
): Timers {
  return {
    after: (delayMs, run) => {
      if (actor.isDead) return () => {}
      const afterUs = simulatedUs(delayMs, clockError)
      // The callback may be async, and the scheduler would wait for its promise with time stopped.
      const runAndForget = (): void => {
        run()
      }
      const traceId = currentContext()?.trace.traceId
      return scheduler.at({ afterUs, actor, label, recurs, traceId, run: runAndForget })
    },
  }
}

/** Returns the first line of a message. Later lines usually hold a diagram, diff or excerpt. */
export function firstLine(text: string): string {
  return text.split('\n', 1)[0] ?? ''
}

/** Formats an error like `describeError` and appends the location in user code that threw it. */
export function describeErrorWithLocation(error: unknown): string {
  const location = isError(error) ? findUserLocation(error.stack) : undefined
  return location === undefined ? describeError(error) : `${describeError(error)} (${location})`
}

/** The maximum number of causes shown for one error. */
const CAUSES_MAX = 3

/** Formats an error and its causes as one line. */
export function describeError(error: unknown, depth = 0): string {
  if (!isError(error)) return String(error)
  const name = isHoldfastError(error) ? error.code : error.name
  const summary = `${name}: ${firstLine(error.message)}`
  if (error.cause === undefined || depth >= CAUSES_MAX) return summary
  return `${summary} <- ${describeError(error.cause, depth + 1)}`
}
