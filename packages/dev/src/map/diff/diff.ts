/**
 * Compares two maps of the same system, and lists the services, databases, permissions, edges,
 * workflows, schedules, leaders, paths and findings that were added, removed or changed.
 *
 * Two maps that print the same text have no differences. Assumptions and observations are not
 * compared.
 */
import { describeCall, describeEntryPoint, describeEvent } from '../render/edge-label.ts'
import type { LeaderNode } from '../background.ts'
import {
  describeJob,
  describeLeader,
  describeWorkflow,
  describeSchedule,
  effectName,
  formatCron,
  formatProtection,
} from '../render/background-label.ts'
import { formatFinding } from '../render/text.ts'
import type { HandlerNode } from '../graph.ts'
import type { Path } from '../path.ts'
import type { SystemMap } from '../system-map.ts'
import { formatCount, formatDuration, formatPercent, type Permission } from 'holdfast/internal'
import type { CallMetrics } from '../metrics.ts'

/** An item on the map that was added, removed or changed. */
export interface Difference {
  readonly change: 'added' | 'removed' | 'changed'
  readonly kind:
    | 'service'
    | 'store'
    | 'permission'
    | 'call'
    | 'event'
    | 'workflow'
    | 'job'
    | 'schedule'
    | 'leader'
    | 'path'
    | 'finding'
  readonly name: string
  /** The old values of the attributes that differ. It is empty for an added item. */
  readonly before: readonly string[]
  readonly after: readonly string[]
}

/** The items on a map, keyed by kind and name. */
type MapItems = ReadonlyMap<string, MapItem>

interface MapItem {
  readonly kind: Difference['kind']
  readonly name: string
  readonly attributes: Readonly<Record<string, string>>
}

/** Returns the differences between two maps, with services first and findings last. */
export function diffMaps(before: SystemMap, after: SystemMap): readonly Difference[] {
  const [previous, current] = [collectItems(before), collectItems(after)]
  const keys = new Set([...previous.keys(), ...current.keys()])
  const all = [...keys].flatMap((key) => diffItem(previous.get(key), current.get(key)))
  return all.toSorted((a, b) => KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind))
}

const KINDS: readonly Difference['kind'][] = [
  'service',
  'store',
  'permission',
  'call',
  'event',
  'workflow',
  'job',
  'schedule',
  'leader',
  'path',
  'finding',
]

function diffItem(
  previous: MapItem | undefined,
  current: MapItem | undefined,
): readonly Difference[] {
  const either = current ?? previous
  if (either === undefined) return []
  const { kind, name } = either
  const labels = new Set([
    ...Object.keys(previous?.attributes ?? {}),
    ...Object.keys(current?.attributes ?? {}),
  ])
  const differing = [...labels].filter(
    (each) => previous?.attributes[each] !== current?.attributes[each],
  )
  if (previous !== undefined && current !== undefined && differing.length === 0) return []
  const describe = (item: MapItem | undefined): readonly string[] =>
    differing.flatMap((each) => withLabel(each, item?.attributes[each]))
  const change = previous === undefined ? 'added' : current === undefined ? 'removed' : 'changed'
  return [{ change, kind, name, before: describe(previous), after: describe(current) }]
}

function withLabel(label: string, value: string | undefined): readonly string[] {
  if (value === undefined) return []
  return [label === '' ? value : `${label} ${value}`]
}

