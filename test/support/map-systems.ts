/**
 * Builds systems for the map tests from a short description of each service's calls and
 * subscriptions.
 */
import { withPrepare } from '../../src/core/model/handler.ts'
import { contract, query } from '../../src/calls/model/contract.ts'
import { event } from '../../src/core/model/event.ts'
import type { Criticality } from '../../src/core/model/criticality.ts'
import { edge, type Edge } from '../../src/calls/model/edge.ts'
import { voidSchema } from '../../src/core/model/schema.ts'
import { service, type Service } from '../../src/services/model/service.ts'
import { sql } from '../../src/core/model/executor.ts'
import { system, type System } from '../../src/services/model/system.ts'
import { subscribe } from '../../src/core/model/subscription.ts'
import { openToAnyone } from './authorize.ts'

/** How a service calls another one. */
interface CallPlan {
  readonly maxAttempts?: 1 | 2 | 3 | 4 | 5
  readonly deadline?: `${number}${'ms' | 's'}`
  readonly hasFallback?: boolean
  readonly hedge?: `${number}ms`
  readonly criticality?: Criticality
}

/** One service. Every service has a query named `get` and an event named `sent`. */
interface ServicePlan {
  readonly calls?: Readonly<Record<string, CallPlan>>
  readonly subscribesTo?: readonly string[]
  /** True if the service's event handlers call its dependencies. */
  readonly callsFromSubscriptions?: boolean
  readonly route?: `GET /${string}`
  /** Name of its database. @defaultValue its own name */
  readonly store?: string
  readonly team?: string
}

/** Services by name. */
export type Plan = Readonly<Record<string, ServicePlan>>

/** Builds a contract with one query and one event. */
function contractOf(name: string, { route }: ServicePlan): ReturnType<typeof createContract> {
  return createContract(name, route === undefined ? {} : { http: { route } })
}

function createContract(
  name: string,
  options: { readonly http?: { readonly route: `GET /${string}` } },
) {
  return contract(name, {
    get: query({ input: voidSchema, output: voidSchema, ...options }),
    sent: event({ payload: voidSchema, orderingKey: () => 'one' }),
  })
}

const callingHandler = withPrepare(
  async () => {},
  () => undefined,
)

/** Builds the system that a plan describes. */
export function buildSystem(plan: Plan): System {
  const contracts = new Map(
    Object.entries(plan).map(([name, each]) => [name, contractOf(name, each)]),
  )
  const findContract = (name: string): ReturnType<typeof createContract> => {
    const found = contracts.get(name)
    if (found === undefined) throw new Error(`the plan has no service named ${name}`)
    return found
  }
  const services = Object.entries(plan).map(([name, each]): Service => {
    const uses = Object.entries(each.calls ?? {}).map(([to, call]) =>
      edgeTo(findContract(to), call),
    )
    const hasDependencies = uses.length > 0
    return service(
      findContract(name),
      sql({ migrations: new URL(`file:///databases/${each.store ?? name}/`) }),
      {
        uses,
        ...(each.team === undefined ? {} : { team: each.team }),
        authorize: openToAnyone(findContract(name)),
        handlers: { get: hasDependencies ? callingHandler : () => undefined },
        subscriptions: (each.subscribesTo ?? []).map((other) =>
          subscribe(
            findContract(other).sent,
            each.callsFromSubscriptions === true ? callingHandler : () => undefined,
          ),
        ),
      },
    )
  })
  return system('planned', { services })
}

function edgeTo(
  target: ReturnType<typeof createContract>,
  { maxAttempts, deadline = '1s', hasFallback, hedge, criticality }: CallPlan,
): Edge {
  return edge(target, {
    deadline,
    ...(criticality === undefined ? {} : { criticality }),
    ops: {
      get: {
        ...(maxAttempts === undefined ? {} : { retry: { maxAttempts } }),
        ...(hedge === undefined ? {} : { hedge }),
        ...(hasFallback === true ? { fallback: undefined } : {}),
      },
    },
  })
}

/** Builds a plan in which each service calls the next one with the same options. */
export function chain(names: readonly string[], call: CallPlan = {}): Plan {
  return Object.fromEntries(
    names.map((name, index) => {
      const next = names[index + 1]
      return [name, next === undefined ? {} : { calls: { [next]: call } }]
    }),
  )
}
