/**
 * Follows one run of a sweep: it numbers the places, disturbs one of them, and records commits and vendor calls.
 *
 * Invariants:
 *   observing-ignores-the-disturbance: Observing does not depend on the disturbance, so two runs are identical up to
 *     the disturbed place.
 *   one-disturbance-per-run: At most one place is disturbed.
 */
import {
  currentContext,
  EVENTS_PATH,
  STORES_WORK,
  type System,
  type TelemetryEvent,
} from 'holdfast/internal'
import {
  type Layouts,
  listChanges,
  type RowChange,
  type Snapshot,
  SnapshotReader,
} from '../../checks/data/snapshot.ts'
import { findOperationByRoute, findOperationName } from '../../checks/operations.ts'
import { findSourceLine } from '../../checks/verdict/source-line.ts'
import type { ViolationKind } from '../../checks/violation.ts'
import { classifyStatement } from '../../database/classify-statement.ts'
import { OPEN_TRANSACTION_MESSAGE } from '../../database/postgres-wire/pg-pool.ts'
import type { Query } from '../../database/postgres.ts'
import type { StatementHooks } from '../../database/server.ts'
import type { Session } from '../../database/session.ts'
import { findSender, findSenderLine } from '../../database/statement-origin.ts'
import type { WorkflowEvent } from '../../features/workflows/cases.ts'
import { currentExecutionContext, never } from '../../kernel/current-process.ts'
import { CLIENT, Incarnation } from '../../kernel/process.ts'
import { captureStack, findOwnLines } from '../../kernel/stack.ts'
import type { RoutedRequest } from '../../network/exchange.ts'
import type { Interception } from '../../network/interception.ts'
import { withOriginalPositions } from '../../node/patch/process.ts'
import { takeRequestStack } from '../../node/sockets/network-access.ts'
import type { RunControls, RunObserver } from '../driver.ts'
import { JobQueues } from './job-queues.ts'
import type { Place, PlaceFault } from './place.ts'
import {
  describeHttpCall,
  describeMethodCall,
  findHeaderKey,
  type MethodCall,
  parseContent,
  toJson,
  type VendorCall,
} from './vendor-calls.ts'

/** A transaction that has changed the application's rows. */
export interface Commit {
  readonly place: Place
  readonly atUs: number
  /** True if it has enqueued a job, started or signaled a run, or emitted an event. */
  readonly storesWork: boolean
  /** Its statements that have changed a row, without their values. */
  readonly writes: readonly string[]
  /** The places of those statements. */
  readonly statements: readonly Place[]
  readonly changes: readonly RowChange[]
}

/** The place to disturb. For a hold, `onHold` sends the other request, and resolves when the hold ends. */
export interface Trigger {
  readonly place: string
  readonly fault: PlaceFault
  readonly onHold: (place: Place) => Promise<void>
}

/** The name under which the run's own checks see a disturbance. */
export const DISTURBANCE_FAULT = 'crash:sweep#0'

type Origin = {
  readonly context: ReturnType<typeof currentContext>
  readonly findLine: Place['findLine']
  readonly role?: Place['role']
}

const DOWN_MS = 200

/** An edge repeats a request until its deadline, so a fault must last longer for the caller's code to see it. */
const EDGE_FAULT_US = 6_000_000

/** An outage outlasts a reservation of a minute. */
export const OUTAGE_US = 120_000_000

const LATE_US = 2_500_000

const UNAVAILABLE = {
  status: 503,
  headers: { 'content-type': 'application/json' },
  body: Buffer.from('{"error":{"message":"The service is unavailable."}}'),
}

const LITERAL = /'[^']*'?|(?<![\w$])\d+/g

