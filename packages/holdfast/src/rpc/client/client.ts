/**
 * `call`: what a handler, or any program, holds to use an edge.
 */
import {
  type AnswerOf,
  type Call,
  type CallOptions,
  type EdgeOperation,
  type EdgePolicy,
  type HedgePolicy,
  type InputTo,
  type Outcome,
  Refused,
} from '../../model/index.ts'
import type { Observe } from '../../telemetry/index.ts'
import { Hedge, type HedgeOptions, UsualTime } from '../../policy/index.ts'
import type { Claim } from '../../execution/index.ts'
import { type Abort, TimedSignal, type World } from '../../world/index.ts'
import type { Site } from '../../context/index.ts'
import type { Arrow, Caller, Ending, Resolve, Tell, Way } from './types.ts'
import { Circuits } from './breaker-registry.ts'
import { begin } from './call-stages.ts'
import { Neighbour } from './upstream.ts'
import { compile as compileOutgoing } from './client-pipeline.ts'
import type { Degradation } from '../protocol/degraded.ts'
import { ANONYMOUS } from '../protocol/headers.ts'
import { WorkKeys } from './derived-keys.ts'

/** Calls over the edges that the service of `site` declares in `uses`; over others HF_CALL_UNDECLARED. */
export function caller(site: Site): Call {
  return calls(site).within(undefined)
}

/**
 * Calls over any edge, in any program, without a service around it.
 *
 * @example
 * const call = standaloneCaller({ world, resolve: () => 'http://payments:8080' })
 * const receipt = await call(pay.authorize, { orderId: 'o1', cents: 500 })
 */
export function standaloneCaller(options: {
  /** `nodeWorld(httpNetwork())` of `holdfast/node`, or one that a test owns. */
  readonly world: World
  /** The origin of a callee, or those of its instances. */
  readonly resolve: Resolve
  /** Hears of a callee that could not be reached. @defaultValue nobody listens */
  readonly unreachable?: (target: string) => void
  /** Receives every fact as it happens. @defaultValue nobody listens */
  readonly observe?: Observe
  /** How the program calls itself towards the callee. @defaultValue 'anonymous' */
  readonly name?: string
  /** Callees that are not Holdfast services: they are called by the routes of their contracts. @defaultValue none */
  readonly foreign?: readonly string[]
}): Call {
  const { world, resolve, observe, name = ANONYMOUS, foreign = [] } = options
  const isForeign = (target: string): boolean => foreign.includes(target)
  const told = options.unreachable === undefined ? {} : { unreachable: options.unreachable }
  // In the background: the deadline of the first call is as short as any. If it fails, that call says why.
  if (foreign.length > 0) world.network.prepare?.().catch(() => {})
  return callsOf({
    name,
    world,
    resolve,
    ...told,
    observe,
    declares: () => true,
    isForeign,
  }).within(undefined)
}

/** Who wants to know about the calls of one piece of work. */
export interface CallListener {
  /** Runs before a command is called. */
  readonly onCommand: () => void
  /** Runs when a call was answered with less than its callee would have said. */
  readonly onDegraded: (how: Degradation) => void
}

/** The calls of one caller: its arrows are compiled once, whoever asks. */
export interface Calls {
  /** A `call` that gives up when this aborts. `work`: on whose behalf, if that may run again. */
  within(abort: AbortSignal | TimedSignal | undefined, listener?: CallListener, work?: Claim): Call
  /** What is taken now for calls to each callee: 0 for all once every call has ended. */
  permits(): readonly Permits[]
}

/** Slots and picks that calls over one edge hold. */
export interface Permits {
  readonly target: string
  readonly taken: number
}

/** The calls of a service. */
export function calls(site: Site): Calls {
  const { service, system, world, resolve, unreachable, observe, credentials } = site
  const declared = new Set(service.uses.flatMap((edge) => Object.values<unknown>(edge)))
  const declares = (reference: EdgeOperation): boolean => declared.has(reference)
  const isForeign = (target: string): boolean => system.foreign.some(({ name }) => name === target)
  const told = unreachable === undefined ? {} : { unreachable }
  return callsOf({
    name: service.name,
    world,
    resolve,
    ...told,
    observe,
    declares,
    isForeign,
    credentials,
  })
}

