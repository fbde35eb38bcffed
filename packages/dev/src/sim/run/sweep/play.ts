/**
 * Plays one run of a sweep: the beginning of a flow, then some of its recorded requests, and then every timer.
 *
 * Invariants:
 *   runs-match-until-plans-differ: Runs with one seed are identical until their plans differ. So a request that one run
 *     has recorded has valid IDs and credentials in the others.
 *   sweep-waits-are-bounded: Every wait is bounded.
 */
import type { System } from 'holdfast/internal'
import { formatValue } from '../../checks/data/compare.ts'
import type { Layouts, Snapshot } from '../../checks/data/snapshot.ts'
import type { WorkloadContext } from '../../cluster/workload.ts'
import type { StepEnding } from '../../features/workflows/cases.ts'
import { never } from '../../kernel/current-process.ts'
import { describeErrorWithLocation } from '../../kernel/process.ts'
import { isAcceptedWebhook, lastReply, type Reply } from './reply.ts'
import type { RunControls } from '../driver.ts'
import type { RunOptions } from '../options.ts'
import type { SeedResult } from '../results.ts'
import type { FlowHost, FlowRequest } from './flow.ts'
import { type Commit, DISTURBANCE_FAULT, SweepObserver } from './observer.ts'
import type { Place, PlaceFault } from './place.ts'
import { type VendorCall, watchReplacement } from './vendor-calls.ts'
import { DAY_US, Waiter } from './waiter.ts'

/**
 * A number sends the flow's request with that index. `backToBack` sends several before any of their background work
 * begins, `timers` waits for the last timer, and `untilUs` waits for a simulated time. `clockBack` sends a
 * request while the clocks of the application are behind. `skipToUs` does not wait for the work that is due then.
 */
export type Action =
  | number
  | 'settle'
  | 'timers'
  | 'next day'
  | { readonly skipToUs: number }
  | { readonly untilUs: number }
  | { readonly clockBack: number }
  | { readonly backToBack: readonly number[] }

/** What one run does. An empty plan is the undisturbed flow. */
export interface Plan {
  /** The flow is cut off before the request with this index, and `actions` follow. */
  readonly until?: number
  readonly actions?: readonly Action[]
  /** A hold lasts `afterMs`, and then for the request with the index `arrival`, if there is one. */
  readonly at?: {
    readonly place: string
    readonly fault: PlaceFault
    readonly arrival?: number
    readonly afterMs?: number
  }
  /** True if the client does not repeat a request that has failed. */
  readonly givesUp?: boolean
  /** The name of a fault that ends a workflow. */
  readonly ending?: string
  /** The previous release serves the requests up to this index. */
  readonly deployAfter?: number | 'never'
  /** True if the work of that request is left to the new release. */
  readonly leavesWork?: boolean
  /** The run goes on until this simulated time, and then for another day. */
  readonly endUs?: number
  /** Changes what no correct result depends on: the time, random numbers and, if it is odd, sequences. */
  readonly variation?: number
  /** Changes the random numbers only from the actions on, so that the recorded requests stay valid. */
  readonly variesActions?: boolean
}

/** A request as it was sent. */
export interface Sent {
  /** Its index in the flow. */
  readonly index: number
  readonly request: FlowRequest
  /** The reply to each attempt. */
  readonly replies: Reply[]
  readonly sentAtUs: number
  repliedAtUs: number
  /** Set if the flow lets time pass after it. */
  pausesUntilUs?: number
}

/** The rows, and the calls that the vendors have handled. */
export interface State {
  readonly rows: Snapshot
  readonly vendorCalls: readonly VendorCall[]
  readonly commits: readonly Commit[]
}

/** What has happened in one run. */
export interface Played
  extends
    State,
    Pick<SweepObserver, 'places' | 'workflowEvents' | 'succeeded' | 'bypassed'>,
    Pick<SweepObserver, 'abandoned' | 'disturbed' | 'failures' | 'hasDeadlock' | 'hasLeak'> {
  readonly plan: Plan
  readonly sent: readonly Sent[]
  readonly atArrival: State | undefined
  /** The time at which a hold has ended. */
  readonly releasedAtUs: number | undefined
  readonly endings: readonly StepEnding[]
  /** Describes the work that keeps failing, or needs an operator. */
  readonly stuck: readonly string[]
  /** What the flow has thrown. */
  readonly error: string | undefined
  readonly hasDeployed: boolean
  readonly hasLeftJob: boolean
  /** True if PGlite has kept other work from overlapping with the held place. */
  readonly wasSerialized: boolean
  readonly oversized: readonly string[]
  readonly endedAtUs: number
  /** The time by which every schedule would have run again. */
  readonly nextRoundUs: number
  /** The system with the declarations of every worker. */
  readonly system: System
  readonly result: SeedResult
}

