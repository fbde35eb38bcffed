/**
 * The API with which a scenario's workload sends requests to the simulated system.
 *
 * The workload runs in its own process, `client`, and uses the same faulty network as the services.
 * That process never crashes, so it can remember which requests were acknowledged.
 */
import type { NamedOperation } from 'holdfast'
import {
  type Event,
  type AnyPrincipal,
  type PrincipalOf,
  type System,
  type Duration,
  durationMs,
  toDurationText,
  createClient,
  isHoldfastError,
  type CallerOutput,
  type Call,
  type Callable,
  type CallOptions,
  type Contract,
  edge,
  header,
  type Holdfast,
  type EdgeOperation,
  type CallerInput,
  type Outcome,
  Refused,
  type TelemetryListener,
  type Network,
  randomInteger,
  sleep,
  withDeadline,
  type World,
} from 'holdfast/internal'
import type { ReadState } from '../../stubs/index.ts'
import { createTestIssuer, type TokenClaims } from '../../tokens/index.ts'
import { runOutsideSimulation } from '../kernel/current-process.ts'
import { asEndUser } from '../network/end-user.ts'
import { ACT_AS_HEADER } from '../network/identity.ts'
import { lowercaseHeaders } from '../network/incoming-request.ts'
import { describeError, describeErrorWithLocation } from '../kernel/process.ts'
import type { OperationLimiter } from './operation-limiter.ts'
import { type PublishedMessage, publishMessage } from './publish.ts'
import type { OverrideOptions } from './direct-access.ts'

/** Calls one operation from the workload. */
export interface Caller<Op> {
  /** @throws Refused, or HoldfastError with its effect. */
  (input: CallerInput<Op>, options?: CallOptions): Promise<CallerOutput<Op>>
  /** Returns the outcome instead of throwing when the call fails or is refused. */
  outcome(input: CallerInput<Op>, options?: CallOptions): Promise<Outcome<Op>>
}

/** A typed client for the commands and queries of a contract. */
export type Client<C extends Contract> = {
  readonly [K in keyof Callable<C>]: Caller<Callable<C>[K]>
}

/** A raw HTTP request, to which no edge policy applies. */
export interface RawRequest {
  /** @defaultValue 'GET' */
  readonly method?: string
  readonly path: string
  readonly headers?: Readonly<Record<string, string>>
  /**
   * The verified identity with which the request is sent, such as that of a declared client.
   *
   * @defaultValue 'client', which may call every operation unless the system declares that name
   */
  readonly caller?: string
  /** Bytes and strings are sent unchanged. Any other value is sent as JSON. */
  readonly body?: unknown
  /** @defaultValue '10s' */
  readonly deadline?: Duration
}

/** The response to a raw request. */
export interface RawResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** The values of the `Set-Cookie` headers. */
  readonly cookies: readonly string[]
  readonly text: string
  json(): unknown
}

/** The number of `concurrently` tasks that ended in each way. */
export interface OutcomeCounts {
  readonly ok: number
  readonly refused: number
  /** Tasks that failed and definitely had no effect. */
  readonly failed: number
  /** Tasks that failed and may have had an effect. */
  readonly unknown: number
}

/** A definitive outcome, which needs no retry. */
export type ResolvedOutcome<Op> = Extract<Outcome<Op>, { readonly kind: 'ok' | 'refused' }>

