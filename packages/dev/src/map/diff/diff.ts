/**
 * Compares two maps of the same system, and lists the services, databases, edges, paths and
 * findings that were added, removed or changed.
 *
 * Two maps that print the same text have no differences. Assumptions and observations are not
 * compared.
 */
import { describeCall, describeEntryPoint, describeEvent } from '../render/edge-label.ts'
import { formatFinding } from '../render/text.ts'
import type { HandlerNode } from '../graph.ts'
import type { Path } from '../path.ts'
import type { SystemMap } from '../system-map.ts'
import { formatCount, formatDuration, formatPercent } from 'holdfast/internal'
import type { CallNumbers } from '../metrics.ts'

/** An item on the map that was added, removed or changed. */
export interface Difference {
  readonly change: 'added' | 'removed' | 'changed'
  readonly kind: 'service' | 'store' | 'call' | 'event' | 'path' | 'finding'
  readonly name: string
  /** The old values of the attributes that differ. It is empty for an added item. */
  readonly before: readonly string[]
  readonly after: readonly string[]
}

/** The items on a map, keyed by kind and name. */
type Sayings = ReadonlyMap<string, Saying>

interface Saying {
  readonly kind: Difference['kind']
  readonly name: string
  readonly facts: Readonly<Record<string, string>>
}

/** Returns the differences between two maps, with services first and findings last. */
export function diffMaps(before: SystemMap, after: SystemMap): readonly Difference[] {
  const [was, is] = [sayingsOf(before), sayingsOf(after)]
  const keys = new Set([...was.keys(), ...is.keys()])
  const all = [...keys].flatMap((key) => differenceOf(was.get(key), is.get(key)))
  return all.toSorted((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
}

const KINDS: readonly Difference['kind'][] = [
  'service',
  'store',
  'call',
  'event',
  'path',
  'finding',
]

function differenceOf(was: Saying | undefined, is: Saying | undefined): readonly Difference[] {
  const thing = is ?? was
  if (thing === undefined) return []
  const { kind, name } = thing
  const labels = new Set([...Object.keys(was?.facts ?? {}), ...Object.keys(is?.facts ?? {})])
  const differing = [...labels].filter((each) => was?.facts[each] !== is?.facts[each])
  if (was !== undefined && is !== undefined && differing.length === 0) return []
  const told = (saying: Saying | undefined): readonly string[] =>
    differing.flatMap((each) => labelled(each, saying?.facts[each]))
  const change = was === undefined ? 'added' : is === undefined ? 'removed' : 'changed'
  return [{ change, kind, name, before: told(was), after: told(is) }]
}

function labelled(label: string, fact: string | undefined): readonly string[] {
  if (fact === undefined) return []
  return [label === '' ? fact : `${label} ${fact}`]
}

function sayingsOf({ graph, calls, paths, findings, broker }: SystemMap): Sayings {
  const handlers = new Map(graph.handlers.map((each) => [each.name, each]))
  const sayings: readonly Saying[] = [
    ...graph.services.map(({ name, isForeign, store }): Saying => {
      const owned = isForeign ? 'external' : `owns ${store ?? 'no database'}`
      return { kind: 'service', name, facts: { '': owned } }
    }),
    ...graph.stores.map(({ name, owners }): Saying => {
      return { kind: 'store', name, facts: { 'owned by': owners.join(', ') } }
    }),
    ...calls.map((each) => {
      const { target, operation } = each.arrow
      return callSaying(each, handlers.get(`${target}.${operation}`))
    }),
    ...graph.events.map((each): Saying => {
      return { kind: 'event', name: each.name, facts: { '': describeEvent(each, broker) } }
    }),
    ...paths.map((each) => pathSaying(each, handlers.get(each.name))),
    ...findings.map((each): Saying => {
      const name = `${each.code} at ${each.location}`
      return { kind: 'finding', name, facts: { '': formatFinding(each) } }
    }),
  ]
  return numbered(sayings)
}

/**
 * Indexes items by kind and name. Two edges to the same target produce the same name, so the second
 * gets the suffix `(2)`.
 */
function numbered(sayings: readonly Saying[]): Sayings {
  const groups = Map.groupBy(sayings, ({ kind, name }) => `${kind} ${name}`)
  const all = [...groups].flatMap(([key, sharing]) =>
    sharing.map((each, index) => {
      const number = index === 0 ? '' : ` (${index + 1})`
      return [key + number, { ...each, name: each.name + number }] as const
    }),
  )
  return new Map(all)
}

function callSaying(numbers: CallNumbers, callee: HandlerNode | undefined): Saying {
  const { arrow, enforcedMs, unenforcedMs } = numbers
  const { hasFallback, budgetRatio, isStamped } = arrow.policy
  return {
    kind: 'call',
    name: arrow.name,
    facts: {
      '': `${arrow.kind}, ${describeCall(numbers, callee?.key)}`,
      'waits at most': formatDuration(enforcedMs),
      'with per-attempt timeouts': formatDuration(unenforcedMs),
      'idempotent:': arrow.isRepeatable ? 'yes' : 'no',
      'fallback:': hasFallback ? 'a declared value' : 'none',
      'budget:': budgetRatio === undefined ? 'none' : formatPercent(budgetRatio),
      'suppresses retries:': isStamped ? 'yes' : 'no',
    },
  }
}

function pathSaying(path: Path, handler: HandlerNode | undefined): Saying {
  const { name, entrance, waits, amplification, depth, availability, behind } = path
  const { withFallbacks, withoutFallbacks, needs } = availability
  return {
    kind: 'path',
    name,
    facts: {
      '': handler === undefined ? entrance : `${entrance}; ${describeEntryPoint(handler)}`,
      'waits at most': formatDuration(waits.enforcedMs),
      amplification: formatCount(amplification.product),
      'average amplification': formatCount(amplification.bounded),
      depth: formatCount(depth.calls),
      available: formatPercent(withFallbacks.low),
      'available without fallbacks': formatPercent(withoutFallbacks.low),
      needs: needs.join(', '),
      'asynchronous:': behind.join(', ') || 'none',
    },
  }
}
