/**
 * What a test says to the simulated world: the callers outside, and what they ask.
 *
 * The load runs in a process of its own, `client`, which reaches the services over the same faulty
 * network as everybody else and never crashes: it is the memory of what was promised to it.
 */
import {
  type Duration,
  durationMs,
  standaloneCaller,
  isHoldfastError,
  type AnswerOf,
  type Call,
  type Callable,
  type CallOptions,
  type Contract,
  edge,
  type EdgeOperation,
  type InputTo,
  type Outcome,
  Refused,
  type Observe,
  type Network,
  randomInteger,
  sleep,
  withDeadline,
  type World,
} from 'holdfast/internal'
import { lowerCased } from './network/incoming-request.ts'
import { described, describedWithPlace } from './process/process.ts'
import type { Turnstile } from './shrink/operation-limiter.ts'
import { outcomeOfError } from './verdict/workload-recorder.ts'

/** One operation, as a client calls it. */
export interface Caller<Op> {
  /** @throws Refused, or HoldfastError with its effect. */
  (input: InputTo<Op>, options?: CallOptions): Promise<AnswerOf<Op>>
  /** Never throws for what the world did. */
  outcome(input: InputTo<Op>, options?: CallOptions): Promise<Outcome<Op>>
}

/** The commands and queries of a contract, as a client calls them. */
export type Client<C extends Contract> = {
  readonly [K in keyof Callable<C>]: Caller<Callable<C>[K]>
}

/** A plain HTTP request, without any policy. */
export interface RawRequest {
  /** @defaultValue 'GET' */
  readonly method?: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  /** Bytes or text go as they are; anything else goes as JSON. */
  readonly body?: unknown
  /** @defaultValue '10s' */
  readonly deadline?: Duration
}

/** The answer to a plain request. */
export interface RawAnswer {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly text: string
  json(): unknown
}

/** How many of `many` ended how. */
export interface Tally {
  readonly done: number
  readonly refused: number
  /** Failed, certainly without effect. */
  readonly unsent: number
  /** Failed, perhaps with an effect. */
  readonly unknown: number
}

/** An outcome after which nobody need ask again. */
export type Settled<Op> = Extract<Outcome<Op>, { readonly kind: 'done' | 'refused' }>

/** The simulated world, as the load sees it. */
export interface Load {
  /** Typed calls to a service, over an edge with this deadline. @defaultValue '5s' */
  client<C extends Contract>(contract: C, options?: { readonly deadline?: Duration }): Client<C>
  /** One plain request to a service. @throws HF_CALL_NOT_SENT, HF_CALL_LOST */
  request(service: string | { readonly name: string }, request: RawRequest): Promise<RawAnswer>
  /**
   * Runs `work` `count` times, at moments spread over about 20 ms for each. Refusals and failures of
   * the world are counted, anything else is thrown. The load is over when they are, awaited or not.
   */
  many(count: number, work: (index: number) => Promise<unknown>): Promise<Tally>
  /**
   * Asks until it is known what became of it, as a client does who has a key: up to 500 times, with a
   * pause between them.
   *
   * @defaultValue a pause of 200 ms
   * @throws if nobody knows even then
   */
  insist<Op>(ask: () => Promise<Outcome<Op>>, pause?: Duration): Promise<Settled<Op>>
  sleep(duration: Duration): Promise<void>
  readonly random: {
    /** A number in [0, 1). */
    float(): number
    /** A whole number in [0, below). */
    integer(below: number): number
    /** One of them. */
    pick<T>(from: readonly [T, ...T[]]): T
  }
}

/** What a load has begun and not ended: it need not await its clients, and they go on nevertheless. */
export class Errands {
  #count = 0

  /** True if nobody is on the way. */
  get areOver(): boolean {
    return this.#count === 0
  }

  /** Counts one until it has ended. */
  async during<T>(errand: () => Promise<T>): Promise<T> {
    this.#count += 1
    try {
      return await errand()
    } finally {
      this.#count -= 1
    }
  }
}

/** Mean time between the starts of two runs of `many`, in ms. */
const SPREAD_MS = 20

