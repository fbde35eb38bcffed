/**
 * Tracks which commits each caller knows about, without reading the position token.
 *
 * The consistency monitor must not trust the mechanism that it checks. Responses
 * therefore carry a second header, which only the simulator reads, and which names a record of the
 * commits that the simulated databases really made and showed.
 *
 * Invariants:
 *   responses-make-commits-known: A caller knows a commit only if it has received an intact, successful response from
 *     the request that made it, or from one that knew it. A workload client also knows what its read-your-writes
 *     queries have shown it.
 *   background-work-knows-its-trace: A subscription or a workflow knows the commits that its trace has already made.
 *   lost-commits-are-not-expected: Any response may tell a caller that a failover lost a commit, so afterward the
 *     caller no longer expects to read it.
 *   events-are-known-like-commits: A caller knows events as it knows commits. A query passes them on to its calls only
 *     if it is read-your-writes itself.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import {
  copyParams,
  currentContext,
  header,
  type Network,
  type Operation,
  type OutgoingRequest,
  type RowMode,
  type Service,
  type HandlerExecutor,
  type System,
  type WireHandler,
  type WireResponse,
} from 'holdfast/internal'
import { setBounded } from '../../kernel/monitor.ts'
import { findOperationByRoute } from '../../checks/operations.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import type { Query } from '../../database/postgres.ts'
import type { Commit } from './commit-log.ts'

/** A commit that a caller knows about, and how it learned of it. */
export interface Known {
  readonly commit: Commit
  readonly by: 'write' | 'read' | 'trace'
  /** True once the caller may have been notified that the commit was lost (lost-commits-are-not-expected). */
  isExcused?: boolean
}

/** The latest known commit of each service's database. */
export type Knowledge = Map<string, Known>

/** One command or query that a service is handling. */
export interface ServedRequest {
  readonly operation: Operation
  readonly caller: string
  readonly arrivedAtUs: number
  /** What the caller knew when it made the call. */
  readonly required: ReadonlyMap<string, Known>
  /** The commits of the request and of the calls that it has made. */
  readonly written: Knowledge
  /** The system as the instance declares it, which can differ during a rolling deploy. */
  readonly release: System
  /** The IDs of the events that the caller knew of when it made the call. */
  readonly requiredEvents: readonly string[]
  /** The IDs of the events of the request and of the calls that it has made. */
  readonly emitted: Set<string>
  /** True while its rule runs. A rule reads the primary, and the caller does not see what it read. */
  isAuthorizing?: boolean
  /** True once its own transaction has committed an event. */
  hasEmitted?: boolean
  /** The latest commit that a query has seen. */
  seen?: Commit | undefined
}

/** The handler that sent a statement. */
export interface Sender {
  readonly operation: string
  readonly traceId: string
  /** Identifies one run of the handler. */
  readonly span: object
  /** `undefined` for a handler that no call started. */
  readonly request: ServedRequest | undefined
}

const RECORD_HEADER = 'holdfast-simulated-record'

/** The knowledge of all callers in one run. */
export class Causality {
  readonly #scheduler: Scheduler
  readonly #current = new AsyncLocalStorage<ServedRequest | undefined>()
  /** A statement is recognized by its array of parameters, which reaches the server unchanged. */
  readonly #senders = new WeakMap<readonly unknown[], Sender>()
  readonly #calls = new Map<string, Pick<ServedRequest, 'required' | 'requiredEvents'>>()
  readonly #responses = new Map<
    string,
    { readonly request: ServedRequest; readonly body: Uint8Array }
  >()
  readonly #traces = new Map<string, Knowledge>()
  /** The attempts of each call, for a retry that receives the stored response of an earlier one. */
  readonly #attempts = new Map<string, ServedRequest[]>()
  readonly #triggers = new WeakMap<object, Knowledge>()
  #records = 0

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** Ends the tracking of async contexts, which would otherwise slow down later runs. */
  dispose(): void {
    this.#current.disable()
  }

  /** Returns the handler that sent a statement, or `undefined` if the framework did. */
  senderOf({ params }: Query): Sender | undefined {
    return params && this.#senders.get(params)
  }

