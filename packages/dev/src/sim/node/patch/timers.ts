/**
 * Patches the Node.js timer APIs to use simulated time.
 */
import nodeTimers from 'node:timers'
import nodeTimersPromises from 'node:timers/promises'
import { promisify } from 'node:util'
import { mainRealm } from 'holdfast/internal'
import {
  type ExecutionContext,
  currentExecutionContext,
  never,
} from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import {
  countEarlierRounds,
  isEndless,
  isJobQueueTimer,
  type LoopKey,
  runRound,
  toLoopKey,
} from './timeout-loops.ts'

type Callback = (...args: unknown[]) => void
type Clear = (timer: unknown) => void

const real = {
  setTimeout: globalThis.setTimeout,
  setInterval: globalThis.setInterval,
  setImmediate: globalThis.setImmediate,
  clearTimeout: globalThis.clearTimeout,
  clearInterval: globalThis.clearInterval,
  clearImmediate: globalThis.clearImmediate,
  delay: nodeTimersPromises.setTimeout,
  immediatePromise: nodeTimersPromises.setImmediate,
  intervalIterator: nodeTimersPromises.setInterval,
  wait: nodeTimersPromises.scheduler.wait.bind(nodeTimersPromises.scheduler),
  schedulerYield: nodeTimersPromises.scheduler.yield.bind(nodeTimersPromises.scheduler),
  timeoutSignal: AbortSignal.timeout.bind(AbortSignal),
}

/** As in Node.js, a longer delay overflows and the timer fires after 1 ms. */
const DELAY_MS_MAX = 2_147_483_647

/** A shorter timeout that does not keep its process alive is usually that of a request or of an idle connection. */
const HOUSEKEEPING_MS_MIN = 60_000

/** The delay of the timeouts that `withIdleTimeout` is marking. */
let idleTimeoutMs: unknown

/** Runs `work`. A timeout of `delayMs` that it sets only closes an idle connection, so it does not prevent a skip. */
export function withIdleTimeout<T>(delayMs: unknown, work: () => T): T {
  const previous = idleTimeoutMs
  idleTimeoutMs = delayMs
  try {
    return work()
  } finally {
    idleTimeoutMs = previous
  }
}

/** Returns the patches for every timer API. */
export function timerPatches(): readonly Patch[] {
  // The casts are safe: a timer that is not simulated came from the corresponding real function.
  const replacements: Readonly<Record<string, unknown>> = {
    setTimeout: Object.assign(timeout, { [promisify.custom]: delay }),
    setInterval: interval,
    setImmediate: Object.assign(immediate, { [promisify.custom]: immediatePromise }),
    clearTimeout: clear(real.clearTimeout as Clear),
    clearInterval: clear(real.clearInterval as Clear),
    clearImmediate: clear(real.clearImmediate as Clear),
  }
  return [
    ...Object.entries(replacements).flatMap(([key, value]) => [
      { target: globalThis, key, value },
      // PGlite uses this one, which under Jest is not the test's.
      { target: mainRealm(), key, value },
      { target: nodeTimers, key, value },
    ]),
    { target: nodeTimersPromises, key: 'setTimeout', value: delay },
    { target: nodeTimersPromises, key: 'setImmediate', value: immediatePromise },
    { target: nodeTimersPromises, key: 'setInterval', value: intervalIterator },
    { target: nodeTimersPromises.scheduler, key: 'wait', value: wait },
    { target: nodeTimersPromises.scheduler, key: 'yield', value: schedulerYield },
    { target: AbortSignal, key: 'timeout', value: timeoutSignal },
  ]
}

/**
 * The result of `setTimeout` in a simulation. It implements the parts of `Timeout` that programs
 * use.
 */
class SimulatedTimer {
  readonly #actor: ExecutionContext
  readonly #delayMs: number
  readonly #isRepeated: boolean
  readonly #isPoll: boolean
  readonly #run: () => void
  #loop: LoopKey
  #armedAtMs: number | undefined
  #cancel: () => void = () => {}

  constructor(actor: ExecutionContext, requestedMs: unknown, isRepeated: boolean, run: () => void) {
    const delayMs = Math.trunc(Number(requestedMs))
    this.#actor = actor
    this.#delayMs = delayMs >= 1 && delayMs <= DELAY_MS_MAX ? delayMs : 1
    this.#isRepeated = isRepeated
    this.#isPoll = this.#delayMs === idleTimeoutMs || isJobQueueTimer(actor, this.#delayMs)
    this.#run = run
    this.#loop = toLoopKey(actor, this.#delayMs)
    this.#arm()
  }

  clear(): void {
    this.#cancel()
  }

  /**
   * The real `clearTimeout` of Node.js sets this to null. A test uses that function between the test kit's calls, for
   * example when it takes a connection that a job has returned to the pool.
   */
  get _onTimeout(): unknown {
    return this.#run
  }

  set _onTimeout(_: unknown) {
    this.#cancel()
  }

  /** Keeps the real `clearTimeout` from changing its own lists. */
  get _destroyed(): boolean {
    return true
  }

  close(): this {
    this.#cancel()
    return this
  }