/** What the runs of one flow share. */
export interface Stage {
  readonly system: System
  readonly options: RunOptions
  readonly script: (host: FlowHost) => Promise<unknown>
  readonly layouts: Layouts
  readonly runOnce: (seed: number, options: RunOptions) => Promise<SeedResult>
}

/** The application did not start, so no flow has run. */
export class StartFailure extends Error {
  constructor({ violations, unconfirmed }: SeedResult) {
    super(`the application did not start: ${(violations[0] ?? unconfirmed[0])?.detail}`)
  }
}

/** Together, the attempts outlast a restart and a circuit breaker. */
const RETRY_DELAYS_MS = [1_000, 2_000, 4_000, 8_000, 16_000, 32_000]

/** The sender of a webhook goes on for longer than a lease of the handler would last. */
const REDELIVERY_DELAYS_MS = [...RETRY_DELAYS_MS, 200_000, 3_600_000]

/**
 * A request that has no response after `blocked` is waiting for the held one's lock. Background work stays held for
 * longer than a worker's poll, so that the work of the other request also runs.
 */
const HOLD_MS = { blocked: 400, request: 50, work: 1_500, timer: 1_500 }

/** Other job queues poll less often, so work is held for this much longer. */
const QUEUE_HOLD_MS = 1_000

const RELEASE_US_MAX = 120_000_000
const CLOCK_JUMP_MS = 15_000
const VARIATION_MS = 1_234
/** Time is not skipped while a flow waits by itself. */
const IDLE_US_MAX = 120_000_000
const REQUESTS_MAX = 1_000
const CONNECTIONS = 20

const SKIP_SEQUENCES_SQL = `
  select nextval(oid)
  from pg_class
  where relkind = 'S'
    and relnamespace::regnamespace::text !~ '^hf(_|$)'`

/** Plays a plan. `baseline` is the undisturbed run, which has the requests. @throws StartFailure */
export async function play(stage: Stage, plan: Plan, baseline?: Played): Promise<Played> {
  const { previousVersion, replacements = [], faults: _faults, ...options } = stage.options
  let run: RunControls | undefined
  let observer: SweepObserver | undefined
  let player: Player | undefined
  const trigger = plan.at && { ...plan.at, onHold: async (place: Place) => player?.onHold(place) }
  const hasFinalChecks = baseline === undefined
  const result = await stage.runOnce(1 + (plan.variation ?? 0), {
    ...options,
    startsOnPrevious: plan.deployAfter !== undefined,
    ...(plan.deployAfter !== undefined && previousVersion && { previousVersion }),
    plan: [plan.ending ?? DISTURBANCE_FAULT],
    faultDuration: '366d',
    connectionsMax: CONNECTIONS,
    rebuildsProjections: hasFinalChecks,
    replacements: replacements.map((each) =>
      watchReplacement(each, (call, proceed) =>
        observer === undefined ? proceed() : observer.interceptMethod(call, proceed),
      ),
    ),
    driver: (controls) => {
      run = controls
      observer = new SweepObserver(controls.system, controls, stage.layouts, trigger)
      return observer
    },
    workload: async (world) => {
      if (run === undefined || observer === undefined) return
      player = new Player({ stage, plan, baseline, world, run, observer })
      await player.play()
      // The built-in final checks are slow, so only the undisturbed run has them.
      if (!hasFinalChecks && (options.finally ?? options.eventually) === undefined) run.stop()
    },
  })
  if (player === undefined) throw new StartFailure(result)
  return { ...player.conclude(), result }
}

/** The first line of a failed assertion does not have its values. */
function describeFlowError(error: unknown): string {
  const { actual, expected } = Object(error)
  const values =
    expected === undefined
      ? ''
      : `. It expected ${formatValue(expected)}, and got ${formatValue(actual) || 'undefined'}`
  return describeErrorWithLocation(error) + values
}

interface PlayerParts {
  readonly stage: Stage
  readonly plan: Plan
  readonly baseline: Played | undefined
  readonly world: WorkloadContext
  readonly run: RunControls
  readonly observer: SweepObserver
}