/** The workload's interface to the simulation. */
export interface WorkloadContext {
  /** Enqueues and reads jobs, as the client of `connect` does. Faults apply to its connections, so a call can throw. */
  readonly jobs: Holdfast['jobs']
  /** Starts and reads runs, and sends them events, in the same way as `jobs`. */
  readonly workflows: Holdfast['workflows']
  /** Emits an event, in the same way as `jobs`. */
  readonly emit: Holdfast['emit']
  /**
   * Creates a typed client that calls a service with the given deadline. With a `principal`, it
   * calls as that authenticated user, and the rules in `authorize` apply. Without one, it calls as
   * another service. Each client is one session with its own position token, which
   * `'read-your-writes'` queries depend on. Clients with the same `session` name and principal share one.
   *
   * @defaultValue a deadline of 5 s
   */
  client<C extends Contract>(
    contract: C,
    options?: {
      readonly deadline?: Duration
      readonly principal?: PrincipalOf<C> & AnyPrincipal
      readonly session?: string
    },
  ): Client<C>
  /**
   * Runs a statement on the database of a service, or of a shard such as `cart/a`. Use it for rows that no operation
   * creates, such as API keys. @throws HF_DB_*, also because of an injected fault
   */
  readonly sql: (
    database: string,
  ) => (text: TemplateStringsArray, ...params: unknown[]) => Promise<Record<string, unknown>[]>
  /** Returns a token that `jwt()` accepts, for the `Authorization` header of a raw request. */
  token(claims: TokenClaims): string
  /** Sends one raw HTTP request to a service. @throws HF_CALL_NOT_SENT, HF_CONNECTION_LOST */
  request(service: string | { readonly name: string }, request: RawRequest): Promise<RawResponse>
  /**
   * Writes a message to a `topic`, and redelivers it until every subscriber has committed it. Await
   * one message of a key before you publish the next.
   *
   * @throws if the message is invalid, or a subscriber still fails after 500 attempts
   */
  publish(topic: NamedOperation<Event>, message: PublishedMessage): Promise<void>
  /**
   * Runs `work` `count` times, starting each task at a random time within `count` × 20 ms.
   * `Refused` and `HoldfastError` are counted, and any other error is rethrown. The workload is not
   * finished until all tasks are, even if it does not await them.
   */
  concurrently(count: number, work: (index: number) => Promise<unknown>): Promise<OutcomeCounts>
  /**
   * Retries a call until it succeeds or is refused, as a client with an idempotency key would. It
   * makes up to 500 attempts and waits for `delay` between them.
   *
   * @defaultValue a delay of 200 ms
   * @throws if no attempt succeeds or is refused
   */
  retryUntilResolved<Op>(
    attempt: () => Promise<Outcome<Op>>,
    delay?: Duration,
  ): Promise<ResolvedOutcome<Op>>
  /**
   * Sets an operator override, such as `w.override('orders>payments', { pause: true, for: '20s' })`,
   * and resolves when it has expired. Run it beside the requests, with `Promise.all`.
   *
   * @throws HF_USAGE if `holdfast overrides set --yes` would reject it
   */
  override(target: string, options: OverrideOptions): Promise<void>
  sleep(duration: Duration): Promise<void>
  /** Returns the state of a stub, which the workload may change. */
  readonly state: ReadState
  readonly random: {
    /** Returns a number in [0, 1). */
    float(): number
    /** Returns an integer in [0, below). */
    integer(below: number): number
    /** Returns a random element. */
    pick<T>(from: readonly [T, ...T[]]): T
  }
}

/**
 * Counts the workload's unfinished tasks, which keep running even if the workload does not await
 * them.
 */
export class PendingTasks {
  #count = 0

  /** True if no task is running. */
  get isEmpty(): boolean {
    return this.#count === 0
  }

  /** Runs a task and counts it as pending until it settles. */
  async track<T>(task: () => Promise<T>): Promise<T> {
    this.#count += 1
    try {
      return await task()
    } finally {
      this.#count -= 1
    }
  }
}

/** The mean interval between the starts of two `concurrently` tasks, in milliseconds. */
const START_INTERVAL_MS = 20

/** The attempt limit of `retryUntilResolved`. It is high enough to outlast the fault phase. */
const ATTEMPTS_MAX = 500

/** The pause between clients that run one after another, in which their events and workflows finish. */
const SERIAL_PAUSE_MS = { each: 300, all: 20_000 }

