/**
 * The diagram model of a service map: its nodes, its edges and their labels.
 *
 * All calls from one service to another share one arrow, and so do all events. An edge's status is
 * shown both by its line style and by its label, so the diagram does not depend on color.
 */
import { HoldfastError, formatDuration, plural, formatPercent } from 'holdfast/internal'
import {
  effectName,
  formatCallers,
  formatCron,
  formatProtection,
  formatPublicCalls,
} from './background-label.ts'
import type { LeaderNode, PublicCallNode } from '../background.ts'
import { countCompleted, formatBrokerLabel } from './edge-label.ts'
import { stalenessLabels } from './staleness-label.ts'
import { type UndeclaredEdge, findUndeclaredEdges } from '../observed/undeclared-edges.ts'
import { type ClientNode, type EventEdge, type Graph, type ServiceNode } from '../graph.ts'
import { wasUsed, type Observation } from '../observed/aggregate.ts'
import type { SystemMap } from '../system-map.ts'
import type { CallMetrics } from '../metrics.ts'

/**
 * How an edge compares with the telemetry. `declared` means that there is no telemetry, and
 * `violated` that a declared limit was exceeded.
 */
export type EdgeStatus = 'declared' | 'used' | 'unused' | 'violated' | 'undeclared'

/** One line of a label: a name, a declared value, an observed value, or the edge's status. */
export interface TextLine {
  readonly text: string
  readonly tone: 'name' | 'declared' | 'observed' | 'status'
}

/** A box in the diagram, which represents one service or all services of a team. */
export interface DiagramNode {
  readonly name: string
  readonly kind: 'service' | 'external' | 'unknown' | 'team'
  readonly lines: readonly TextLine[]
}

/** An arrow in the diagram, which represents one or more edges between two nodes. */
export interface DiagramEdge {
  readonly kind: 'call' | 'event'
  readonly source: string
  readonly target: string
  readonly status: EdgeStatus
  readonly lines: readonly TextLine[]
}

/** The nodes and edges to draw. */
export interface Diagram {
  readonly nodes: readonly DiagramNode[]
  readonly edges: readonly DiagramEdge[]
}

const NODES_MAX = 120
const EDGES_MAX = 400
/** The number of names listed in a label before the rest are summarized as a count. */
const NAMES_MAX = 5

/** Builds the diagram of a map, with one node per service. */
export function buildDiagram(map: SystemMap): Diagram {
  const undeclared = findUndeclaredEdges(map.graph, map.observation)
  const edges = [
    ...buildCallEdges(map),
    ...buildEventEdges(map),
    ...map.graph.clients.flatMap(buildClientEdges),
    ...map.graph.publicCalls.map(buildPublicEdge),
    ...undeclared.map(buildUndeclaredEdge),
  ]
  const unknownNodes = findUnknownNodes(map, edges)
  const entryPoints = findEntryPoints(map)
  const nodes = [
    ...map.graph.services.map((each) =>
      buildServiceNode(each, map, entryPoints.get(each.name) ?? []),
    ),
    ...map.graph.clients.filter(({ language }) => language === undefined).map(buildClientNode),
    ...(map.graph.publicCalls.length > 0 ? [INTERNET] : []),
    ...unknownNodes,
  ]
  return { nodes, edges: edges.filter(({ source, target }) => source !== target) }
}

/** Returns true if the diagram is small enough to be readable. */
export function fitsSizeLimits({ nodes, edges }: Diagram): boolean {
  return nodes.length <= NODES_MAX && edges.length <= EDGES_MAX
}

/**
 * Checks that the diagram is small enough to be readable.
 *
 * @throws HF_USAGE (effect none) if it has too many nodes or edges.
 */
export function assertFitsSizeLimits(diagram: Diagram, fix: string): void {
  if (fitsSizeLimits(diagram)) return
  const { nodes, edges } = diagram
  throw new HoldfastError('HF_USAGE', {
    detail: `the diagram is too large: it has ${plural(nodes.length, 'service')} and ${plural(edges.length, 'edge')}, and the limits are ${NODES_MAX} and ${EDGES_MAX}`,
    fix,
  })
}

/** Returns the entry points of each service. */
function findEntryPoints({ graph, paths }: SystemMap): ReadonlyMap<string, readonly string[]> {
  const services = new Map(graph.handlers.map((each) => [each.name, each.service]))
  const requestPaths = paths.filter(({ isEvent, isBackground }) => !isEvent && !isBackground)
  const byService = Map.groupBy(requestPaths, (each) => services.get(each.name) ?? '')
  return new Map(
    [...byService].map(([each, all]) => [each, all.map(({ entryPoint }) => entryPoint)]),
  )
}