/** How often somebody asks who insists: longer than any world is hostile. */
const TRIES_MAX = 500

const DEADLINE_DEFAULT = '5s'
const REQUEST_DEADLINE_DEFAULT = '10s'

/** Answers to plain requests over this many bytes are refused. */
const ANSWER_BYTES_MAX = 16 * 1024 * 1024

/** The load's view of `world`. */
export function loadIn(options: {
  readonly world: World
  /** The network for typed calls. The network of `world` would record each of their attempts as a raw request. */
  readonly typedNetwork: Network
  /** Receives the outcome of each typed call. */
  readonly record: (operation: string, outcome: string) => void
  readonly resolve: (target: string) => string | readonly string[]
  readonly observe: Observe
  /** The indices that `many` runs; all if absent. */
  readonly only?: readonly number[] | undefined
  readonly turnstile: Turnstile
  readonly errands: Errands
  /** Hears how many clients `many` was asked for. */
  readonly asked: (clients: number) => void
}): Load {
  const { world, resolve, observe, turnstile, errands, asked } = options
  const only = options.only && new Set(options.only)
  const caller = { world: { ...world, network: options.typedNetwork }, resolve, observe }
  // Each client is somebody else: its breakers and budgets are its own, and gone when it is.
  const newcomer = (): Call =>
    counted(standaloneCaller({ ...caller, name: 'client' }), turnstile, options.record)
  const operationsTo = declaredOnce()
  return {
    client: (contract, { deadline = DEADLINE_DEFAULT } = {}) =>
      clientOf(newcomer(), operationsTo(contract, deadline)),
    request: async (service, request) => {
      // By the name alone, as a browser would: it leads to any of the instances.
      const origin = `http://${typeof service === 'string' ? service : service.name}`
      return turnstile.pass(() => rawRequest(world, origin, request))
    },
    many: async (count, work) => {
      asked(count)
      return errands.during(() => many({ world, only }, count, work))
    },
    insist: async (ask, pause = '200ms') =>
      errands.during(() => insist(world, ask, durationMs(pause))),
    sleep: async (duration) => sleep(world.timers, durationMs(duration)),
    random: {
      float: () => world.random.float(),
      integer: (below) => randomInteger(world.random, below),
      pick: (from) => from[randomInteger(world.random, from.length)] ?? from[0],
    },
  }
}

/** The same calls, limited by `turnstile` and with each outcome recorded. */
function counted(
  call: Call,
  turnstile: Turnstile,
  record: (operation: string, outcome: string) => void,
): Call {
  const pass = <Op, T>(
    { target, operation }: EdgeOperation<Op>,
    send: () => Promise<T>,
    outcomeOf: (value: T) => string,
  ): Promise<T> =>
    turnstile.pass(() => {
      const name = `${target}.${operation.name}`
      const sent = send()
      sent.then(
        (value) => record(name, outcomeOf(value)),
        (error: unknown) => record(name, outcomeOfError(error)),
      )
      return sent
    })
  const through = <Op>(...asked: Parameters<typeof call<Op>>): Promise<AnswerOf<Op>> =>
    pass(
      asked[0],
      () => call(...asked),
      () => 'done',
    )
  const outcome = <Op>(...asked: Parameters<typeof call.outcome<Op>>): Promise<Outcome<Op>> =>
    pass(
      asked[0],
      () => call.outcome(...asked),
      (ended) => ('error' in ended ? ended.error.code : ended.kind),
    )
  return Object.assign(through, { outcome })
}

type Operations = readonly (readonly [name: string, reference: EdgeOperation])[]

/** Declares each edge once, and that takes its time: a load asks for a client before every call. */
function declaredOnce(): (contract: Contract, deadline: Duration) => Operations {
  const known = new Map<Contract, Map<Duration, Operations>>()
  return (contract, deadline) => {
    const ofContract = known.get(contract) ?? new Map<Duration, Operations>()
    known.set(contract, ofContract)
    const operations = ofContract.get(deadline) ?? operationsOf(contract, deadline)
    ofContract.set(deadline, operations)
    return operations
  }
}

