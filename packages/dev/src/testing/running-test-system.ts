/**
 * Implements `TestSystem` on top of the simulator's interactive runs.
 */
import {
  type AnyPrincipal,
  applicationOf,
  assertKnownOptions,
  type CallOptions,
  type Contract,
  createHoldfast,
  type Duration,
  durationMs,
  type PrincipalOf,
  readTimeoutMs,
  type ResponseStream,
  serviceOfSubject,
  type System,
  isPointInTime,
  type PointInTime,
  toDate,
  toEpochMs,
  toFetchResponse,
  validate,
  observeLoadedPg,
  findKeyring,
  KEYS_VARIABLE,
  parseKeys,
} from 'holdfast/internal'
import { openPgliteMemory } from '../pglite/index.ts'
import {
  type Client,
  createSqlFunction,
  type InteractiveRun,
  InteractiveSystem,
  publishMessage,
  serveApplication,
  warn,
} from '../sim/index.ts'
import { createTestIssuer } from '../tokens/index.ts'
import { refuseNativeDrivers } from './native-drivers.ts'
import { deliverEvent, toIncomingRequest } from './requests.ts'
import type { TestSystem, TestSystemOptions } from './test-system.ts'

const OPTIONS = [
  'only',
  'stubs',
  'hosts',
  'replacements',
  'environment',
  'encryptionKeys',
  'allow',
  'around',
  'onLog',
  'onTelemetry',
]

/** See `startTestSystem`. */
export async function openTestSystem(
  system: System,
  options: TestSystemOptions,
): Promise<TestSystem> {
  assertKnownOptions('startTestSystem', options, OPTIONS)
  const keyed = await withKeys(options)
  const runs = await startRuns(system, keyed)
  const issuer = createTestIssuer({ system, clock: { wallMs: () => runs.current.wallMs } })
  const application = applicationOf(system)
  return {
    ...createHoldfast({
      application,
      keyring: findKeyring(keyed),
      waits: waitInSimulatedTime(runs),
      onOverride: (subject) =>
        runs.current.refreshOverrides(serviceOfSubject(application, subject)),
      async transact(subject, work) {
        const [service, run] = [serviceOfSubject(application, subject), runs.current]
        const query = async (text: string, params: readonly unknown[] = []) => {
          // The statement determines the type of its rows.
          const rows = (await run.query(service, text, params)) as never[]
          return { rows, rowCount: rows.length }
        }
        return run.runAsClient(async () => work({ '~schema': 'hf', query }))
      },
    }),
    client: (contract, clientOptions) => createClient(runs, contract, clientOptions),
    fetch: async (path, request = {}) => {
      const run = runs.current
      const incoming = await toIncomingRequest(path, request)
      const response = await run.runAsClient(async () => run.createGateway()(incoming))
      const stream = response.stream && inSimulatedTime(run, response.stream)
      return toFetchResponse(incoming.method, { ...response, stream })
    },
    token: (claims) => issuer.token(claims),
    sql: createSqlFunction(async (name, text, params) => runs.current.query(name, text, params)),
    events: (event) => listEvents(runs.current, event),
    publish: async (topic, message) => {
      const services = system.services.filter(({ name }) => runs.services.includes(name))
      const delivery = { services, atMs: runs.current.wallMs, attemptsMax: 1 }
      await runs.current.runAsClient(async (context) =>
        publishMessage(context, topic, message, delivery),
      )
    },
    deliver: async (event, payload, deliverOptions = {}) => {
      const running = system.services.filter(({ name }) => runs.services.includes(name))
      await runs.current.runAsClient(async (context) =>
        deliverEvent(context, running, {
          ...deliverOptions,
          event,
          payload,
          atMs: runs.current.wallMs,
        }),
      )
    },
    state: (stub) => runs.current.state(stub),
    settle: async (settleOptions) => runs.current.settle(readTimeoutMs('settle', settleOptions)),
    advance: async (by) => {
      const { wallMs } = runs.current
      const ms = toAdvanceMs(by, wallMs)
      if (ms >= 0) return runs.current.advance(ms)
      throw new RangeError(
        `time can only advance, and it is already ${toDate(wallMs).toISOString()}`,
      )
    },
    now: () => toDate(runs.current.wallMs),
    reset: async () => runs.reset(),
    stop: async () => runs.stop(),
    [Symbol.asyncDispose]: async () => runs.stop(),
  }
}

function toAdvanceMs(by: Duration | PointInTime, wallMs: number): number {
  if (!isPointInTime(by)) return durationMs(by)
  return toEpochMs(by, (detail) => new RangeError(detail), 'ceil') - Math.floor(wallMs)
}

/** Passes the keys to the kit's workers in their environment. */
async function withKeys({
  encryptionKeys,
  ...options
}: TestSystemOptions): Promise<TestSystemOptions> {
  let text = options.environment?.[KEYS_VARIABLE]
  if (encryptionKeys !== undefined) {
    const given = typeof encryptionKeys === 'function' ? await encryptionKeys() : encryptionKeys
    text = parseKeys(given, '`encryptionKeys`')
      .map((key) => (key === 'none' ? key : Buffer.from(key).toString('hex')))
      .join()
  }
  return text
    ? { ...options, environment: { ...options.environment, [KEYS_VARIABLE]: text } }
    : options
}