function buildServiceNode(
  { name: title, isExternal, language, store, sharding }: ServiceNode,
  { graph, staleness }: SystemMap,
  entryPoints: readonly string[],
): DiagramNode {
  if (isExternal)
    return { name: title, kind: 'external', lines: [declaredLine(language ?? 'external')] }
  const owners = graph.stores.find((each) => each.name === store)?.owners ?? []
  const shared = owners.filter((each) => each !== title)
  const own =
    sharding === undefined
      ? 'own database'
      : `own database in ${plural(sharding.shards.length, 'shard')}`
  const databaseText = shared.length === 0 ? own : `database shared with ${shared.join(', ')}`
  return {
    name: title,
    kind: 'service',
    lines: [
      ...truncateLines(entryPoints, declaredLine),
      declaredLine(databaseText),
      ...truncateLines(stalenessLabels(staleness, title), (text) => declaredLine(`· ${text}`)),
      ...backgroundLines(graph, title),
    ],
  }
}

/** Lists the background work of a service. */
function backgroundLines(
  { jobs, workflows, schedules, leaders, projections, followers }: Graph,
  service: string,
): TextLine[] {
  const isOwn = (each: { readonly service: string }): boolean => each.service === service
  return [
    ...workflows.filter(isOwn).map((each) => name(`workflow ${each.name}`)),
    ...jobs.filter(isOwn).map((each) => name(`job ${each.name}`)),
    ...schedules
      .filter(isOwn)
      .flatMap((each) => [name(`schedule ${each.name}`), declaredLine(`· ${formatCron(each)}`)]),
    ...leaders.filter(isOwn).flatMap(leaderLines),
    ...projections.filter(isOwn).map((each) => name(`projection ${each.name}@${each.version}`)),
    ...followers.filter(isOwn).map((each) => name(`follower ${each.name}`)),
  ]
}

function leaderLines(leader: LeaderNode): TextLine[] {
  const effects = leader.effects.map((each): TextLine => ({
    text: `· ${effectName(each)}: ${formatProtection(each)}`,
    tone: each.protection === 'unprotected' ? 'status' : 'declared',
  }))
  return [name(`leader ${leader.name}`), ...effects]
}

/** No service can have this name. */
const INTERNET: DiagramNode = {
  name: 'the internet',
  kind: 'external',
  lines: [declaredLine("users' URLs")],
}

function buildPublicEdge(call: PublicCallNode): DiagramEdge {
  const lines = [name(call.name), declaredLine(formatPublicCalls(call))]
  return { kind: 'call', source: call.service, target: INTERNET.name, status: 'declared', lines }
}

function buildClientNode({ name: title }: ClientNode): DiagramNode {
  return { name: title, kind: 'external', lines: [declaredLine('client')] }
}

function buildClientEdges({ name: source, calls }: ClientNode): DiagramEdge[] {
  return groupWithFirst(calls, ({ target }) => target).map(([{ target }, all]) => {
    const lines = truncateLines(all, ({ operation }) => name(operation))
    return { kind: 'call', source, target, status: 'declared', lines }
  })
}

function buildCallEdges({ calls, observation, findings }: SystemMap): DiagramEdge[] {
  const violated = new Set(
    findings.filter(({ code }) => code === 'limit-exceeded').map(({ location }) => location),
  )
  return groupWithFirst(calls, ({ edge }) => `${edge.source}>${edge.target}`).map(
    ([first, all]) => {
      const { source, target } = first.edge
      const observed = all.flatMap(({ edge }) => observation?.calls.get(edge.name) ?? [])
      const lines = [
        ...callLines(all, observation),
        ...failureRateLines(
          observed.map((each) => ({
            count: each.count,
            failed: each.count - countCompleted(each),
          })),
        ),
      ]
      const isViolated = all.some(({ edge }) => violated.has(edge.name))
      const names = all.map(({ edge }) => edge.name)
      const status = isViolated ? 'violated' : statusOf(observation, names)
      return { kind: 'call', source, target, status, lines: withStatusLine(status, lines) }
    },
  )
}

/** Lists operations that have the same policy together, followed by that policy. */
function callLines(all: readonly CallMetrics[], observation: Observation | undefined): TextLine[] {
  const latencyLines = ({ edge }: CallMetrics): TextLine[] => {
    const observed = observation?.calls.get(edge.name)
    if (observed === undefined) return []
    return [
      observedLine(`p50 ${formatDuration(observed.p50Ms)} p99 ${formatDuration(observed.p99Ms)}`),
    ]
  }
  const groups = groupWithFirst(all, (each) => policyText(each) + callersText(each))
  return groups.flatMap(([first, group]) => [
    ...truncateLines(group, ({ edge }) =>
      name(edge.isCompensation ? `${edge.operation} (compensation)` : edge.operation),
    ),
    declaredLine(policyText(first)),
    ...(first.isBackgroundOnly ? [declaredLine(callersText(first))] : []),
    ...(group.length === 1 ? latencyLines(first) : []),
  ])
}

function callersText({ edge, isBackgroundOnly }: CallMetrics): string {
  return isBackgroundOnly ? `by ${formatCallers(edge.backgroundCallers)}` : ''
}

function policyText(numbers: CallMetrics): string {
  const fallback = numbers.edge.policy.hasFallback ? ' · fallback' : ''
  const { deadlineMs, attemptsMax } = numbers.edge.policy
  return `${formatDuration(deadlineMs)} · ${plural(attemptsMax, 'attempt')}${fallback}`
}

