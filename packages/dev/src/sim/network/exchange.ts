/**
 * One simulated request and its response, including any duplicate of the request.
 *
 * Each message has its own latency and may be lost or delayed. The caller may abort, and the server
 * may crash, at any point. The caller learns only what its end of a real connection would show.
 *
 * The strings in event labels and random stream names determine what each seed does, so changing
 * them changes every run.
 *
 * Invariants:
 *   exchange-settles-at-most-once: The caller's promise settles at most once, and never after its incarnation has
 *     crashed.
 *   lost-messages-raise-no-error: A lost request or response produces no error. The caller finds out only through its
 *     own abort signal.
 *   abort-reaches-every-handler: When the caller aborts, every handler of the request is notified one latency later, or
 *     after the link heals. This includes handlers that receive the request after the abort.
 *   refused-request-is-never-served: A request whose connection was refused is never served. A request that was served,
 *     even as a duplicate, is never reported as not sent.
 *   header-names-arrive-in-lowercase: Header names arrive in lowercase in both directions.
 */
import {
  header,
  type Code,
  HoldfastError,
  type Abort,
  type AbortListener,
  fnv1aString,
  type OutgoingRequest,
  type WireHandler,
  type WireResponse,
} from 'holdfast/internal'
import type { StepInfo } from '../kernel/trace.ts'
import { describeRequest, describeResponse, digest } from './describe-message.ts'
import { randomFor } from '../kernel/prng.ts'
import { verifiedCaller } from './identity.ts'
import { ConnectionReset, SimulatedRequest, lowercaseHeaders } from './incoming-request.ts'
import { corruptResponse } from './corruption.ts'
import { maybePauseLeader } from '../kernel/faults/pause-leader.ts'
import { maybePauseSender } from '../kernel/faults/pause-during-send.ts'
import type { FaultKind, Faults } from '../kernel/faults/fault.ts'
import type { Monitor } from '../kernel/monitor.ts'
import type { Interception } from './interception.ts'
import type { Links } from './links.ts'
import { CLIENT, type Incarnation, type Process } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'

/** A port on which a handler is listening. */
export interface OpenPort {
  readonly owner: Incarnation
  readonly handler: WireHandler
}

/** The parts of the network that an exchange uses. */
export interface ExchangeNetwork {
  readonly seed: number
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly links: Links
  readonly monitor: Monitor
  /** Lets a directed fault take control of a request. */
  readonly intercept?: ((routed: RoutedRequest) => Interception | undefined) | undefined
  findOpenPort(address: string): OpenPort | undefined
  explainMissingListener?(service: string): string | undefined
  onExchangeEnd(exchange: Exchange): void
  /** Records that a fault was injected into a message. */
  recordFault(kind: FaultKind, target: string, request: OutgoingRequest): void
}

/** A request, its sender and its destination. */
export interface RoutedRequest {
  readonly from: Incarnation
  /** The process that receives the request. It differs from `intended` if the name is misrouted. */
  readonly target: Process
  readonly intended: Process
  /** The link, such as `orders>payments`. */
  readonly edge: string
  /** The number of earlier requests on this edge. */
  readonly ordinal: number
  /** The target's `host:port`. */
  readonly address: string
  readonly request: OutgoingRequest
}

/**
 * One-way latency is 0.3 ms plus an exponential delay with a mean of 0.5 to 6 ms, capped at 40 ms.
 */
const LATENCY_US = { min: 300, meanMin: 500, meanMax: 6_000, max: 40_000 }

/**
 * The extra latency of a `delay` fault, in microseconds. It models a retransmission or a pause just
 * before sending.
 */
const DELAY_US = { min: 200_000, max: 2_200_000 }

/**
 * How long a request still counts as in flight after its caller aborted, in microseconds. This
 * exceeds typical deadlines, so a handler that runs longer is assumed never to respond.
 */
const ABANDONED_US_MAX = 10_000_000

/** The probability of a process pause during a send, relative to a pause at an arbitrary time. */
const PAUSE_WEIGHT = 0.3

/**
 * The interval at which a disconnect is retransmitted over a cut link, as in TCP, in microseconds.
 */
const DISCONNECT_RETRY_US = 500_000