async function startRuns(system: System, options: TestSystemOptions): Promise<Runs> {
  using guards = new DisposableStack()
  guards.defer(refuseNativeDrivers())
  const opened = await InteractiveSystem.open(system, options, openPgliteMemory)
  const runs = new Runs(opened, guards.move())
  await runs.reset().catch(async (error: unknown) => {
    await runs.stop()
    throw error
  })
  for (const { subject, reason } of runs.current.limits) warn(`${subject}: ${reason}`)
  observeLoadedPg()
  return runs
}

/** Lets time pass while a test waits for a job or a run. */
function waitInSimulatedTime(runs: Runs) {
  const nowMs = (): number => runs.current.wallMs
  const after = (ms: number, wake: () => void) => {
    // The next read of the wait reports a failure of the run.
    void runs.current
      .runAsClient(async (context) => context.sleep(`${Math.ceil(ms)}ms`))
      .then(wake, wake)
    return (): void => {}
  }
  return { world: { clock: { wallMs: nowMs, monotonicMs: nowMs }, timers: { after } } }
}

/** Lets time pass while a test waits for the next chunk. */
function inSimulatedTime(run: InteractiveRun, stream: ResponseStream): ResponseStream {
  return {
    read: async () => run.runAsClient(async () => stream.read()),
    cancel: () => run.runLater(() => stream.cancel()),
    onCut: undefined,
  }
}

/** The current run of a system. Resets and stops take effect one at a time. */
class Runs {
  readonly services: readonly string[]
  #system: InteractiveSystem | undefined
  #run: InteractiveRun | undefined
  /** Set before `#run`, because a service's dependencies can connect while it starts. */
  #sessions: InteractiveRun['sessions'] | undefined
  readonly #stopServing = serveApplication(() => this.#sessions)
  readonly #guards: DisposableStack
  #lastChange: Promise<unknown> = Promise.resolve()

  constructor(system: InteractiveSystem, guards: DisposableStack) {
    this.#guards = guards
    this.#system = system
    this.services = system.services
  }

  get current(): InteractiveRun {
    if (this.#run !== undefined) return this.#run
    throw new Error('the test system is not running. It was stopped, or `reset` has not finished')
  }

  async reset(): Promise<void> {
    await this.#endRun(async () => {
      if (this.#system === undefined) throw new Error('a stopped test system cannot be reset')
      this.#run = await this.#system.startRun(({ sessions }) => void (this.#sessions = sessions))
    })
  }

  async stop(): Promise<void> {
    await this.#endRun(async () => {
      this.#stopServing()
      this.#guards.dispose()
      this.#system?.close()
      this.#system = undefined
    })
  }

  async #endRun(proceed: () => Promise<void>): Promise<void> {
    const change = this.#lastChange.then(async () => {
      const run = this.#run
      this.#run = this.#sessions = undefined
      await run?.stop()
      return proceed()
    })
    this.#lastChange = Promise.allSettled([change])
    return change
  }
}

interface UntypedCaller {
  (input: unknown, options?: CallOptions): Promise<unknown>
  outcome(input: unknown, options?: CallOptions): Promise<unknown>
}

/** Creates a client that forwards to a workload client of the current run. */
function createClient<C extends Contract>(
  runs: Runs,
  contract: C,
  options:
    | { readonly deadline?: Duration; readonly principal?: PrincipalOf<C> & AnyPrincipal }
    | undefined,
): Client<C> {
  const { name: service, operations } = contract['~contract']
  if (!runs.services.includes(service))
    throw new Error(
      `'${service}' does not run in this test. Call one of: ${runs.services.join(', ')}`,
    )
  // Either mistake would give a service's client, to which no rule in `authorize` applies.
  assertKnownOptions('client', options ?? {}, ['deadline', 'principal', 'session'])
  if (options !== undefined && 'principal' in options && options.principal === undefined)
    throw new TypeError(
      '`principal` is undefined. Omit it to call as a service, or use `fetch` for an anonymous request',
    )
  const clients = new WeakMap<InteractiveRun, object>()
  const call = async (
    name: string,
    invoke: (caller: UntypedCaller) => Promise<unknown>,
  ): Promise<unknown> => {
    const run = runs.current
    return run.runAsClient(async (context) => {
      const client = clients.getOrInsertComputed(run, () => context.client(contract, options))
      return invoke(Reflect.get(client, name))
    })
  }
  const createCaller = (name: string): UntypedCaller =>
    Object.assign(
      async (...args: Parameters<UntypedCaller>) => call(name, async (caller) => caller(...args)),
      {
        outcome: async (...args: Parameters<UntypedCaller>) =>
          call(name, async (caller) => caller.outcome(...args)),
      },
    )
  const callable = Object.values(operations).filter(({ kind }) => kind !== 'event')
  // `Object.fromEntries` loses the type of each operation, but the names come from the contract.
  return Object.fromEntries(callable.map(({ name }) => [name, createCaller(name)])) as Client<C>
}

/** Parses the payloads as a subscriber would. */
function listEvents(
  run: InteractiveRun,
  { contract, name, payload: schema }: Parameters<TestSystem['events']>[0],
): never[] {
  return run.emitted
    .filter(({ service, event }) => service === contract && event === name)
    .map(({ payload }) => {
      const parsed = validate(schema, structuredClone(payload))
      // The value is the output of the event's schema.
      if (!(parsed instanceof Promise) && parsed.issues === undefined) return parsed.value as never
      throw new Error(`\`events\` needs a synchronous schema that accepts ${contract}.${name}`)
    })
}