const DEADLINE_DEFAULT = '5s'
const REQUEST_DEADLINE_DEFAULT = '10s'

/** The maximum size of the response to a raw request. */
const RESPONSE_BYTES_MAX = 16 * 1024 * 1024

interface WorkloadOptions {
  readonly system: System
  readonly world: World
  readonly state: ReadState
  /**
   * The network for typed calls. The network of `world` would record each of their attempts as a
   * raw request.
   */
  readonly typedNetwork: Network
  /** Wraps the network of each typed client, to follow what that client has written and read. */
  readonly watchClient: (network: Network) => Network
  /** Receives the outcome of each typed call. */
  readonly record: (operation: string, outcome: string) => void
  readonly resolve: (target: string) => string | readonly string[]
  readonly onTelemetry: TelemetryListener
  /** The indices that `concurrently` runs. By default, it runs all of them. */
  readonly only?: readonly number[] | undefined
  /** True if `concurrently` runs one client after another. */
  readonly isSerial?: boolean | undefined
  readonly override: WorkloadContext['override']
  readonly sql: WorkloadContext['sql']
  readonly holdfast: Holdfast
  readonly limiter: OperationLimiter
  readonly pendingTasks: PendingTasks
  /** Receives the count passed to each `concurrently` call. */
  readonly onClientCount: (clients: number) => void
}

/** Creates the context that is passed to the workload. */
export function createWorkloadContext(options: WorkloadOptions): WorkloadContext {
  const { world, resolve, onTelemetry, limiter, pendingTasks, onClientCount } = options
  const only = options.only && new Set(options.only)
  // Each client has its own circuit breakers and retry budgets, as independent users would.
  const createCall = (principal: AnyPrincipal | undefined): Call => {
    const typedNetwork = options.watchClient(options.typedNetwork)
    const network = principal === undefined ? typedNetwork : asEndUser(typedNetwork, principal)
    const call = createClient({
      world: { ...world, network },
      resolve,
      onTelemetry,
      name: 'client',
    })
    return instrumentCall(call, limiter, options.record)
  }
  const sessions = new Map<string, Call>()
  const getCall = (principal: AnyPrincipal | undefined, session: string | undefined): Call => {
    if (session === undefined) return createCall(principal)
    const key = JSON.stringify([session, principal])
    return sessions.getOrInsertComputed(key, () => createCall(principal))
  }
  const getOperations = createOperationCache()
  const context: WorkloadContext = {
    client: (contract, { deadline = DEADLINE_DEFAULT, principal, session } = {}) =>
      createTypedClient(getCall(principal, session), getOperations(contract, deadline)),
    state: options.state,
    sql: options.sql,
    jobs: options.holdfast.jobs,
    workflows: options.holdfast.workflows,
    emit: options.holdfast.emit,
    token: (claims) => issueToken(options.system, world, claims),
    request: async (service, request) => {
      // Address the service by name, as a browser would, so that any instance may receive the
      // request.
      const origin = `http://${typeof service === 'string' ? service : service.name}`
      return limiter.run(() => sendRawRequest(world, origin, request))
    },
    publish: async (topic, message) => {
      const delivery = {
        services: options.system.services,
        atMs: world.clock.wallMs(),
        attemptsMax: ATTEMPTS_MAX,
      }
      return pendingTasks.track(() => publishMessage(context, topic, message, delivery))
    },
    concurrently: async (count, work) => {
      onClientCount(count)
      return pendingTasks.track(() => runConcurrently({ ...options, only }, count, work))
    },
    retryUntilResolved: async (attempt, delay = '200ms') =>
      pendingTasks.track(() => retryUntilResolved(world, attempt, durationMs(delay))),
    override: async (...given) => pendingTasks.track(() => options.override(...given)),
    sleep: async (duration) => sleep(world.timers, durationMs(duration)),
    random: {
      float: () => world.random.float(),
      integer: (below) => randomInteger(world.random, below),
      pick: (from) => from[randomInteger(world.random, from.length)] ?? from[0],
    },
  }
  return context
}