/**
 * The delay before a `client-disconnect` fault, in microseconds. It is distributed log-uniformly.
 */
const CLIENT_DISCONNECT_US = { min: 1_000, max: 200_000 }

/** The duration of a partition from a fault plan. It is longer than most attempt timeouts. */
const PLANNED_CUT_MS = 1_500

/** The probability that a crashing server resets a connection instead of going silent. */
const RESET_PROBABILITY = 0.7

interface HandlerRun {
  readonly owner: Incarnation
  readonly request: SimulatedRequest
  readonly isDuplicate: boolean
}

/** The state of one in-flight request. */
export class Exchange implements AbortListener {
  /** The promise that the caller awaits. */
  readonly response: Promise<WireResponse>
  /** Resolves when no handler is processing the request and no copy of it is in transit. */
  readonly served: Promise<void>
  readonly startedAtUs: number
  readonly #network: ExchangeNetwork
  readonly #routed: RoutedRequest
  readonly #body: Uint8Array
  readonly #handlerRuns = new Set<HandlerRun>()
  readonly #result = Promise.withResolvers<WireResponse>()
  readonly #end = Promise.withResolvers<void>()
  /** The edge and ordinal, such as `orders>payments#4`. */
  readonly #id: string
  readonly #abort: Abort
  #interception: Interception | undefined
  #isHeld = false
  #pendingArrivals = 0
  #resetAt: 'request' | 'response' | undefined
  #isRefused = false
  #isServed = false
  #isCallerDisconnected = false
  #settledAtUs: number | undefined

  constructor(network: ExchangeNetwork, routed: RoutedRequest) {
    this.#network = network
    this.#routed = routed
    this.startedAtUs = network.scheduler.nowUs
    this.#body = new Uint8Array(routed.request.body ?? [])
    this.#id = `${routed.edge}#${routed.ordinal}`
    this.#abort = routed.request.abort ?? routed.request.signal
    this.response = this.#result.promise
    this.served = this.#end.promise
    this.#send()
  }

  /** Returns true while `owner` is handling the request. */
  isServedBy(owner: Incarnation): boolean {
    return [...this.#handlerRuns].some((handlerRun) => handlerRun.owner === owner)
  }

  /** Returns true while `owner` is waiting for the response or handling the request. */
  isHeldBy(owner: Incarnation): boolean {
    const isWaiting = owner === this.#routed.from && this.#settledAtUs === undefined
    return isWaiting || this.isServedBy(owner)
  }

  /** True if the caller is still waiting, or if a handler is still running and may finish. */
  get isInFlight(): boolean {
    const settledAtUs = this.#settledAtUs
    // An unmodified program has no deadlines that end its work, so it may finish at any time.
    if ([...this.#handlerRuns].some(({ owner }) => owner.process.isProgram)) return true
    return (
      settledAtUs === undefined || this.#network.scheduler.nowUs - settledAtUs < ABANDONED_US_MAX
    )
  }

  /** A description such as `orders has not responded to POST /orders from client`. */
  get description(): string {
    const { from, target, request } = this.#routed
    return `${target.name} has not responded to ${request.method} ${request.path} from ${from.process.name}`
  }

  /** Handles the caller's abort signal. */
  handleEvent(): void {
    this.#disconnect()
    this.#fail(
      'HF_CONNECTION_LOST',
      'the caller aborted the request before the response arrived',
      this.#abort.reason,
    )
  }

  /** Handles the crash of an incarnation, which may be the caller, a server or unrelated. */
  onCrash(crashed: Incarnation): void {
    if (crashed === this.#routed.from) {
      this.#disconnect()
      this.#settle('caller crashed', () => {})
    }
    for (const handlerRun of this.#handlerRuns) {
      if (handlerRun.owner !== crashed) continue
      this.#handlerRuns.delete(handlerRun)
      if (!handlerRun.isDuplicate) this.#resetAfterCrash()
    }
    this.#endIfDone()
  }

  #send(): void {
    const { request } = this.#routed
    if (this.#abort.aborted)
      return this.#fail('HF_CALL_NOT_SENT', 'the request was aborted before it was sent')
    this.#abort.addEventListener('abort', this, { once: true })
    const key = request.headers[header.key] ?? request.withheldHeaders?.[header.key]
    const keySuffix = key === undefined ? '' : ` key ${fnv1aString(key).toString(16)}`
    this.#trace('send', `${request.method} ${request.path} ${digest(this.#body)}${keySuffix}`, () =>
      describeRequest(request),
    )
    this.#network.monitor.onSend?.(this.#routed)
    this.#interception = this.#network.intercept?.(this.#routed)
    if (this.#interception === undefined) return this.#dispatch()
    return this.#interception.onSend({
      send: () => (this.#settledAtUs === undefined ? this.#dispatch() : undefined),
      respond: (response) => {
        this.#trace('response', `${response.status} ${digest(response.body)} forced`, () =>
          describeResponse(response),
        )
        this.#sendBack(response)
      },
      refuseConnection: () => this.#refuse('the connection was refused'),
      hold: () => this.#hold(),
    })
  }