class Player {
  readonly #parts: PlayerParts
  readonly #waiter: Waiter
  readonly #sent: Sent[] = []
  readonly #cut = Promise.withResolvers<void>()
  readonly #holding = Promise.withResolvers<Place>()
  readonly #released = Promise.withResolvers<void>()
  #queue: Promise<unknown> = Promise.resolve()
  #stopWatching: (() => void) | undefined
  #atArrival: State | undefined
  #releasedAtUs: number | undefined
  #error: string | undefined
  #hasDeployed = false
  #wasSerialized = false
  #end:
    | Pick<Played, 'rows' | 'vendorCalls' | 'stuck' | 'hasLeak' | 'endedAtUs' | 'nextRoundUs'>
    | undefined

  constructor(parts: PlayerParts) {
    this.#parts = parts
    this.#waiter = new Waiter(parts, parts.baseline?.failures)
  }

  async play(): Promise<void> {
    const { plan, run, observer } = this.#parts
    // The handler is registered here, so that the other request is sent by the client's process.
    const arrived = this.#holding.promise.then(async (place) => this.#arrive(place))
    await this.#waiter.settle()
    observer.begin()
    await this.#vary(plan.variation ?? 0)
    this.#watchFlow()
    await Promise.race([this.#runFlow(), this.#cut.promise])
    this.#stopWatching?.()
    observer.expectsErrors ||= plan.ending !== undefined
    if (plan.variesActions) this.#varyRandomNumbers()
    for (const action of plan.actions ?? []) await this.#perform(action)
    await this.#perform('timers')
    if (this.#atArrival !== undefined) await arrived.then(async () => this.#perform('timers'))
    if (plan.endUs !== undefined)
      for (const untilUs of [plan.endUs, plan.endUs + DAY_US])
        await this.#waiter.tryToAdvance(untilUs)
    // The application may retry on its closed connection for a while before it gives that back.
    if (observer.hasLeak) await this.#perform({ untilUs: run.scheduler.nowUs + RELEASE_US_MAX })
    this.#end = {
      ...this.#read(),
      ...this.#waiter.describeRemainder(),
      hasLeak: observer.hasLeak,
      endedAtUs: run.scheduler.nowUs,
    }
  }

  async onHold(place: Place): Promise<void> {
    this.#holding.resolve(place)
    return this.#released.promise
  }

  /** A violation can have ended the run at any point. */
  conclude(): Omit<Played, 'result'> {
    const { plan, run, observer } = this.#parts
    const { places, commits, workflowEvents, succeeded, bypassed, abandoned, disturbed, failures } =
      observer
    const end = this.#end ?? {
      rows: new Map(),
      vendorCalls: [],
      stuck: [],
      hasLeak: false,
      endedAtUs: Infinity,
      nextRoundUs: 0,
    }
    return {
      ...end,
      places: places.filter(({ atUs }) => atUs <= end.endedAtUs),
      commits,
      workflowEvents,
      succeeded,
      bypassed,
      abandoned,
      disturbed,
      failures,
      plan,
      hasDeadlock: observer.hasDeadlock,
      sent: this.#sent,
      atArrival: this.#atArrival,
      releasedAtUs: this.#releasedAtUs,
      endings: run.stepEndings,
      error: this.#error,
      hasDeployed: this.#hasDeployed,
      hasLeftJob: this.#waiter.hasLeftJob,
      wasSerialized: this.#wasSerialized,
      oversized: [...observer.reader.oversized],
      system: run.system,
    }
  }

  async #runFlow(): Promise<void> {
    const { stage, world, run, observer } = this.#parts
    try {
      await stage.script({
        world,
        system: stage.system,
        programs: Object.keys(stage.options.programs ?? {}),
        vendorCalls: observer.vendorCalls,
        readVendorState: (address) => run.stubs.readVendorState(address),
        send: async (request) => this.#inTurn(async () => this.#sendForFlow(request)),
        advance: async (ms) =>
          this.#inTurn(async () => this.#perform({ untilUs: run.scheduler.nowUs + ms * 1_000 })),
      })
    } catch (error) {
      this.#error = describeFlowError(error)
    }
    await this.#queue
  }