function buildEventEdges({ graph, observation, broker }: SystemMap): DiagramEdge[] {
  return groupWithFirst(graph.events, ({ source, target }) => `${source}>${target}`).map(
    ([first, all]) => {
      const observed = all.flatMap((each) => observation?.events.get(each.name) ?? [])
      const names = all.map((each) => each.name)
      const status = statusOf(observation, names)
      const timed = observed.filter(({ count }) => count > 0)
      const slowest = Math.max(...timed.map(({ p99Ms }) => p99Ms))
      const lag = timed.length === 0 ? [] : [observedLine(`lag p99 ${formatDuration(slowest)}`)]
      const attempts = observed.map(({ count, failed }) => ({ count: count + failed, failed }))
      const brokerLabel = formatBrokerLabel(first, broker)
      const brokerLines = brokerLabel === undefined ? [] : [declaredLine(brokerLabel)]
      const lines = [...eventLines(all), ...brokerLines, ...lag, ...failureRateLines(attempts)]
      const { source, target } = first
      return { kind: 'event', source, target, status, lines: withStatusLine(status, lines) }
    },
  )
}

/** Lists the events that workflows wait for last, followed by the names of those workflows. */
function eventLines(all: readonly EventEdge[]): TextLine[] {
  const sorted = all.toSorted((a, b) => a.awaitedBy.length - b.awaitedBy.length)
  return groupWithFirst(sorted, ({ awaitedBy }) => awaitedBy.join()).flatMap(([first, group]) => [
    ...truncateLines(group, ({ event, awaitedBy }) =>
      name(awaitedBy.length > 0 ? `${event} (awaited)` : event),
    ),
    ...first.awaitedBy.map((workflow) => declaredLine(`by workflow ${workflow}`)),
  ])
}

/** Returns a line with the failure rate, or no lines if nothing failed. */
function failureRateLines(
  all: readonly { readonly count: number; readonly failed: number }[],
): TextLine[] {
  const sum = (of: 'count' | 'failed'): number => all.reduce((total, each) => total + each[of], 0)
  return sum('failed') === 0
    ? []
    : [observedLine(`${formatPercent(sum('failed') / sum('count'))} failed`)]
}

function buildUndeclaredEdge({ kind, source, target, operation }: UndeclaredEdge): DiagramEdge {
  const lines = withStatusLine('undeclared', operation === undefined ? [] : [name(operation)])
  return { kind, source, target, status: 'undeclared', lines }
}

/** Returns a node for each caller or callee that is not part of the system. */
function findUnknownNodes({ graph }: SystemMap, edges: readonly DiagramEdge[]): DiagramNode[] {
  const known = new Set([...graph.services, ...graph.clients, INTERNET].map((each) => each.name))
  const named = new Set(edges.flatMap(({ source, target }) => [source, target]))
  return [...named]
    .filter((each) => !known.has(each))
    .map((each) => ({ name: each, kind: 'unknown', lines: [declaredLine('not in the system')] }))
}

function statusOf(observation: Observation | undefined, edgeNames: readonly string[]): EdgeStatus {
  if (observation === undefined) return 'declared'
  return edgeNames.some((each) => wasUsed(observation, each)) ? 'used' : 'unused'
}

/** Appends a status line to an edge's label, unless the status is normal. */
export function withStatusLine(
  status: EdgeStatus,
  lines: readonly TextLine[],
): readonly TextLine[] {
  const labels = {
    declared: '',
    used: '',
    unused: 'not observed',
    violated: 'LIMIT EXCEEDED',
    undeclared: 'undeclared',
  }
  const label = labels[status]
  return label === '' ? lines : [...lines, { text: label, tone: 'status' }]
}

/** Converts the first few values to lines and adds a line that counts the rest. */
export function truncateLines<Value>(
  all: readonly Value[],
  of: (value: Value) => TextLine,
): TextLine[] {
  const omitted = all.length - NAMES_MAX
  if (omitted <= 1) return all.map(of)
  return [...all.slice(0, NAMES_MAX).map(of), declaredLine(`and ${omitted} more`)]
}

/**
 * Groups values by key, in order of first appearance. Each group is paired with its first value.
 */
export function groupWithFirst<Value>(
  all: readonly Value[],
  by: (value: Value) => string,
): readonly (readonly [first: Value, group: readonly Value[]])[] {
  return [...Map.groupBy(all, by).values()].flatMap((group) => {
    const [first] = group
    return first === undefined ? [] : [[first, group] as const]
  })
}

/** Creates a line that shows a name. */
export function name(text: string): TextLine {
  return { text, tone: 'name' }
}

/** Creates a line that shows a declared value. */
export function declaredLine(text: string): TextLine {
  return { text, tone: 'declared' }
}

/** Creates a line that shows an observed value. */
function observedLine(text: string): TextLine {
  return { text, tone: 'observed' }
}