  #hold(): () => void {
    this.#isHeld = true
    this.#pendingArrivals += 1
    let isReleased = false
    return () => {
      if (isReleased) return
      isReleased = true
      // The request counts as in flight again, however long ago its caller gave up.
      this.#settledAtUs &&= this.#network.scheduler.nowUs
      const [afterUs, label] = [this.#latencyUs('request'), `arrive ${this.#id}`]
      this.#network.scheduler.at({ afterUs, label, run: () => this.#arrive(false) })
    }
  }

  #dispatch(): void {
    const { edge, ordinal } = this.#routed
    const { faults } = this.#network
    if (this.#tryInject('duplicate')) {
      this.#transmit(this.#latencyUs('copy') + this.#latencyUs('late copy'), true)
    }
    const { from, target } = this.#routed
    if (faults.maybeInject('one-way-partition', `${edge} at request`, ordinal, 0)) {
      this.#network.links.cutOneWay(from.process.name, target.name, PLANNED_CUT_MS)
    }
    if (this.#tryInject('request-loss')) return
    if (this.#tryInject('connection-refused')) return this.#refuse('the connection was refused')
    this.#resetAt = this.#chooseResetPoint()
    if (this.#resetAt === 'request') return this.#failWithReset()
    if (from.process.name === CLIENT && this.#tryInject('client-disconnect'))
      this.#scheduleClientDisconnect()
    const isDelayed = this.#tryInject('delay')
    const rangeUs = DELAY_US.max - DELAY_US.min
    const delayUs = DELAY_US.min + this.#random('straggle') * rangeUs
    const injectedDelayUs = isDelayed ? faults.scaleDuration(`delay:${this.#id}`, delayUs) : 0
    const pausedUs =
      maybePauseLeader(from, faults, 'call', ordinal) ||
      maybePauseSender(from, faults, { edge, ordinal, weight: PAUSE_WEIGHT })
    this.#transmit(this.#latencyUs('request') + injectedDelayUs + pausedUs, false)
  }

  #tryInject(kind: FaultKind): boolean {
    const { edge, ordinal, target, request } = this.#routed
    const isInjected = this.#network.faults.maybeInject(kind, edge, ordinal)
    if (isInjected) this.#network.recordFault(kind, target.service, request)
    return isInjected
  }

  /**
   * Decides whether the connection is reset, and if so, whether before or after the request
   * arrives.
   */
  #chooseResetPoint(): 'request' | 'response' | undefined {
    if (!this.#tryInject('connection-reset')) return undefined
    return this.#random('reset where') < 0.5 ? 'request' : 'response'
  }

  #failWithReset(): void {
    this.#failLater('break', 'HF_CONNECTION_LOST', 'the connection was reset')
  }

  /** Schedules a client disconnect, as when a user closes the page or a phone loses its signal. */
  #scheduleClientDisconnect(): void {
    const run = (): void => {
      if (this.#settledAtUs !== undefined) return
      this.#disconnect()
      this.#fail('HF_CONNECTION_LOST', 'the client disconnected')
    }
    const { min, max } = CLIENT_DISCONNECT_US
    const afterUs = min * (max / min) ** this.#random('disconnect time')
    this.#network.scheduler.at({
      afterUs,
      actor: this.#routed.from,
      label: `client-disconnect ${this.#id}`,
      run,
    })
  }

  #transmit(afterUs: number, isDuplicate: boolean): void {
    if (this.#isCut()) return
    this.#pendingArrivals += 1
    const label = `${isDuplicate ? 'duplicate' : 'arrive'} ${this.#id}`
    this.#network.scheduler.at({ afterUs, label, run: () => this.#arrive(isDuplicate) })
  }

  #arrive(isDuplicate: boolean): void {
    this.#pendingArrivals -= 1
    const openPort = this.#isCut() ? undefined : this.#network.findOpenPort(this.#routed.address)
    if (openPort !== undefined && !this.#isRefused) this.#serve(openPort, isDuplicate)
    else if (!isDuplicate && !this.#isCut()) {
      const { name, service } = this.#routed.target
      this.#refuse(
        this.#network.explainMissingListener?.(service) ??
          `the connection was refused because ${name} is down`,
      )
    }
    this.#endIfDone()
  }

  #serve({ owner, handler }: OpenPort, isDuplicate: boolean): void {
    const { from, request } = this.#routed
    const handlerRun = {
      owner,
      request: new SimulatedRequest(
        request,
        this.#body,
        verifiedCaller(from.process.service, request),
      ),
      isDuplicate,
    }
    this.#handlerRuns.add(handlerRun)
    this.#isServed = true
    if (this.#isCallerDisconnected && !this.#isHeld) this.#notifyDisconnect(handlerRun)
    if (this.#resetAt === 'response') this.#failWithReset()
    const serve = (): void => {
      this.#network.monitor.onServe?.(this.#routed, owner)
      this.#interception?.onServe?.()
      handler(handlerRun.request).then(
        (response) => this.#respond(handlerRun, response),
        (error: unknown) =>
          error instanceof ConnectionReset ? this.#reset(handlerRun) : owner.onUncaughtError(error),
      )
    }
    const { requestUs } = owner.process.cpuCost
    const run = (): void => (requestUs === 0 ? serve() : void owner.occupy(requestUs).then(serve))
    this.#network.scheduler.runWhenFree({ actor: owner, label: `serve ${this.#id}`, run })
  }

  #respond(handlerRun: HandlerRun, handlerResponse: WireResponse): void {
    const { edge, ordinal, from } = this.#routed
    if (handlerRun.owner.isDead) return
    this.#handlerRuns.delete(handlerRun)
    const response: WireResponse = {
      status: handlerResponse.status,
      headers: lowercaseHeaders(handlerResponse.headers),
      ...(handlerResponse.cookies === undefined ? {} : { cookies: [...handlerResponse.cookies] }),
      body: new Uint8Array(handlerResponse.body),
    }
    this.#network.monitor.onResponse?.(this.#routed, response)
    const summary = `${response.status} ${digest(response.body)}`
    this.#trace('response', `${summary}${handlerRun.isDuplicate ? ' to the duplicate' : ''}`, () =>
      describeResponse(response),
    )
    if (this.#network.faults.maybeInject('one-way-partition', `${edge} at response`, ordinal, 0)) {
      this.#network.links.cutOneWay(this.#routed.target.name, from.process.name, PLANNED_CUT_MS)
    }
    const fate = this.#interception?.onResponse?.(response) ?? 'deliver'
    if (fate === 'reset') this.#failWithReset()
    if (fate === 'deliver' && !handlerRun.isDuplicate) this.#sendBack(response)
    this.#endIfDone()
  }

  #reset(handlerRun: HandlerRun): void {
    if (!this.#handlerRuns.delete(handlerRun)) return
    const detail = `${this.#routed.target.name} closed the connection without responding`
    if (!handlerRun.isDuplicate) this.#failLater('reset', 'HF_CONNECTION_LOST', detail)
    this.#endIfDone()
  }

  #sendBack(response: WireResponse): void {
    const isLost = this.#tryInject('response-loss') || this.#resetAt !== undefined
    if (isLost || this.#isReturnCut()) return
    const isCorrupted = this.#tryInject('response-corruption')
    const delivered = isCorrupted
      ? corruptResponse(response, this.#random('corrupted how'))
      : response
    const run = (): void => this.#receive(delivered)
    const [actor, label] = [this.#routed.from, `response ${this.#id}`]
    this.#network.scheduler.at({ afterUs: this.#latencyUs('response'), actor, label, run })
  }

  #receive(response: WireResponse): void {
    const { responseBytesMax } = this.#routed.request
    if (this.#isReturnCut()) return
    if (response.body.length > responseBytesMax) {
      const detail = `the response has ${response.body.length} bytes, which exceeds the limit of ${responseBytesMax}`
      return this.#fail('HF_CONNECTION_LOST', detail)
    }
    this.#settle(`received ${response.status}`, () => {
      this.#network.monitor.onCallEnd?.(this.#routed, response)
      this.#interception?.onReceive?.(response)
      this.#result.resolve(response)
    })
  }

  #refuse(detail: string): void {
    this.#isRefused = !this.#isServed
    this.#failLater('refusal', this.#isRefused ? 'HF_CALL_NOT_SENT' : 'HF_CONNECTION_LOST', detail)
  }

  #resetAfterCrash(): void {
    if (this.#isReturnCut() || this.#random('reset') >= RESET_PROBABILITY) return
    this.#failLater(
      'reset',
      'HF_CONNECTION_LOST',
      `the connection was reset because ${this.#routed.target.name} crashed`,
    )
  }

  #disconnect(): void {
    this.#isCallerDisconnected = true
    for (const handlerRun of this.#handlerRuns) this.#notifyDisconnect(handlerRun)
  }

  #notifyDisconnect(handlerRun: HandlerRun): void {
    const { owner: actor, request } = handlerRun
    const label = `disconnect ${this.#id}`
    if (!this.#isCut()) {
      const run = (): void => request.onDisconnect()
      this.#network.scheduler.at({ afterUs: this.#latencyUs('disconnect'), actor, label, run })
    } else if (this.#handlerRuns.has(handlerRun)) {
      const run = (): void => this.#notifyDisconnect(handlerRun)
      this.#network.scheduler.at({ afterUs: DISCONNECT_RETRY_US, label, run })
    }
  }

  #failLater(message: string, code: Code, detail: string): void {
    const { from } = this.#routed
    const run = (): void => (this.#isReturnCut() ? undefined : this.#fail(code, detail))
    const label = `${message} ${this.#id}`
    this.#network.scheduler.at({ afterUs: this.#latencyUs(message), actor: from, label, run })
  }

  #fail(code: Code, detail: string, cause?: unknown): void {
    const error = new HoldfastError(code, { edge: this.#routed.edge, detail, cause })
    this.#settle(code, () => {
      this.#network.monitor.onCallEnd?.(this.#routed, code)
      this.#result.reject(error)
    })
  }

  #settle(outcome: string, settle: () => void): void {
    if (this.#settledAtUs !== undefined) return
    this.#settledAtUs = this.#network.scheduler.nowUs
    this.#abort.removeEventListener('abort', this)
    this.#trace('end', outcome)
    settle()
    this.#endIfDone()
  }

  #endIfDone(): void {
    if (this.#handlerRuns.size > 0 || this.#pendingArrivals > 0) return
    this.#end.resolve()
    if (this.#settledAtUs !== undefined) this.#network.onExchangeEnd(this)
  }

  /** Returns true while requests are dropped. */
  #isCut(): boolean {
    return this.#network.links.isCut(this.#routed.from.process.name, this.#routed.target.name)
  }

  /** Returns true while responses are dropped. */
  #isReturnCut(): boolean {
    return this.#network.links.isCut(this.#routed.target.name, this.#routed.from.process.name)
  }

  #latencyUs(message: string): number {
    const { from, target } = this.#routed
    const { meanMin, meanMax, min, max } = LATENCY_US
    const meanUs = meanMin + randomFor(this.#network.seed, 'latency') * (meanMax - meanMin)
    const baseUs = Math.min(max, min - Math.log(1 - this.#random(message)) * meanUs)
    return baseUs + this.#network.links.extraLatencyUs(from.process.name, target.name)
  }

  #random(stream: string): number {
    return randomFor(this.#network.seed, `${stream} ${this.#routed.edge}`, this.#routed.ordinal)
  }

  #trace(kind: string, detail: string, describe?: () => StepInfo): void {
    this.#network.scheduler.note(this.#id, kind, detail, describe)
  }
}