/** Signing is synchronous, but Node.js reports it as I/O, so it runs outside the simulation. */
function issueToken(system: System, world: World, claims: TokenClaims): string {
  const nowMs = world.clock.wallMs()
  const clock = { wallMs: (): number => nowMs }
  return runOutsideSimulation(() => createTestIssuer({ system, clock }).token(claims))
}

/** Wraps `call` to apply the operation limit and record each outcome. */
function instrumentCall(
  call: Call,
  limiter: OperationLimiter,
  record: (operation: string, outcome: string) => void,
): Call {
  const pass = <Op, T>(
    { target, operation }: EdgeOperation<Op>,
    send: () => Promise<T>,
    outcomeOf: (value: T) => string,
  ): Promise<T> =>
    limiter.run(() => {
      const name = `${target}.${operation.name}`
      const sent = send()
      sent.then(
        (value) => record(name, outcomeOf(value)),
        (error: unknown) => record(name, outcomeOfError(error)),
      )
      return sent
    })
  const instrumented = <Op>(...args: Parameters<typeof call<Op>>): Promise<CallerOutput<Op>> =>
    pass(
      args[0],
      () => call(...args),
      () => 'ok',
    )
  const outcome = <Op>(...args: Parameters<typeof call.outcome<Op>>): Promise<Outcome<Op>> =>
    pass(
      args[0],
      () => call.outcome(...args),
      (result) => ('error' in result ? result.error.code : result.kind),
    )
  return Object.assign(instrumented, { outcome })
}

type Operations = readonly (readonly [name: string, reference: EdgeOperation])[]

/**
 * Caches edge declarations, which are slow to build, because workloads often create a client for
 * every call.
 */
function createOperationCache(): (contract: Contract, deadline: Duration) => Operations {
  const cache = new Map<Contract, Map<Duration, Operations>>()
  return (contract, deadline) => {
    const byDeadline = cache.getOrInsertComputed(contract, () => new Map<Duration, Operations>())
    const key = toDurationText(deadline)
    return byDeadline.getOrInsertComputed(key, () => declareOperations(contract, deadline))
  }
}

function declareOperations(contract: Contract, deadline: Duration): Operations {
  return Object.entries<unknown>(edge(contract, { deadline, only: 'all' }))
    .filter(([name]) => name !== '~edge')
    // Apart from `~edge`, every property of an edge is a reference to a callable operation.
    .map(([name, reference]) => [name, reference as EdgeOperation])
}

function createTypedClient<C extends Contract>(call: Call, operations: Operations): Client<C> {
  const callers = operations.map(([name, reference]) => [name, createCaller(call, reference)])
  // `Object.fromEntries` loses the type of each operation, but the names come from the contract's
  // edge.
  return Object.fromEntries(callers) as Client<C>
}

function createCaller<Op>(call: Call, reference: EdgeOperation<Op>): Caller<Op> {
  const caller = async (input: CallerInput<Op>, options?: CallOptions): Promise<CallerOutput<Op>> =>
    call(reference, input, options)
  const outcome = async (input: CallerInput<Op>, options?: CallOptions): Promise<Outcome<Op>> =>
    call.outcome(reference, input, options)
  return Object.assign(caller, { outcome })
}