function collectItems({ graph, calls, paths, findings, broker }: SystemMap): MapItems {
  const handlers = new Map(graph.handlers.map((each) => [each.name, each]))
  const items: readonly MapItem[] = [
    ...graph.services.map(({ name, isExternal, language, store }): MapItem => {
      const owned = isExternal ? (language ?? 'external') : `owns ${store ?? 'no database'}`
      return { kind: 'service', name, attributes: { '': owned } }
    }),
    ...graph.stores.map(({ name, owners }): MapItem => {
      return { kind: 'store', name, attributes: { 'owned by': owners.join(', ') } }
    }),
    ...graph.permissions.map(toPermissionItem),
    ...calls.map((each) => {
      const { target, operation } = each.edge
      return toCallItem(each, handlers.get(`${target}.${operation}`))
    }),
    ...graph.events.map((each): MapItem => {
      return { kind: 'event', name: each.name, attributes: { '': describeEvent(each, broker) } }
    }),
    ...graph.workflows.map((each): MapItem => {
      const attributes = {
        '': describeWorkflow(each).join('; '),
        'input version': String(each.version),
      }
      return { kind: 'workflow', name: each.id, attributes }
    }),
    ...graph.jobs.map((each): MapItem => {
      const attributes = { '': describeJob(each).join('; '), 'input version': String(each.version) }
      return { kind: 'job', name: each.id, attributes }
    }),
    ...graph.schedules.map((each): MapItem => {
      const attributes = { runs: `\`${formatCron(each)}\``, '': describeSchedule(each).join('; ') }
      return { kind: 'schedule', name: each.id, attributes }
    }),
    ...graph.leaders.map(toLeaderItem),
    ...paths.map((each) => toPathItem(each, handlers.get(each.name))),
    ...findings.map((each): MapItem => {
      const name = `${each.code} at ${each.location}`
      return { kind: 'finding', name, attributes: { '': formatFinding(each) } }
    }),
  ]
  return indexByName(items)
}

/**
 * Indexes items by kind and name. Two edges to the same target produce the same name, so the second
 * gets the suffix `(2)`.
 */
function indexByName(items: readonly MapItem[]): MapItems {
  const groups = Map.groupBy(items, ({ kind, name }) => `${kind} ${name}`)
  const all = [...groups].flatMap(([key, duplicates]) =>
    duplicates.map((each, index) => {
      const suffix = index === 0 ? '' : ` (${index + 1})`
      return [key + suffix, { ...each, name: each.name + suffix }] as const
    }),
  )
  return new Map(all)
}

function toPermissionItem({ kind, caller, service, operation }: Permission): MapItem {
  const action =
    kind === 'call'
      ? `call ${service}.${operation}`
      : `deliver ${caller}.${operation} to ${service}`
  return { kind: 'permission', name: `${caller} may ${action}`, attributes: {} }
}

function toCallItem(metrics: CallMetrics, callee: HandlerNode | undefined): MapItem {
  const { edge, enforcedMs, unenforcedMs } = metrics
  const { hasFallback, budgetRatio, suppressesRetries } = edge.policy
  return {
    kind: 'call',
    name: edge.name,
    attributes: {
      '': `${edge.kind}, ${describeCall(metrics, callee?.key)}`,
      'waits at most': formatDuration(enforcedMs),
      'with per-attempt timeouts': formatDuration(unenforcedMs),
      'idempotent:': edge.isIdempotent ? 'yes' : 'no',
      'fallback:': hasFallback ? 'a declared value' : 'none',
      'budget:': budgetRatio === undefined ? 'none' : formatPercent(budgetRatio),
      'suppresses retries:': suppressesRetries ? 'yes' : 'no',
    },
  }
}

function toLeaderItem(leader: LeaderNode): MapItem {
  const effects = leader.effects.map(
    (each) => [`${effectName(each)}:`, formatProtection(each)] as const,
  )
  const attributes = { '': describeLeader(leader).join('; '), ...Object.fromEntries(effects) }
  return { kind: 'leader', name: leader.id, attributes }
}

function toPathItem(path: Path, handler: HandlerNode | undefined): MapItem {
  const { name, entryPoint, waits, amplification, depth, availability, asyncDependencies } = path
  const { withFallbacks, withoutFallbacks, needs } = availability
  return {
    kind: 'path',
    name,
    attributes: {
      '': handler === undefined ? entryPoint : `${entryPoint}; ${describeEntryPoint(handler)}`,
      'waits at most': formatDuration(waits.enforcedMs),
      amplification: formatCount(amplification.product),
      'average amplification': formatCount(amplification.bounded),
      depth: formatCount(depth.calls),
      available: formatPercent(withFallbacks.low),
      'available without fallbacks': formatPercent(withoutFallbacks.low),
      needs: needs.join(', '),
      'asynchronous:': asyncDependencies.join(', ') || 'none',
    },
  }
}
