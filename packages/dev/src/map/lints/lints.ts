/**
 * Structural lints, which find likely mistakes in a system's declarations.
 *
 * Each lint is an independent function from the system's metrics to findings. These lints check
 * only the declarations. `drift.ts` compares them with observed behavior.
 */
import {
  DEADLINE_MS_DEFAULT,
  DELIVERY_MS_MAX,
  routeShape,
  formatCount,
  formatDuration,
  plural,
} from 'holdfast/internal'
import { at } from '../at.ts'
import type { Calling } from '../analysis/call-graph.ts'
import type { Finding } from './finding.ts'
import { type CallEdge, type HandlerNode, loosestByName } from '../graph.ts'
import type { Path } from '../path.ts'
import type { CallNumbers, Numbers } from '../metrics.ts'

/** The call depths at which a path gets a warning and an error. */
const DEPTH_WARNING = 4
const DEPTH_ERROR = 7

/** Runs all structural lints and returns their findings. */
export function lint(numbers: Numbers): readonly Finding[] {
  const { graph, calling, calls, paths } = numbers
  const arrows = loosestByName(graph.calls)
  return [
    ...cycles(calling),
    ...sharedStores(numbers),
    ...calls.flatMap((each) => [...unkeyed(each), ...misfits(each)]),
    ...paths.flatMap((each) => [...deep(each), ...multiplied(each, arrows)]),
    ...starved(numbers),
    ...unusable(numbers),
    ...central(numbers),
    ...unheard(numbers),
    ...unordered(numbers),
    ...shadowed(numbers),
  ]
}

function cycles({ rings, handlers }: Calling): Finding[] {
  return rings.map((ring) => {
    const names = ring.map((place) => at(handlers, place).name)
    const way = [...names, at(names, 0)]
    return {
      code: 'cycle',
      severity: 'error',
      location: at(names, 0),
      path: way,
      message: `${way.join(' > ')} is a cycle of synchronous calls, so the number of requests is unbounded`,
      fix: 'Replace one of the calls with an event, or use `causes` to declare that it is never made.',
    }
  })
}

function sharedStores({ graph }: Numbers): Finding[] {
  return graph.stores
    .filter(({ owners }) => owners.length > 1)
    .map(({ name, owners }) => ({
      code: 'shared-database',
      severity: 'error',
      location: name,
      path: owners,
      message: `${owners.join(' and ')} share a database, so they cannot change its schema independently`,
      fix: 'Give each service its own migrations, and share data through calls or events.',
    }))
}

function unkeyed({ arrow }: CallNumbers): Finding[] {
  const { name, isRepeatable, policy } = arrow
  if (isRepeatable || policy.attemptsMax === 1) return []
  return [
    {
      code: 'retry-without-key',
      severity: 'error',
      location: name,
      path: [],
      message: `${name} makes up to ${policy.attemptsMax} attempts without an idempotency key, so it may take effect more than once`,
      fix: 'Add an `idempotencyKey` to the command in its contract, or set `maxAttempts: 1`.',
    },
  ]
}

function misfits({ arrow, fit }: CallNumbers): Finding[] {
  const { deadlineMs, attemptsMax } = arrow.policy
  if (fit.fast >= attemptsMax) return []
  return [
    {
      code: 'attempts-do-not-fit',
      severity: 'warning',
      location: arrow.name,
      path: [],
      message: `with maximum backoff, the ${formatDuration(deadlineMs)} deadline fits only ${fit.fast} of ${attemptsMax} attempts`,
      fix: 'Raise the deadline, or lower `maxAttempts`.',
    },
  ]
}

function deep({ name, depth }: Path): Finding[] {
  if (depth.calls < DEPTH_WARNING || !Number.isFinite(depth.calls)) return []
  return [
    {
      code: 'deep-call-chain',
      severity: depth.calls >= DEPTH_ERROR ? 'error' : 'warning',
      location: name,
      path: depth.path,
      message: `the call chain is ${plural(depth.calls, 'call')} deep: ${depth.path.join(' > ')}`,
      fix: 'Replace a call in the middle of the chain with an event.',
    },
  ]
}

/**
 * Retries in several layers multiply. Retry budgets limit the average over many requests, but not a
 * single request.
 */
function multiplied(
  { name, amplification }: Path,
  arrows: ReadonlyMap<string, CallEdge>,
): Finding[] {
  const { path, bounded, product } = amplification
  const retrying = path.slice(1).filter((callee, index) => {
    const policy = arrows.get(`${serviceOf(at(path, index))}>${callee}`)?.policy
    return policy !== undefined && policy.attemptsMax > 1
  })
  if (retrying.length < 2 || !Number.isFinite(product)) return []
  return [
    {
      code: 'retry-amplification',
      severity: bounded < product ? 'note' : 'warning',
      location: name,
      path,
      message: `${retrying.length} layers retry, so one request can become ${formatCount(product)} at ${at(path, path.length - 1)} (at most ${formatCount(bounded)} on average)`,
      fix: 'Retry in one layer only, preferably the one closest to the failure, and set `maxAttempts: 1` on the others.',
    },
  ]
}

function answers({ target, operation }: CallEdge): string {
  return `${target}.${operation}`
}

function serviceOf(handler: string): string {
  return handler.split(/[.<]/, 1)[0] ?? handler
}