/** Observes and disturbs one run. */
export class SweepObserver implements RunObserver {
  readonly places: Place[] = []
  readonly commits: Commit[] = []
  readonly vendorCalls: VendorCall[] = []
  readonly workflowEvents: (WorkflowEvent & Pick<Place, 'atUs' | 'request'>)[] = []
  /** The errors of each job, run and subscription since its last success. */
  readonly failures: Map<string, readonly string[]> = new Map()
  /** The jobs and runs that will be tried again, by the name of their timer. */
  readonly retrying: Set<string> = new Set()
  /** The operations, jobs and workflows that have succeeded. */
  readonly succeeded: Set<string> = new Set()
  /** The requests that the flow has sent past its context. */
  readonly bypassed: Set<string> = new Set()
  readonly reader: SnapshotReader
  queues: JobQueues = new JobQueues([])
  /** The application's sessions that wait for PGlite's only backend, and since when. */
  readonly serialized: Map<Session, number> = new Map()
  /** The work with a single attempt that has failed or was interrupted. */
  abandoned: string | undefined
  disturbed: Place | undefined
  lastUncaught: string | undefined
  /** True if the database has aborted a transaction to end a deadlock. */
  hasDeadlock = false
  request = -1
  phase: Place['phase'] = 'work'
  requestsInFlight = 0
  /** Once a run departs from its flow, errors are expected, and only their consequences count. */
  expectsErrors = false
  /** While this is set, background work waits at its next place, and adds the function that releases it. */
  paused: (() => void)[] | undefined
  readonly #system: System
  readonly #run: RunControls
  readonly #trigger: Trigger | undefined
  readonly #occurrences = new Map<string, number>()
  readonly #jobIds = new Set<string>()
  /** The step that has last called an operation, by that operation and the trace. */
  readonly #callers = new Map<string, Place['step']>()
  /** The session whose connection the disturbance has closed. */
  #disconnected: Session | undefined
  /** The rows after the latest commit, from the time at which the flow begins. */
  #snapshot: Snapshot | undefined
  #held: Promise<void> = Promise.resolve()
  #lasting:
    | { readonly call: Place['call']; readonly untilUs: number; readonly fault: PlaceFault }
    | undefined

  constructor(system: System, run: RunControls, layouts: Layouts, trigger: Trigger | undefined) {
    this.#system = system
    this.#run = run
    this.#trigger = trigger
    this.reader = new SnapshotReader(run.databases, layouts)
    for (const server of run.cluster.servers.values()) server.hooks = this.#createHooks()
  }