  async #inTurn<Value>(work: () => Promise<Value>): Promise<Value> {
    const result = this.#queue.then(async () => {
      this.#stopWatching?.()
      return work().finally(() => this.#watchFlow())
    })
    this.#queue = Promise.allSettled([result])
    return result
  }

  #watchFlow(): void {
    const run = (): void => {
      this.#error = 'a timeout, because it has waited for two minutes. Let time pass with `advance`'
      this.#cut.resolve()
    }
    this.#stopWatching = this.#parts.run.scheduler.at({
      afterUs: IDLE_US_MAX,
      label: 'flow timeout',
      run,
    })
  }

  async #sendForFlow<Value>(request: FlowRequest<Value>): Promise<Value> {
    const { until, deployAfter, leavesWork = false } = this.#parts.plan
    const index = this.#sent.length
    if (index === REQUESTS_MAX)
      throw new RangeError(`a flow may send at most ${REQUESTS_MAX} requests`)
    if (index === until) {
      this.#cut.resolve()
      return never()
    }
    const isLeft = index === deployAfter && leavesWork
    if (isLeft) Object.assign(this.#parts.observer, { paused: [], expectsErrors: true })
    const unwrap = await this.#send(index, request)
    await (isLeft ? this.#waiter.sleep(HOLD_MS.work) : this.#waiter.settle())
    if (index === deployAfter) await this.#deploy()
    return unwrap()
  }

  async #perform(action: Action): Promise<void> {
    if (typeof action === 'number') return this.#resend(action)
    if (typeof action === 'object' && 'backToBack' in action)
      return this.#sendBackToBack(action.backToBack)
    if (typeof action === 'object' && 'clockBack' in action)
      return this.#sendInThePast(action.clockBack)
    await this.#waiter.settle()
    if (action === 'settle') return undefined
    await this.#redeliverWebhooks()
    this.#parts.observer.phase = 'timer'
    if (action === 'timers') return this.#waiter.awaitTimers()
    if (action === 'next day')
      return this.#waiter.tryToAdvance(this.#parts.run.scheduler.nowUs + DAY_US)
    if ('skipToUs' in action) return this.#waiter.skipTo(action.skipToUs)
    const last = this.#sent.at(-1)
    if (last !== undefined) last.pausesUntilUs = action.untilUs
    return this.#waiter.advance(action.untilUs)
  }

  async #sendBackToBack(indexes: readonly number[]): Promise<void> {
    const { observer } = this.#parts
    const releases: (() => void)[] = []
    observer.paused = releases
    // A worker starts the jobs of one claim in any order, so the first request's work must have begun.
    const hasBegun = this.#waitForPausedWork(indexes[0])
    const sendAll = async (): Promise<void> => {
      for (const index of indexes) await Promise.all([this.#resend(index), hasBegun])
    }
    const replied = sendAll()
    await hasBegun
    await this.#waiter.sleep(HOLD_MS.blocked * indexes.length)
    observer.paused = undefined
    for (const release of releases) {
      release()
      await this.#waiter.sleep(HOLD_MS.blocked)
    }
    await replied
  }

  async #waitForPausedWork(index: number | undefined): Promise<void> {
    const { baseline, observer } = this.#parts
    if (!baseline?.places.some(({ request, phase }) => request === index && phase === 'work'))
      return
    for (
      let ms = 0;
      ms < this.#chooseHoldMs('work') && observer.paused?.length === 0;
      ms += HOLD_MS.request
    )
      await this.#waiter.sleep(HOLD_MS.request)
  }

  #chooseHoldMs(phase: Place['phase']): number {
    const isPolled = phase !== 'request' && !this.#parts.observer.queues.isEmpty
    return HOLD_MS[phase] + (isPolled ? QUEUE_HOLD_MS : 0)
  }

  async #sendInThePast(index: number): Promise<void> {
    const { run, observer } = this.#parts
    // A run starts at midnight, and another date would rightly change the data.
    const ms = Math.min(CLOCK_JUMP_MS, Math.floor(run.scheduler.nowUs / 1_000) % 86_400_000)
    observer.expectsErrors = true
    run.faults.injectDirected(DISTURBANCE_FAULT, true)
    for (const process of run.cluster.services) process.jump(-ms)
    await this.#resend(index)
    for (const process of run.cluster.services) process.jump(ms)
  }

  async #resend(index: number): Promise<void> {
    const recorded = this.#parts.baseline?.sent[index]
    this.#parts.observer.expectsErrors ||= index !== this.#sent.length
    if (recorded !== undefined) await this.#send(index, recorded.request)
  }

  /** After a disturbance, the client repeats a request that has failed, as any careful client does. */
  async #send<Value>(index: number, request: FlowRequest<Value>): Promise<() => Value> {
    const { plan, run, observer } = this.#parts
    const { nowUs } = run.scheduler
    const sent: Sent = { index, request, replies: [], sentAtUs: nowUs, repliedAtUs: nowUs }
    this.#sent.push(sent)
    for (;;) {
      const unwrap = await this.#attempt(sent, request)
      const { kind, status } = lastReply(sent)
      const delayMs = RETRY_DELAYS_MS[sent.replies.length - 1]
      const retries =
        observer.disturbed !== undefined && plan.givesUp !== true && request.isWebhook !== true
      if (!retries || delayMs === undefined || (kind !== 'failed' && status !== 429)) return unwrap
      await this.#waiter.sleep(delayMs)
    }
  }

  async #attempt<Value>(sent: Sent, request: FlowRequest<Value>): Promise<() => Value> {
    const { world, run, observer } = this.#parts
    observer.request = Math.max(observer.request, this.#sent.indexOf(sent))
    observer.phase = 'work'
    observer.requestsInFlight += 1
    try {
      const { reply, unwrap } = await request.send(world)
      sent.replies.push(reply)
      sent.repliedAtUs = run.scheduler.nowUs
      if (reply.kind === 'ok') observer.succeeded.add(request.name)
      return unwrap
    } finally {
      observer.requestsInFlight -= 1
    }
  }

  /** Repeats each webhook until it is acknowledged, unless the flow itself expects it to be refused. */
  async #redeliverWebhooks(): Promise<void> {
    const { baseline, run } = this.#parts
    for (const [retries, delayMs] of REDELIVERY_DELAYS_MS.entries()) {
      const due = this.#sent.filter((sent) => {
        const usual = baseline?.sent[sent.index]
        const isExpected = usual !== undefined && isAcceptedWebhook(usual)
        return isExpected && sent.replies.length === retries + 1 && !isAcceptedWebhook(sent)
      })
      if (due.length === 0) continue
      await this.#waiter.tryToAdvance(run.scheduler.nowUs + delayMs * 1_000)
      for (const sent of due) await this.#attempt(sent, sent.request)
      await this.#waiter.settle()
    }
  }

  async #arrive({ phase }: Place): Promise<void> {
    this.#atArrival = this.#read()
    const { afterMs, arrival } = this.#parts.plan.at ?? {}
    if (afterMs !== undefined) await this.#waiter.sleep(afterMs)
    const replied = arrival === undefined ? undefined : this.#resend(arrival).then(() => true)
    this.#waiter.isHolding = true
    if (replied && (await Promise.race([replied, this.#waiter.sleep(HOLD_MS.blocked)])))
      await this.#waiter.sleep(this.#chooseHoldMs(phase))
    const longAgoUs = this.#parts.run.scheduler.nowUs - (HOLD_MS.blocked * 1_000) / 2
    this.#wasSerialized = [...this.#parts.observer.serialized.values()].some(
      (sinceUs) => sinceUs < longAgoUs,
    )
    this.#releasedAtUs = this.#parts.run.scheduler.nowUs
    this.#released.resolve()
    await replied
    this.#waiter.isHolding = false
  }

  async #deploy(): Promise<void> {
    this.#hasDeployed = true
    // Work that is paused is never released, so the shutdown interrupts it.
    this.#parts.observer.paused = undefined
    this.#parts.run.deploy()
    await this.#waiter.settle()
  }

  async #vary(variation: number): Promise<void> {
    if (variation === 0) return
    for (const server of this.#parts.run.cluster.servers.values()) {
      if (!server.isIdle) continue
      if (variation % 2 === 1) server.peek(SKIP_SEQUENCES_SQL)
      // On PGlite, the state of `random()` is a part of the snapshot, and so the same for every seed.
      server.peek(`select setseed(${1 / variation})`)
    }
    await this.#waiter.sleep(VARIATION_MS)
  }

  #varyRandomNumbers(): void {
    const { cluster, faults } = this.#parts.run
    for (const { alive } of cluster.processes) alive?.world.random.float()
    // On PostgreSQL, the random numbers of a statement follow from its ordinal.
    faults.resume(1)
    for (const server of cluster.servers.values()) {
      server.renumber()
      if (server.isIdle) server.peek('select setseed(0)')
    }
  }

  #read(): State {
    const { reader, vendorCalls, commits } = this.#parts.observer
    return { rows: reader.read(), vendorCalls: [...vendorCalls], commits: [...commits] }
  }
}
