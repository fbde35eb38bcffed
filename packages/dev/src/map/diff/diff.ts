/**
 * What changed between two maps of one system: arrows, stores and paths, with their numbers before and
 * after.
 *
 * Promise: two maps that print the same have no difference. Assumptions and observations are none.
 */
import { callPromise, entryPromise, eventPromise } from '../render/edge-label.ts'
import { findingText } from '../render/text.ts'
import type { HandlerNode } from '../graph.ts'
import type { Path } from '../path.ts'
import type { CallNumbers, SystemMap } from '../system-map.ts'
import { countText, durationText, shareText } from 'holdfast/internal'

/** One thing that is new, gone, or has other numbers. */
export interface Difference {
  readonly change: 'added' | 'removed' | 'changed'
  readonly kind: 'service' | 'store' | 'call' | 'event' | 'path' | 'finding'
  readonly name: string
  /** What the map says of it, as far as it differs; empty if it was not there. */
  readonly before: readonly string[]
  readonly after: readonly string[]
}

/** What a map says of each thing: its kind and name, and its facts by their label. */
type Sayings = ReadonlyMap<string, Saying>

interface Saying {
  readonly kind: Difference['kind']
  readonly name: string
  readonly facts: Readonly<Record<string, string>>
}

/** The differences between two maps, services first and findings last. */
export function differencesOf(before: SystemMap, after: SystemMap): readonly Difference[] {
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
      const owned = isForeign ? 'foreign' : `owns ${store ?? 'no store'}`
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
      return { kind: 'event', name: each.name, facts: { '': eventPromise(each, broker) } }
    }),
    ...paths.map((each) => pathSaying(each, handlers.get(each.name))),
    ...findings.map((each): Saying => {
      const name = `${each.code} at ${each.at}`
      return { kind: 'finding', name, facts: { '': findingText(each) } }
    }),
  ]
  return numbered(sayings)
}

/** Two edges from one service to one other have arrows of one name: the second is called `… (2)`. */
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
      '': `${arrow.kind}, ${callPromise(numbers, callee?.key)}`,
      'waits at most': durationText(enforcedMs),
      'if deadlines held per attempt': durationText(unenforcedMs),
      'repeatable:': arrow.isRepeatable ? 'yes' : 'no',
      'fallback:': hasFallback ? 'a declared value' : 'none',
      'budget:': budgetRatio === undefined ? 'none' : shareText(budgetRatio),
      'stamp:': isStamped ? 'yes' : 'no',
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
      '': handler === undefined ? entrance : `${entrance}; ${entryPromise(handler)}`,
      'waits at most': durationText(waits.enforcedMs),
      amplification: countText(amplification.product),
      'amplification of many requests, each': countText(amplification.bounded),
      depth: countText(depth.calls),
      available: shareText(withFallbacks.low),
      'available without fallbacks': shareText(withoutFallbacks.low),
      needs: needs.join(', '),
      'behind the outbox:': behind.join(', ') || 'nobody',
    },
  }
}