  /** Call it once the application has started, because it may listen before it has created its tables. */
  begin(): void {
    this.queues = new JobQueues(this.#run.cluster.servers.values())
    this.#snapshot = this.reader.read()
  }

  /** True while the connection that the disturbance has closed still takes up a place in its `pg` pool. */
  get hasLeak(): boolean {
    return this.#disconnected?.isCheckedOut === true && !this.#disconnected.client.isDead
  }

  /** A flow may end while a run still waits for an event, so the sweep judges unfinished work itself. */
  excuses(kind: ViolationKind, detail: string): boolean {
    if (detail.includes(OPEN_TRANSACTION_MESSAGE)) return false
    if (kind === 'uncaught') this.lastUncaught = detail
    const { scheduler, cluster } = this.#run
    // A process that an error has ended is restarted, as after any other crash.
    const restart = (): void => cluster.services.forEach((each) => each.start(DOWN_MS))
    if (kind === 'uncaught') scheduler.at({ afterUs: 0, label: 'restart', run: restart })
    return (
      kind === 'liveness' || (this.expectsErrors && (kind === 'handler' || kind === 'uncaught'))
    )
  }

  onTelemetry(event: TelemetryEvent): void {
    if (event.type === 'event.delivery_failed')
      this.#addFailure(`event ${event.event}`, event.error)
    if (event.type !== 'job' && event.type !== 'workflow') return
    const { type, id, change, code, detail = '' } = event
    const declared = `${type} ${event.type === 'job' ? event.job : event.workflow}`
    const name = `${declared} ${id}`
    if (event.type === 'job') this.#jobIds.add(id)
    else
      this.workflowEvents.push({ ...event, atUs: this.#run.scheduler.nowUs, request: this.request })
    if (code === 'HF_OUTCOME_UNKNOWN') this.abandoned = declared
    if (change === 'completed' || change === 'repeated') this.succeeded.add(declared)
    if (change === 'completed' || change === 'step-completed') this.failures.delete(name)
    if (change === 'step-failed' || change === 'retrying') {
      this.#addFailure(name, detail)
      this.retrying.add(name)
    } else if (!change.endsWith('-delayed')) this.retrying.delete(name)
  }

  intercept(routed: RoutedRequest, inner: Interception | undefined): Interception | undefined {
    const { from, intended, request } = routed
    const { cluster, stubs } = this.#run
    const callee = intended.service
    const isVendor = cluster.stubs.includes(intended)
    const declared = findOperationByRoute(this.#system, callee, request)
    const described = describeHttpCall(stubs.addressOf(callee), request)
    const name = findOperationName(this.#system, callee, request) ?? described.name
    if (from.process.name === CLIENT && !isVendor && this.requestsInFlight === 0)
      this.bypassed.add(name)
    if (!cluster.services.includes(from.process)) return inner
    const kind = declared?.kind === 'query' ? 'query' : described.kind
    const canOnlyBeLate = !isVendor && (kind === 'query' || request.path === EVENTS_PATH)
    const stacks = [takeRequestStack(from, request.path) ?? captureStack()]
    const role = isVendor ? 'vendor' : request.path === EVENTS_PATH ? 'event' : undefined
    const origin: Origin = { context: currentContext(), findLine: () => findOwnLines(stacks), role }
    const place = this.#reach(canOnlyBeLate ? 'message' : 'call', `the call ${name}`, origin, name)
    if (!isVendor) this.#callers.set(`${name} ${place.traceId}`, place.step)
    const fault = this.#chooseCallFault(place, { isEdge: declared !== undefined })
    let stateBefore: number | undefined
    return {
      onSend: (controls) => {
        const send = (): void => {
          // The relay waits for an event that is on its way, so only one that is sent again can be overtaken.
          if (fault === 'hold' && role === 'event' && place === this.disturbed)
            void this.#held.then(controls.refuseConnection)
          else if (fault === 'hold') void this.#held.then(controls.hold())
          else if (fault === 'late')
            this.#run.scheduler.at({
              afterUs: LATE_US,
              label: `deliver ${name}`,
              run: controls.hold(),
            })
          else if (fault === 'unavailable') controls.respond(UNAVAILABLE)
          else controls.send()
        }
        return inner === undefined ? send() : inner.onSend({ ...controls, send })
      },
      onServe: () => {
        stateBefore = stubs.hashState(callee)
        inner?.onServe?.()
      },
      onResponse: (response) => {
        const isOk = response.status < 300
        const isAccepted =
          stateBefore === undefined ? isOk : isOk && stateBefore !== stubs.hashState(callee)
        const output = isVendor && parseContent(response.body, response.headers)
        if (isOk) this.succeeded.add(name)
        // Few vendors take a key in the body. A fake with a state shows whether this one does.
        const key = stateBefore === undefined ? described.key : findHeaderKey(request)
        // A fake may fail on purpose, and correct code then throws.
        this.expectsErrors ||= isVendor && (response.status >= 500 || response.status === 429)
        if (isVendor)
          this.vendorCalls.push({ ...described, name, kind, key, place, output, isAccepted })
        const verdict = inner?.onResponse?.(response) ?? 'deliver'
        if (fault === 'crash') this.#crash(from)
        return fault === 'crash' || fault === 'lost-response' ? 'reset' : verdict
      },
      onReceive: (response) => inner?.onReceive?.(response),
    }
  }

  /** Observes a method of a replaced dependency. Only one that returns a promise stands for a vendor. */
  interceptMethod(call: MethodCall, proceed: () => unknown): unknown {
    const described = describeMethodCall(call, [...this.#jobIds])
    const stack = captureStack()
    const origin: Origin = {
      context: currentContext(),
      findLine: () => findOwnLines([stack]),
      role: 'vendor',
    }
    const place = this.#reach('call', `the call ${described.name}`, origin, described.name)
    const fault = this.#chooseCallFault(place, { isEdge: false })
    if (fault === 'unavailable')
      return Promise.reject(Object.assign(new Error('503 Service Unavailable'), { status: 503 }))
    const earlierCalls = this.vendorCalls.length
    const result = fault === 'hold' ? this.#held.then(proceed) : proceed()
    if (!(result instanceof Promise)) {
      this.places.splice(this.places.lastIndexOf(place), 1)
      return result
    }
    return result.then((output: unknown) => {
      // The effect of a client that uses the network has been recorded there.
      const isAccepted = !this.vendorCalls
        .slice(earlierCalls)
        .some((each) => each.resource.startsWith('/') && each.place.traceId === place.traceId)
      this.vendorCalls.push({ ...described, place, output: toJson(output), isAccepted })
      if (fault === 'lost-response')
        throw Object.assign(new Error('socket hang up'), { code: 'ECONNRESET' })
      const caller = currentExecutionContext()
      if (fault !== 'crash' || !(caller instanceof Incarnation)) return output
      this.#crash(caller)
      return never()
    })
  }

  #createHooks(): StatementHooks {
    /** The statements of each open transaction that have changed a row or stored work. */
    const written = new WeakMap<Session, readonly Query[]>()
    const arrivals = new WeakMap<Query, { place: Place; fault: PlaceFault | undefined }>()
    return {
      onArrival: (session, query) => {
        const place = arrivals.has(query)
          ? undefined
          : this.#reachStatement(session, query, written.get(session))
        if (place === undefined) return undefined
        const fault = this.#take(place)
        arrivals.set(query, { place, fault })
        if (fault === 'hold') return this.#held
        if (fault === 'unavailable' || fault === 'lost-response') this.#disconnected = session
        return fault === 'unavailable' ? 'disconnect' : undefined
      },
      onConditionalWrite: (session, query) => {
        if (!arrivals.has(query) || !isOwnStatement(query)) return undefined
        const place = this.#reach(
          'statement',
          `\`${summarize(query)}\` becomes visible`,
          findOrigin(session, query),
        )
        return this.#take(place) === 'hold' ? this.#held : undefined
      },
      onError: (code) => void (this.hasDeadlock ||= code === '40P01'),
      losesReply: (query) => arrivals.get(query)?.fault === 'lost-response',
      onBlocked: (session, { forLock }) => {
        if (forLock) this.serialized.delete(session)
        else if ((session.isUserManaged || session.context) && !this.serialized.has(session))
          this.serialized.set(session, this.#run.scheduler.nowUs)
      },
      onStatement: (session, query, hasWritten) => {
        this.serialized.delete(session)
        const isWrite = (hasWritten && !this.#isQueueWork(query)) || this.#storesWork(query)
        const writes = [...(written.get(session) ?? []), ...(isWrite ? [query] : [])]
        written.set(session, session.status === 'idle' ? [] : writes)
        const { place, fault } = arrivals.get(query) ?? {}
        if (fault === 'crash') this.#crash(session.client)
        if (session.status !== 'idle' || writes.length === 0) return
        const statements = writes.flatMap((each) => arrivals.get(each)?.place ?? [])
        this.#addCommit(place, writes, statements)
      },
    }
  }

  #reachStatement(
    session: Session,
    query: Query,
    written: readonly Query[] = [],
  ): Place | undefined {
    if (!this.#run.cluster.services.includes(session.client.process)) return undefined
    if (this.#isQueueWork(query)) return undefined
    const { commits, changesRows, isControl } = classifyStatement(query.text)
    const commitsItself = session.status === 'idle' && (changesRows || this.#storesWork(query))
    const subject = commits ? (written.findLast(isOwnStatement) ?? written[0]) : query
    const isCommit = commits || commitsItself
    if (subject === undefined || !(isCommit || (isOwnStatement(query) && !isControl)))
      return undefined
    const origin = findOrigin(session, subject)
    // Holdfast's own bookkeeping, such as the start of a slot, runs none of the user's code.
    const isBookkeeping =
      origin.context === undefined
        ? this.requestsInFlight === 0 && !session.isUserManaged
        : origin.context.background?.kind === 'workflows' && !origin.context.workflowAttempt
    if (isBookkeeping && !isOwnStatement(subject)) return undefined
    const isNamed = isOwnStatement(subject) && this.queues.classify(subject.text) === undefined
    const text = isNamed ? `\`${summarize(subject)}\`` : 'new work'
    return isCommit
      ? this.#reach('commit', `the commit of ${text}`, origin)
      : this.#reach('statement', text, origin)
  }

  #isQueueWork({ text }: Query): boolean {
    return this.queues.classify(text) === 'bookkeeping'
  }

  #storesWork({ text }: Query): boolean {
    return STORES_WORK.test(text) || this.queues.classify(text) === 'adds-job'
  }

  /** A commit without a place is the flow's own. Its changes must not count for the next one. */
  #addCommit(
    place: Place | undefined,
    queries: readonly Query[],
    statements: readonly Place[],
  ): void {
    const before = this.#snapshot
    if (before === undefined) return
    const writes = queries.filter(isOwnStatement).map(summarize)
    const after = writes.length > 0 ? this.reader.read() : before
    this.#snapshot = after
    if (place === undefined) return
    // That a SELECT calls a function which writes is known only once it has run.
    if (place.kind === 'statement')
      this.places[this.places.lastIndexOf(place)] = { ...place, kind: 'commit' }
    const storesWork = queries.some((each) => this.#storesWork(each))
    const changes = listChanges(before, after)
    this.commits.push({
      place,
      atUs: this.#run.scheduler.nowUs,
      storesWork,
      writes,
      statements,
      changes,
    })
  }

  #reach(
    kind: Place['kind'],
    what: string,
    { context, findLine, role }: Origin,
    call?: string,
  ): Place {
    const { request } = this
    const name = what + describeWork(context)
    const occurrence = this.#occurrences.get(`${request} ${name}`) ?? 0
    this.#occurrences.set(`${request} ${name}`, occurrence + 1)
    const step =
      context?.workflowAttempt ??
      this.#callers.get(`${context?.operation} ${context?.trace.traceId}`)
    const isInRequest =
      this.requestsInFlight > 0 &&
      role !== 'event' &&
      context?.background === undefined &&
      step === undefined
    const place: Place = {
      id: `${request} ${name} ${occurrence}`,
      name,
      occurrence,
      kind,
      ...(call !== undefined && { call }),
      role,
      request,
      phase: isInRequest ? 'request' : this.phase,
      step,
      traceId: context?.trace.traceId,
      atUs: this.#run.scheduler.nowUs,
      findLine: () => withOriginalPositions(findLine),
      findHandler: () => findSourceLine([], this.#system, context?.operation ?? ''),
    }
    this.places.push(place)
    return place
  }

  /** Returns the fault if this is its place (one-disturbance-per-run). */
  #take(place: Place): PlaceFault | undefined {
    if (this.paused !== undefined && place.phase !== 'request') {
      this.#held = new Promise((resolve) => this.paused?.push(resolve))
      return 'hold'
    }
    if (this.#trigger?.place !== place.id) return undefined
    this.disturbed = place
    this.expectsErrors = true
    this.#run.faults.injectDirected(DISTURBANCE_FAULT, true)
    if (this.#trigger.fault === 'hold') this.#held = this.#trigger.onHold(place)
    return this.#trigger.fault
  }

  #chooseCallFault(place: Place, { isEdge }: { readonly isEdge: boolean }): PlaceFault | undefined {
    // The retry of an edge runs outside the context of its handler, so its place has another name.
    if (this.#lasting && this.#lasting.call === place.call && place.atUs < this.#lasting.untilUs)
      return this.#lasting.fault
    const fault = this.#take(place)
    if (fault === 'outage') {
      const untilUs = place.atUs + OUTAGE_US
      this.#lasting = { call: place.call, untilUs, fault: 'unavailable' }
      return 'unavailable'
    }
    if (isEdge && (fault === 'lost-response' || fault === 'unavailable'))
      this.#lasting = { call: place.call, untilUs: place.atUs + EDGE_FAULT_US, fault }
    return fault
  }

  #crash(incarnation: Incarnation): void {
    const run = (): void => {
      if (incarnation.isDead) return
      incarnation.process.crash('killed')
      incarnation.process.start(DOWN_MS)
    }
    this.#run.scheduler.at({ afterUs: 0, label: `crash ${incarnation.name}`, run })
  }

  #addFailure(name: string, error: string): void {
    if (
      this.#trigger?.fault === 'outage' &&
      this.#run.scheduler.nowUs < (this.#lasting?.untilUs ?? 0)
    )
      return
    this.failures.set(name, [...(this.failures.get(name) ?? []), error])
  }
}

function findOrigin(session: Session, query: Query): Origin {
  const sender = findSender(query)
  return {
    context: sender?.context ?? session.context,
    findLine: () => sender && (findOwnLines(sender.stacks) ?? findSenderLine(sender)),
  }
}

function describeWork(context: Origin['context']): string {
  if (context?.workflowAttempt === undefined) return context ? ` in ${context.operation}` : ''
  const { workflow, step, isCompensation } = context.workflowAttempt
  // What follows a colon is usually an ID.
  return ` in the ${isCompensation ? 'compensation' : 'step'} '${step.replace(/:.*/s, '')}' of ${workflow}`
}

function isOwnStatement(query: Query): boolean {
  const { isUserStatement, changesRows } = classifyStatement(query.text)
  return changesRows || (isUserStatement && findSender(query) !== undefined)
}

/** Some SQL clients write values into the text. */
function summarize({ text }: Query): string {
  return classifyStatement(text.replaceAll(LITERAL, '?').replaceAll(/"(?:public"\.)?/g, '')).summary
}
