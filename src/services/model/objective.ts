/**
 * Service level objectives (SLOs): the fraction of an operation's requests, or of a subscription's
 * events, that must be good over a rolling window.
 *
 * Source: "The Site Reliability Workbook", chapter 2.
 */
import type { Duration } from '../../core/base/time/duration.ts'
import type { Contract } from '../../calls/model/contract.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import {
  checkTarget,
  type LagTarget,
  resolveTime,
  resolveWindow,
  type TimeObjective,
} from '../../core/model/lag-objective.ts'

/**
 * The objectives of a command or query. A business error is good. A failed or shed request is bad.
 * A request that is rejected through its caller's fault is not counted (`docs/services/slos.md`).
 */
export interface OperationObjectives {
  /** The fraction of requests that must be good: at least 0.5 and less than 1, such as 0.999. */
  readonly availability?: number
  /** The fraction of requests that must be both good and fast. */
  readonly latency?: TimeObjective
  /** The rolling window of the error budget, from 7 to 90 days. @defaultValue '30d' */
  readonly window?: Duration
}

/** A declared objective. It is plain JSON. */
export type Objective = {
  /** Unique in a system: `orders.place:availability` or `ledger<orders.placed:lag`. */
  readonly name: string
  /** The service that declares the objective. */
  readonly service: string
  readonly target: number
  readonly windowMs: number
} & (
  | {
      readonly kind: 'availability'
      /** Such as `orders.place`. */
      readonly operation: string
    }
  | { readonly kind: 'latency'; readonly operation: string; readonly withinMs: number }
  | {
      readonly kind: 'lag'
      /** The service that emits the event. It measures the lag, unless a broker carries the event. */
      readonly producer: string
      /** Such as `orders>ledger`. */
      readonly edge: string
      /** Such as `orders.placed`. */
      readonly event: string
      readonly withinMs: number
    }
)

interface Subscribed {
  readonly event: { readonly contract: string; readonly name: string }
  readonly lag?: LagTarget
}

/** Lists the objectives of a service. @throws HF_DECLARATION_INVALID */
export function resolveObjectives(
  contract: Contract,
  declared: Readonly<Record<string, OperationObjectives | undefined>>,
  subscriptions: readonly Subscribed[],
): readonly Objective[] {
  const { name: service, operations } = contract['~contract']
  const callable = Object.keys(operations).filter((name) => operations[name]?.kind !== 'event')
  assertKnownOptions(`service '${service}': objectives`, declared, callable)
  const ofOperations = Object.entries(declared).flatMap(([name, options]) =>
    options === undefined ? [] : resolveOperation(service, `${service}.${name}`, options),
  )
  const ofSubscriptions = subscriptions.flatMap(({ event: subscribed, lag }): Objective[] => {
    if (lag === undefined) return []
    const producer = subscribed.contract
    const event = `${producer}.${subscribed.name}`
    const edge = `${producer}>${service}`
    return [
      { name: `${service}<${event}:lag`, kind: 'lag', service, producer, edge, event, ...lag },
    ]
  })
  return [...ofOperations, ...ofSubscriptions]
}

function resolveOperation(
  service: string,
  operation: string,
  options: OperationObjectives,
): readonly Objective[] {
  const where = `objectives of '${operation}'`
  assertKnownOptions(where, Object(options), ['availability', 'latency', 'window'])
  const { availability, latency } = options
  const shared = { service, operation, windowMs: resolveWindow(where, options) }
  const objectives: Objective[] = []
  if (availability !== undefined) {
    const target = checkTarget(where, 'availability', availability)
    objectives.push({ name: `${operation}:availability`, kind: 'availability', ...shared, target })
  }
  if (latency !== undefined) {
    const time = resolveTime(where, 'latency', latency)
    objectives.push({ name: `${operation}:latency`, kind: 'latency', ...shared, ...time })
  }
  if (objectives.length > 0) return objectives
  throw invalidDeclaration(where, 'declare `availability`, `latency` or both')
}