  /** Records that a handler's transaction has committed. */
  onCommit(service: string, { request, traceId }: Sender, commit: Commit): void {
    if (request !== undefined) learn(request.written, service, { commit, by: 'write' })
    const trace: Knowledge = this.#traces.get(traceId) ?? new Map()
    learn(trace, service, { commit, by: 'trace' })
    setBounded(this.#traces, traceId, trace)
  }

  /** Wraps a service to record which handler sends each statement. */
  watchStatements(service: Service): Service {
    const { db } = service
    const record = (params: readonly unknown[]): readonly unknown[] => {
      const context = currentContext()
      if (context === undefined || this.request?.isAuthorizing === true) return params
      const { operation, trace } = context
      this.#senders.set(params, {
        operation,
        traceId: trace.traceId,
        span: trace,
        request: this.request,
      })
      return params
    }
    const watch = (executor: HandlerExecutor): HandlerExecutor => ({
      '~schema': executor['~schema'],
      // Concurrent handlers may share an array.
      query: <Row>(text: string, params: readonly unknown[] = [], rowMode?: RowMode) =>
        executor.query<Row>(text, Array.isArray(params) ? record([...params]) : params, rowMode),
      defer: (text, params = []) => executor.defer(text, record(copyParams(params))),
    })
    const rules = Object.entries(service.authorize).map(([name, rule]) => [
      name,
      this.#watchRule(rule),
    ])
    return {
      ...service,
      authorize: Object.fromEntries(rules),
      db: { ...db, wrapExecutor: (executor) => db.wrapExecutor(watch(executor)) },
    }
  }

  #watchRule(rule: Service['authorize'][string]): typeof rule {
    if (typeof rule === 'string') return rule
    return async (context) => {
      const { request } = this
      if (request === undefined) return rule(context)
      request.isAuthorizing = true
      try {
        return await rule(context)
      } finally {
        request.isAuthorizing = false
      }
    }
  }

  /** Wraps the handler of a service. `onResponse` is called before it sends a response. */
  watchRequests(
    { service, system: release }: { readonly service: Service; readonly system: System },
    handle: WireHandler,
    onResponse: (request: ServedRequest, response: WireResponse) => void,
  ): WireHandler {
    const system = { ...release, services: [service] }
    return async (incoming) => {
      const callId = findCallId(incoming) ?? ''
      const operation = findOperationByRoute(system, service.name, incoming)
      if (operation === undefined) return this.#current.run(undefined, handle, incoming)
      const request: ServedRequest = {
        operation,
        caller: incoming.caller ?? 'client',
        arrivedAtUs: this.#scheduler.nowUs,
        ...(this.#calls.get(callId) ?? { required: new Map(), requiredEvents: [] }),
        release,
        emitted: new Set(),
        written: new Map(),
      }
      const attempts = [...(this.#attempts.get(callId) ?? []), request]
      if (callId !== '') setBounded(this.#attempts, callId, attempts)
      const response = await this.#current.run(request, handle, incoming)
      onResponse(request, response)
      if (response.status >= 300 || callId === '') return response
      if (response.headers[header.replayed] === 'true') {
        for (const known of attempts.flatMap(({ written }) => written.get(service.name) ?? []))
          learn(request.written, service.name, known)
        // Other attempts may have called commands, but the stored response is not theirs.
        for (const event of attempts.findLast((each) => each.hasEmitted)?.emitted ?? [])
          request.emitted.add(event)
      }
      const id = String((this.#records += 1))
      setBounded(this.#responses, id, { request, body: response.body })
      return { ...response, headers: { ...response.headers, [RECORD_HEADER]: id } }
    }
  }

  /** Wraps the network of one workload client, which keeps a session. */
  watchClient(network: Network): Network {
    const session: Knowledge = new Map()
    const events = new Set<string>()
    return this.#watchCalls(network, () => ({
      known: [session],
      learned: session,
      learnsReads: true,
      events: { known: [...events], learned: events },
    }))
  }

  /**
   * Wraps the network of a service. Its reads do not count, because it may discard a response, for
   * example that of a hedge or of a cache's background refresh.
   */
  watchService(network: Network): Network {
    return this.#watchCalls(network, () => {
      const request = this.request
      if (request === undefined) return { known: [this.#findTriggers()], learned: new Map() }
      const { operation, required, written, requiredEvents, emitted } = request
      const passesOn = operation.kind !== 'query' || operation.freshness === 'read-your-writes'
      const events = { known: passesOn ? [...requiredEvents, ...emitted] : [], learned: emitted }
      return { known: [required, written], learned: written, events }
    })
  }

  /**
   * Returns what the running subscription or workflow step knew when it made its first call
   * (background-work-knows-its-trace).
   */
  #findTriggers(): Knowledge {
    const context = currentContext()
    if (context === undefined) return new Map()
    if (context.workflowAttempt === undefined && !context.operation.includes('<')) return new Map()
    const trace = [...(this.#traces.get(context.trace.traceId) ?? [])]
    // Such a handler reads whatever has survived a failover.
    const excused = trace.map(([name, each]) => [name, { ...each, isExcused: true }] as const)
    return this.#triggers.getOrInsertComputed(context, () => new Map(excused))
  }

  /** The request that the running code handles. A worker that a request has woken handles none. */
  get request(): ServedRequest | undefined {
    const request = this.#current.getStore()
    const name = request && `${request.operation.contract}.${request.operation.name}`
    return name === currentContext()?.operation ? request : undefined
  }

  #watchCalls(network: Network, findCaller: () => Caller): Network {
    const send = async (origin: string, request: OutgoingRequest): Promise<WireResponse> => {
      const callId = findCallId(request)
      if (callId === undefined) return network.send(origin, request)
      const caller = findCaller()
      if (!this.#calls.has(callId))
        setBounded(this.#calls, callId, {
          required: combine(caller.known),
          requiredEvents: caller.events?.known ?? [],
        })
      const response = await network.send(origin, request)
      this.#onResponse(caller, response)
      return response
    }
    return { listen: async (address, handler) => network.listen(address, handler), send }
  }

  #onResponse(
    { known, learned, learnsReads, events }: Caller,
    { headers, body }: WireResponse,
  ): void {
    const sent = this.#responses.get(headers[RECORD_HEADER] ?? '')
    if (sent !== undefined && Buffer.compare(sent.body, body) === 0) {
      const { written, seen, operation, emitted } = sent.request
      for (const id of emitted) events?.learned.add(id)
      for (const [service, each] of written) learn(learned, service, each)
      const isSessionRead = operation.kind === 'query' && operation.freshness === 'read-your-writes'
      if (learnsReads === true && isSessionRead && seen !== undefined)
        learn(learned, operation.contract, { commit: seen, by: 'read' })
    }
    for (const each of known.flatMap((knowledge) => [...knowledge.values()]))
      if (each.commit.lostAtUs !== undefined) each.isExcused = true
  }
}

/** What the sender of a call knows, and where it records what it learns from the response. */
interface Caller {
  readonly known: readonly ReadonlyMap<string, Known>[]
  readonly learned: Knowledge
  readonly learnsReads?: boolean
  readonly events?: { readonly known: readonly string[]; readonly learned: Set<string> }
}

/** Returns the span ID of a call's first attempt, unless the call leaves the system. */
function findCallId({ headers }: Pick<OutgoingRequest, 'headers'>): string | undefined {
  if (headers[header.deadline] === undefined) return undefined
  return headers[header.callId] ?? headers[header.traceparent]?.split('-')[2]
}

function combine(all: Caller['known']): Knowledge {
  const combined: Knowledge = new Map()
  for (const knowledge of all)
    for (const [service, each] of knowledge) learn(combined, service, each)
  return combined
}

function learn(knowledge: Knowledge, service: string, known: Known): void {
  const { timeline, position } = known.commit
  const earlier = knowledge.get(service)?.commit
  if (earlier === undefined || (timeline - earlier.timeline || position - earlier.position) > 0)
    knowledge.set(service, known)
}