  refresh(): this {
    this.#cancel()
    this.#arm()
    return this
  }

  ref(): this {
    return this
  }

  unref(): this {
    if (this.#isRepeated || this.#delayMs < HOUSEKEEPING_MS_MIN) return this
    this.#loop = 'housekeeping'
    // A timeout that has only just been set can be set again without changing its time.
    const isNew = this.#armedAtMs === this.#actor.world.clock.monotonicMs()
    return isNew ? this.refresh() : this
  }

  hasRef(): boolean {
    return true
  }

  [Symbol.dispose](): void {
    this.#cancel()
  }

  #arm(): void {
    const actor = this.#actor
    const { programTimers, intervalTimers = programTimers, packageTimers } = actor
    const rounds = countEarlierRounds(actor, this.#loop)
    const recurs = this.#isRepeated || isEndless(this.#loop, rounds)
    const timers = (this.#isPoll && packageTimers) || (recurs ? intervalTimers : programTimers)
    const cancel = timers.after(this.#delayMs, () => {
      if (!this.#isRepeated) return runRound(actor, this.#loop, rounds, this.#run)
      this.#arm()
      this.#run()
    })
    this.#armedAtMs = actor.world.clock.monotonicMs()
    this.#cancel = () => {
      this.#armedAtMs = undefined
      cancel()
    }
  }
}

function timeout(run: Callback, delayMs?: number, ...args: unknown[]): unknown {
  const actor = currentExecutionContext()
  if (actor === undefined) return real.setTimeout(run, delayMs, ...args)
  return new SimulatedTimer(actor, delayMs, false, () => run(...args))
}

function interval(run: Callback, delayMs?: number, ...args: unknown[]): unknown {
  const actor = currentExecutionContext()
  if (actor === undefined) return real.setInterval(run, delayMs, ...args)
  return new SimulatedTimer(actor, delayMs, true, () => run(...args))
}

function immediate(run: Callback, ...args: unknown[]): unknown {
  const actor = currentExecutionContext()
  if (actor === undefined) return real.setImmediate(run, ...args)
  const cancel = actor.programTimers.after(0, () => run(...args))
  return { clear: cancel, ref: () => undefined, unref: () => undefined, hasRef: () => true }
}

function clear(realClear: Clear): Clear {
  return (timer) => {
    if (isSimulated(timer)) timer.clear()
    else realClear(timer)
  }
}

function isSimulated(timer: unknown): timer is { readonly clear: () => void } {
  return typeof timer === 'object' && timer !== null && 'clear' in timer
}

async function delay<T>(
  delayMs?: number,
  value?: T,
  options: { readonly signal?: AbortSignal } = {},
): Promise<T> {
  const actor = currentExecutionContext()
  if (actor === undefined) return real.delay(delayMs, value, options)
  if (actor.isDead) return never()
  const { signal } = options
  await new Promise<void>((resolve, reject) => {
    if (signal?.aborted) return reject(createAbortError(signal))
    const timer = new SimulatedTimer(actor, delayMs, false, () => resolve())
    const onAbort = (): void => {
      timer.clear()
      reject(signal && createAbortError(signal))
    }
    signal?.addEventListener('abort', onAbort, { once: true })
  })
  // As in Node.js, the result is `undefined` if no value was passed, regardless of `T`.
  return value as T
}

async function immediatePromise<T>(value?: T): Promise<T> {
  const actor = currentExecutionContext()
  if (actor === undefined) return real.immediatePromise(value)
  if (actor.isDead) return never()
  await new Promise<void>((resolve) => actor.programTimers.after(0, resolve))
  // As in Node.js, the result is `undefined` if no value was passed, regardless of `T`.
  return value as T
}

function intervalIterator<T>(
  delayMs?: number,
  value?: T,
  options: { readonly signal?: AbortSignal } = {},
): AsyncIterable<T> {
  if (currentExecutionContext() === undefined) return real.intervalIterator(delayMs, value, options)
  return generateTicks(delayMs, value, options)
}

async function* generateTicks<T>(
  delayMs: number | undefined,
  value: T | undefined,
  options: { readonly signal?: AbortSignal },
): AsyncGenerator<T> {
  for (;;) yield delay<T>(delayMs, value, options)
}

async function wait(delayMs: number, options?: { readonly signal?: AbortSignal }): Promise<void> {
  if (currentExecutionContext() === undefined) return real.wait(delayMs, options)
  await delay(delayMs, undefined, options)
}

async function schedulerYield(): Promise<void> {
  if (currentExecutionContext() === undefined) return real.schedulerYield()
  await immediatePromise()
}

function createAbortError({ reason }: AbortSignal): Error {
  return Object.assign(new Error('The operation was aborted', { cause: reason }), {
    name: 'AbortError',
    code: 'ABORT_ERR',
  })
}

function timeoutSignal(delayMs: number): AbortSignal {
  const actor = currentExecutionContext()
  if (actor === undefined) return real.timeoutSignal(delayMs)
  const controller = new AbortController()
  const reason = new DOMException('The operation was aborted due to timeout', 'TimeoutError')
  actor.programTimers.after(delayMs, () => controller.abort(reason))
  return controller.signal
}