async function sendRawRequest(
  world: World,
  origin: string,
  request: RawRequest,
): Promise<RawResponse> {
  const limitMs = durationMs(request.deadline ?? REQUEST_DEADLINE_DEFAULT)
  const createTimeoutError = (): Error => new Error(`no response within ${limitMs} ms`)
  const deadline = withDeadline(world.timers, limitMs, createTimeoutError)
  try {
    const { body, contentType } = encodeBody(request.body)
    const {
      status,
      headers,
      cookies = [],
      body: bytes,
    } = await world.network.send(origin, {
      method: request.method ?? 'GET',
      path: request.path,
      headers: { ...contentType, ...lowercaseHeaders(request.headers ?? {}) },
      ...(request.caller === undefined
        ? {}
        : {
            withheldHeaders: { [ACT_AS_HEADER]: request.caller, [header.caller]: request.caller },
          }),
      body,
      signal: deadline.signal,
      responseBytesMax: RESPONSE_BYTES_MAX,
    })
    const text = new TextDecoder().decode(bytes)
    return { status, headers, cookies, text, json: () => JSON.parse(text) as unknown }
  } finally {
    deadline.release()
  }
}

function encodeBody(body: unknown): {
  readonly body: Uint8Array | undefined
  readonly contentType: Readonly<Record<string, string>>
} {
  if (body === undefined || body instanceof Uint8Array) return { body, contentType: {} }
  if (typeof body === 'string') return { body: new TextEncoder().encode(body), contentType: {} }
  const contentType = { 'content-type': 'application/json' }
  return { body: new TextEncoder().encode(JSON.stringify(body)), contentType }
}

async function runConcurrently(
  {
    world,
    only,
    isSerial,
  }: {
    readonly world: World
    readonly only: ReadonlySet<number> | undefined
    readonly isSerial?: boolean | undefined
  },
  count: number,
  work: (index: number) => Promise<unknown>,
): Promise<OutcomeCounts> {
  const counts = { ok: 0, refused: 0, failed: 0, unknown: 0 }
  // Draw a start time for excluded clients too, so that the other clients keep theirs.
  const clients = Array.from({ length: count }, (_, index) => ({
    index,
    afterMs: world.random.float() * count * START_INTERVAL_MS,
  })).filter(({ index }) => only?.has(index) !== false)
  const runClient = async (index: number, afterMs: number): Promise<void> => {
    await sleep(world.timers, afterMs)
    try {
      await work(index)
      counts.ok += 1
    } catch (error) {
      if (error instanceof Refused) counts.refused += 1
      else if (isHoldfastError(error)) counts[error.effect === 'none' ? 'failed' : 'unknown'] += 1
      else throw error
    }
  }
  if (isSerial === true) {
    for (const { index } of clients.toSorted((one, other) => one.afterMs - other.afterMs))
      await runClient(index, Math.min(SERIAL_PAUSE_MS.each, SERIAL_PAUSE_MS.all / clients.length))
  } else await Promise.all(clients.map(async ({ index, afterMs }) => runClient(index, afterMs)))
  return counts
}

async function retryUntilResolved<Op>(
  { timers }: World,
  attempt: () => Promise<Outcome<Op>>,
  delayMs: number,
): Promise<ResolvedOutcome<Op>> {
  for (let attempts = 1; ; attempts += 1) {
    const outcome = await attempt()
    if (outcome.kind === 'ok' || outcome.kind === 'refused') return outcome
    // This is not a `HoldfastError`, because `concurrently` would count that instead of rethrowing
    // it.
    if (attempts === ATTEMPTS_MAX)
      throw new Error(`the call was still unresolved after ${ATTEMPTS_MAX} attempts`, {
        cause: outcome.error,
      })
    await sleep(timers, delayMs)
  }
}

/** Describes an error that the workload threw. */
export function describeWorkloadError(error: unknown): string {
  if (error instanceof TypeError && error.message === 'fetch failed')
    return `${describeErrorWithLocation(error)} (faults make \`fetch\` fail, so catch this)`
  return isHoldfastError(error)
    ? `${describeError(error)} (catch it, use \`.outcome\`, or call through \`concurrently\`)`
    : describeErrorWithLocation(error)
}

/** Returns the outcome name of a request that threw. */
export function outcomeOfError(error: unknown): string {
  if (error instanceof Refused) return 'refused'
  return isHoldfastError(error) ? error.code : 'failed'
}