/** Finds handlers whose calls can take longer than their own callers wait. */
function starved({ graph, calls }: Numbers): Finding[] {
  const durationMs = new Map(calls.map(({ arrow, enforcedMs }) => [arrow, enforcedMs]))
  const incoming = Map.groupBy(calls, ({ arrow }) => answers(arrow))
  return graph.handlers.flatMap((handler) => {
    const given = givenMs(handler, incoming.get(handler.name) ?? [])
    if (handler.calls.length === 0 || given === undefined) return []
    const longest = handler.calls.find(({ arrow }) => arrow.policy.deadlineMs > given.ms)
    if (longest !== undefined) return [outlives(handler, longest.arrow, given)]
    const sumMs = handler.calls.reduce(
      // An edge that `causes` refers to may be merged from several, and then has no computed
      // latency.
      (sum, { arrow, times }) => sum + times * (durationMs.get(arrow) ?? arrow.policy.deadlineMs),
      0,
    )
    return sumMs > given.ms ? [starvedBy(handler, sumMs, given)] : []
  })
}

/** The shortest deadline that a handler runs under, and where it comes from. */
interface Given {
  readonly ms: number
  readonly by: string
}

function givenMs(
  { kind, route }: HandlerNode,
  incoming: readonly CallNumbers[],
): Given | undefined {
  const all = incoming.map(({ arrow }) => ({ ms: arrow.policy.deadlineMs, by: arrow.name }))
  if (kind === 'subscription') all.push({ ms: DELIVERY_MS_MAX, by: 'event delivery' })
  if (route !== undefined)
    all.push({ ms: DEADLINE_MS_DEFAULT, by: 'a request without a deadline' })
  return all.toSorted((a, b) => a.ms - b.ms)[0]
}

function outlives(handler: HandlerNode, arrow: CallEdge, given: Given): Finding {
  return {
    code: 'deadline-outlives-caller',
    severity: 'warning',
    location: arrow.name,
    path: [handler.name, answers(arrow)],
    message: `the ${formatDuration(arrow.policy.deadlineMs)} deadline cannot be fully used, because ${given.by} gives ${handler.name} only ${formatDuration(given.ms)}`,
    fix: "Set a deadline shorter than the caller's, so that the handler has time to respond.",
  }
}

function starvedBy({ name, calls }: HandlerNode, sumMs: number, given: Given): Finding {
  return {
    code: 'deadline-overcommitted',
    severity: 'note',
    location: name,
    path: [name],
    message: `its ${plural(calls.length, 'call')} can take ${formatDuration(sumMs)} in sequence, but ${given.by} allows only ${formatDuration(given.ms)}`,
    fix: 'Shorten the deadlines, make the calls concurrently, or list the calls that it actually makes in `causes`.',
  }
}

function unusable({ graph }: Numbers): Finding[] {
  const usable = new Set(
    graph.handlers.flatMap(({ calls }) => calls.map(({ arrow }) => arrow.source)),
  )
  const lost = graph.calls.filter(({ source }) => !usable.has(source))
  return [...Map.groupBy(lost, ({ source }) => source)].map(([source, arrows]) => ({
    code: 'unreachable-edge',
    severity: 'warning',
    location: at(arrows, 0).name,
    path: [],
    message: `${source} has edges to ${plural(arrows.length, 'operation')}, but none of its handlers has a prepare phase in which to make calls`,
    fix: 'Write the handler as `withPrepare(prepare, run)`, or remove the edge from `uses`.',
  }))
}

function central({ graph, paths }: Numbers): Finding[] {
  const services = new Set(paths.map(({ name }) => serviceOf(name)))
  if (services.size < 3) return []
  return [...graph.services, ...graph.stores]
    .filter(({ name }) => paths.every(({ availability }) => availability.needs.includes(name)))
    .map(({ name }) => ({
      code: 'single-point-of-failure',
      severity: 'warning',
      location: name,
      path: [],
      message: `all ${paths.length} paths depend on ${name}, so the whole system fails when it does`,
      fix: 'Keep a local copy of its data, updated by its events, or declare a fallback.',
    }))
}

function unheard({ graph }: Numbers): Finding[] {
  const heard = new Set(graph.events.map(({ source, event }) => `${source}.${event}`))
  const emitted = new Set(graph.handlers.flatMap(({ emits }) => emits))
  return [...emitted]
    .filter((each) => !heard.has(each))
    .map((name) => ({
      code: 'event-without-subscribers',
      severity: 'note',
      location: name,
      path: [],
      message: `no service in the system subscribes to ${name}`,
      fix: 'Remove the event from the contract, unless it has subscribers outside the system.',
    }))
}

function unordered({ graph }: Numbers): Finding[] {
  return graph.events
    .filter(({ orderedBy }) => orderedBy === undefined)
    .map(({ name, source, event }) => ({
      code: 'event-unordered',
      severity: 'note',
      location: name,
      path: [],
      message: `${source}.${event} has no ordering key, so its events may arrive in any order`,
      fix: 'If order matters, add an `orderingKey` to the event in its contract.',
    }))
}

function shadowed({ graph }: Numbers): Finding[] {
  const ours = new Set(graph.services.flatMap((each) => (each.isForeign ? [] : [each.name])))
  const doors = graph.handlers.flatMap(({ name, service, route }) =>
    route === undefined || !ours.has(service) ? [] : [{ name, route }],
  )
  return [...Map.groupBy(doors, ({ route }) => routeShape(route)).values()].flatMap(
    ([first, ...more]) =>
      more.map(({ name, route }) => ({
        code: 'route-shadowed',
        severity: 'note',
        location: name,
        path: [],
        message: `${first?.name} also has the route ${route}, so this handler is unreachable when both share a public port`,
        fix: 'Change one of the routes, or give each service its own public port.',
      })),
  )
}
