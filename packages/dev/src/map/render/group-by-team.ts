/**
 * Groups the services of a large diagram into one node per team.
 *
 * One team can be expanded. Its services are then drawn individually, next to the teams that they
 * interact with.
 *
 * Invariants:
 *   P1. Every service belongs to exactly one node, and every declared edge between two nodes
 *       belongs to exactly one diagram edge.
 *   P2. A merged edge has the worst status of the edges that it contains.
 *   P3. Undeclared edges are never merged, because the label of a merged edge counts only declared
 *       edges.
 */
import { get } from '../lookup.ts'
import type { ServiceNode } from '../graph.ts'
import {
  type DiagramNode,
  declaredLine,
  groupWithFirst,
  withStatusLine,
  name,
  type Diagram,
  type DiagramEdge,
  truncateLines,
  type EdgeStatus,
} from './diagram.ts'
import type { SystemMap } from '../system-map.ts'
import { formatDuration, plural } from 'holdfast/internal'

/** The team name used for services that declare no team. */
const NO_TEAM = 'no team'

/** Returns the team names of a system, in the order in which they first appear. */
export function listTeams({ graph }: SystemMap): readonly string[] {
  return [...new Set(graph.services.flatMap(({ team }) => team ?? []))]
}

/** Replaces the services of each team with a single node, except for those of `expandedTeam`. */
export function groupByTeam(
  diagram: Diagram,
  map: SystemMap,
  expandedTeam: string | undefined,
): Diagram {
  const nodeByService = new Map(
    diagram.nodes.map((each) => [each.name, each.kind === 'service' ? '' : each.name]),
  )
  for (const each of map.graph.services)
    if (!each.isExternal)
      nodeByService.set(each.name, isInTeam(expandedTeam, each) ? each.name : teamNodeName(each))
  const isExpanded = (node: string): boolean => nodeByService.get(node) === node
  const remapped = diagram.edges
    .map((edge) => ({
      ...edge,
      source: get(nodeByService, edge.source),
      target: get(nodeByService, edge.target),
    }))
    .filter(({ source, target }) => source !== target)
  const undeclared = remapped.filter(({ status }) => status === 'undeclared')
  const declaredEdges = remapped.filter(({ status }) => status !== 'undeclared')
  const edges = [
    ...mergeEdges(declaredEdges, map, { nodeByService, isExpanded }),
    ...undeclared,
  ].filter(
    ({ source, target }) => expandedTeam === undefined || isExpanded(source) || isExpanded(target),
  )
  const connected = new Set(edges.flatMap(({ source, target }) => [source, target]))
  return {
    nodes: [
      ...diagram.nodes.filter(
        (node) => isExpanded(node.name) && isShown(node, connected, expandedTeam),
      ),
      ...buildTeamNodes(map, nodeByService).filter((node) =>
        isShown(node, connected, expandedTeam),
      ),
    ],
    edges,
  }
}

function isInTeam(expandedTeam: string | undefined, { team }: ServiceNode): boolean {
  return expandedTeam !== undefined && team === expandedTeam
}

function teamNodeName({ team = NO_TEAM }: ServiceNode): string {
  return `team ${team}`
}

/** When one team is expanded, nodes that have no edge to it are omitted. */
function isShown(
  node: DiagramNode,
  connected: ReadonlySet<string>,
  expandedTeam: string | undefined,
): boolean {
  return expandedTeam === undefined || node.kind === 'service' || connected.has(node.name)
}

function buildTeamNodes(
  { graph }: SystemMap,
  nodeByService: ReadonlyMap<string, string>,
): DiagramNode[] {
  const members = graph.services.filter(
    (each) => !each.isExternal && nodeByService.get(each.name) !== each.name,
  )
  return groupWithFirst(members, teamNodeName).map(([first, all]) => {
    const names = truncateLines(all, (each) => declaredLine(each.name))
    return {
      name: teamNodeName(first),
      kind: 'team',
      lines: [declaredLine(plural(all.length, 'service')), ...names],
    }
  })
}

/** Merges the declared edges from one node to another into one call edge and one event edge. */
function mergeEdges(
  edges: readonly DiagramEdge[],
  { calls, graph }: SystemMap,
  {
    nodeByService,
    isExpanded,
  }: {
    readonly nodeByService: ReadonlyMap<string, string>
    readonly isExpanded: (node: string) => boolean
  },
): DiagramEdge[] {
  const pairOf = ({ source, target }: { source: string; target: string }): string =>
    `${nodeByService.get(source) ?? source}>${nodeByService.get(target) ?? target}`
  const callsByPair = Map.groupBy(calls, ({ edge }) => pairOf(edge))
  const eventsByPair = Map.groupBy(graph.events, pairOf)
  return groupWithFirst(edges, ({ kind, source, target }) => `${kind} ${source}>${target}`).map(
    ([first, all]) => {
      const { kind, source, target } = first
      const pair = `${source}>${target}`
      const members = callsByPair.get(pair) ?? []
      if (isExpanded(source) && isExpanded(target)) return first
      // A client's calls have no metrics, so its label lists the operations.
      if (graph.clients.some((each) => each.name === source))
        return {
          ...first,
          lines: truncateLines(
            all.flatMap(({ lines }) => lines),
            (line) => line,
          ),
        }
      const longestMs = Math.max(0, ...members.map(({ enforcedMs }) => enforcedMs))
      const lines =
        kind === 'call'
          ? [
              name(plural(members.length, 'call')),
              declaredLine(`up to ${formatDuration(longestMs)}`),
            ]
          : [name(plural(eventsByPair.get(pair)?.length ?? 0, 'event'))]
      const status = worstStatus(all)
      return { kind, source, target, status, lines: withStatusLine(status, lines) }
    },
  )
}

const STATUSES_BY_SEVERITY: readonly EdgeStatus[] = ['declared', 'unused', 'used', 'violated']

function worstStatus(edges: readonly DiagramEdge[]): EdgeStatus {
  const worst = Math.max(...edges.map(({ status }) => STATUSES_BY_SEVERITY.indexOf(status)))
  return STATUSES_BY_SEVERITY[worst] ?? 'declared'
}