/** The calls of anybody; `compile` makes the way of each arrow, the whole list if nothing else is said. */
export function callsOf(who: Caller, compile: (arrow: Arrow) => Way = compileOutgoing): Calls {
  // References are frozen values of edges, so there are as many as the program declares.
  const pipelines = new WeakMap<EdgeOperation, Pipeline>()
  const neighbours = new Map<EdgePolicy, { readonly target: string; readonly at: Neighbour }>()
  const neighbourOf = ({ target, policy: { edge: policy } }: EdgeOperation): Neighbour => {
    const { at } = neighbours.get(policy) ?? { at: new Neighbour(policy, who.world.clock) }
    neighbours.set(policy, { target, at })
    return at
  }
  const pipelineOf = (reference: EdgeOperation): Pipeline => {
    const known = pipelines.get(reference)
    if (known !== undefined) return known
    const arrow = arrowOf(who, reference, neighbourOf(reference))
    const pipeline = { arrow, way: compile(arrow) }
    pipelines.set(reference, pipeline)
    return pipeline
  }
  return {
    within: (abort, listener, work) => {
      const keys = work === undefined ? undefined : new WorkKeys(work)
      return callThrough(pipelineOf, abort, listener, keys)
    },
    permits: () =>
      [...neighbours.values()].map(({ target, at }) => ({ target, taken: at.permits() })),
  }
}

/** An arrow and its way, as it is kept between calls. */
interface Pipeline {
  readonly arrow: Arrow
  readonly way: Way
}

/** The arrow of one operation: what is made once, whoever asks. */
export function arrowOf(who: Caller, reference: EdgeOperation, neighbour: Neighbour): Arrow {
  const { target, operation, policy } = reference
  const { breaker, hedge } = policy
  const { random } = who.world
  return {
    caller: who,
    reference,
    name: `${who.name}>${target}.${operation.name}`,
    isRepeatable: operation.kind === 'query' || operation.keyed,
    draw: () => random.float(),
    neighbour,
    circuits: breaker === undefined ? undefined : new Circuits(breaker),
    hedge: hedge === undefined ? undefined : new Hedge(hedgeOptions(hedge)),
    usual: new UsualTime(),
  }
}

function hedgeOptions({ delayMs, ...rest }: HedgePolicy): HedgeOptions {
  return { ...rest, ...(delayMs === undefined ? {} : { delayMs }) }
}

const NO_OPTIONS: CallOptions = {}

function callThrough(
  pipelineOf: (reference: EdgeOperation) => Pipeline,
  abort: AbortSignal | TimedSignal | undefined,
  listener?: CallListener,
  keys?: WorkKeys,
): Call {
  // None of these is `async`: the one promise of a call is that of its way.
  const run = <T>(
    anyReference: EdgeOperation<unknown>,
    input: unknown,
    given: CallOptions = NO_OPTIONS,
    tell: Tell<T>,
  ): Promise<T> => {
    try {
      // Only `edge` makes references, and only for commands and queries.
      const reference = anyReference as EdgeOperation
      if (reference.operation.kind === 'command') listener?.onCommand()
      const { arrow, way } = pipelineOf(reference)
      const options = keys === undefined ? given : keys.complete(reference, input, given)
      return way(begin(arrow, input, options, either(abort, options.signal)), tell)
    } catch (bug) {
      return Promise.reject(bug)
    }
  }
  const heard = (ending: Ending): Ending => {
    if (ending.kind === 'done' && ending.degraded !== undefined)
      listener?.onDegraded(ending.degraded)
    return ending
  }
  const tellAnswer: Tell<unknown> = (ending, reference) => answerOf(heard(ending), reference)
  const tellOutcome: Tell<unknown> = (ending) => outcomeOf(heard(ending))
  const call = <Op>(
    reference: EdgeOperation<Op>,
    input: InputTo<Op>,
    options?: CallOptions,
  ): Promise<AnswerOf<Op>> =>
    // The value passed the operation's own output schema.
    run(reference, input, options, tellAnswer) as Promise<AnswerOf<Op>>
  const outcome = <Op>(
    reference: EdgeOperation<Op>,
    input: InputTo<Op>,
    options?: CallOptions,
  ): Promise<Outcome<Op>> =>
    // Value and refusal passed the operation's own schemas.
    run(reference, input, options, tellOutcome) as Promise<Outcome<Op>>
  return Object.assign(call, { outcome })
}

/** The value of an ending; everything else is thrown. */
function answerOf(ending: Ending, { target, operation }: EdgeOperation): unknown {
  if (ending.kind === 'done') return ending.value
  if (ending.kind !== 'refused') throw ending.error
  throw new Refused(`${target}.${operation.name}`, ending.refusal.code, ending.refusal.data)
}

/** Aborts with the first of both. */
function either(one?: AbortSignal | TimedSignal, other?: AbortSignal): Abort | undefined {
  if (one === undefined || other === undefined) return one ?? other
  return AbortSignal.any([one instanceof TimedSignal ? one.signal : one, other])
}

/** What the caller is told of an ending; what the scheduler knows beyond it stays inside. */
function outcomeOf(ending: Ending): unknown {
  if ('error' in ending) return { kind: ending.kind, error: ending.error }
  if (ending.kind === 'refused') return { kind: ending.kind, refusal: ending.refusal }
  return { kind: ending.kind, value: ending.value, degraded: ending.degraded !== undefined }
}