function operationsOf(contract: Contract, deadline: Duration): Operations {
  return (
    Object.entries<unknown>(edge(contract, { deadline }))
      .filter(([name]) => name !== '~edge')
      // Beside its own description an edge holds one reference for each callable operation.
      .map(([name, reference]) => [name, reference as EdgeOperation])
  )
}

function clientOf<C extends Contract>(call: Call, operations: Operations): Client<C> {
  const callers = operations.map(([name, reference]) => [name, callerOf(call, reference)])
  // Object.fromEntries forgets which name has which operation; the edge kept it.
  return Object.fromEntries(callers) as Client<C>
}

function callerOf<Op>(call: Call, reference: EdgeOperation<Op>): Caller<Op> {
  const caller = async (input: InputTo<Op>, options?: CallOptions): Promise<AnswerOf<Op>> =>
    call(reference, input, options)
  const outcome = async (input: InputTo<Op>, options?: CallOptions): Promise<Outcome<Op>> =>
    call.outcome(reference, input, options)
  return Object.assign(caller, { outcome })
}

async function rawRequest(world: World, origin: string, request: RawRequest): Promise<RawAnswer> {
  const limitMs = durationMs(request.deadline ?? REQUEST_DEADLINE_DEFAULT)
  const late = (): Error => new Error(`no answer within ${limitMs} ms`)
  const timed = withDeadline(world.timers, limitMs, late)
  try {
    const { body, contentType } = encoded(request.body)
    const {
      status,
      headers,
      body: bytes,
    } = await world.network.send(origin, {
      method: request.method ?? 'GET',
      path: request.path,
      headers: { ...contentType, ...lowerCased(request.headers ?? {}) },
      body,
      signal: timed.signal,
      answerBytesMax: ANSWER_BYTES_MAX,
    })
    const text = new TextDecoder().decode(bytes)
    return { status, headers, text, json: () => JSON.parse(text) as unknown }
  } finally {
    timed.release()
  }
}

function encoded(body: unknown): {
  readonly body: Uint8Array | undefined
  readonly contentType: Readonly<Record<string, string>>
} {
  if (body === undefined || body instanceof Uint8Array) return { body, contentType: {} }
  if (typeof body === 'string') return { body: new TextEncoder().encode(body), contentType: {} }
  const contentType = { 'content-type': 'application/json' }
  return { body: new TextEncoder().encode(JSON.stringify(body)), contentType }
}

async function many(
  { world, only }: { readonly world: World; readonly only: ReadonlySet<number> | undefined },
  count: number,
  work: (index: number) => Promise<unknown>,
): Promise<Tally> {
  const tally = { done: 0, refused: 0, unsent: 0, unknown: 0 }
  const one = async (index: number): Promise<void> => {
    // Drawn for those that are left out, too, so that the others begin when they did.
    const afterMs = world.random.float() * count * SPREAD_MS
    if (only?.has(index) === false) return
    await sleep(world.timers, afterMs)
    try {
      await work(index)
      tally.done += 1
    } catch (error) {
      if (error instanceof Refused) tally.refused += 1
      else if (isHoldfastError(error)) tally[error.effect === 'none' ? 'unsent' : 'unknown'] += 1
      else throw error
    }
  }
  await Promise.all(Array.from({ length: count }, async (_, index) => one(index)))
  return tally
}

async function insist<Op>(
  { timers }: World,
  ask: () => Promise<Outcome<Op>>,
  pauseMs: number,
): Promise<Settled<Op>> {
  for (let tries = 1; ; tries += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one try after another.
    const outcome = await ask()
    if (outcome.kind === 'done' || outcome.kind === 'refused') return outcome
    // No failure of the world: then `many` would count it as one.
    if (tries === TRIES_MAX) throw new Error('still no answer', { cause: outcome.error })
    // oxlint-disable-next-line no-await-in-loop -- and a pause between them.
    await sleep(timers, pauseMs)
  }
}

/** Why a load ended that did not mean to. */
export function whyItEnded(error: unknown): string {
  return isHoldfastError(error)
    ? `${described(error)} (catch it, use \`.outcome\`, or call through \`many\`)`
    : describedWithPlace(error)
}
