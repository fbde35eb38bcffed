/**
 * Groups the services of a large diagram into one node per team.
 *
 * Invariants:
 *   grouping-is-a-partition: Every service belongs to exactly one node, and every declared edge between two nodes
 *     belongs to exactly one diagram edge.
 *   merged-edge-shows-worst-status: A merged edge has the worst status of the edges that it contains.
 *   undeclared-edges-are-never-merged: Undeclared edges are never merged, because the label of a merged edge counts
 *     only declared edges.
 */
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

/** Replaces the services of each team with a single node. */
export function groupByTeam(diagram: Diagram, map: SystemMap): Diagram {
  const members = map.graph.services.filter((each) => !each.isExternal)
  const teams = new Map(members.map((each) => [each.name, teamNodeName(each)]))
  const nodeOf = (service: string): string => teams.get(service) ?? service
  const remapped = diagram.edges
    .map((edge) => ({ ...edge, source: nodeOf(edge.source), target: nodeOf(edge.target) }))
    .filter(({ source, target }) => source !== target)
  const undeclared = remapped.filter(({ status }) => status === 'undeclared')
  const declaredEdges = remapped.filter(({ status }) => status !== 'undeclared')
  return {
    nodes: [...diagram.nodes.filter((node) => !teams.has(node.name)), ...buildTeamNodes(members)],
    edges: [...mergeEdges(declaredEdges, map, nodeOf), ...undeclared],
  }
}

function teamNodeName({ team = NO_TEAM }: ServiceNode): string {
  return `team ${team}`
}

function buildTeamNodes(members: readonly ServiceNode[]): DiagramNode[] {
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
  nodeOf: (service: string) => string,
): DiagramEdge[] {
  const pairOf = ({ source, target }: { source: string; target: string }): string =>
    `${nodeOf(source)}>${nodeOf(target)}`
  const callsByPair = Map.groupBy(calls, ({ edge }) => pairOf(edge))
  const eventsByPair = Map.groupBy(graph.events, pairOf)
  return groupWithFirst(edges, ({ kind, source, target }) => `${kind} ${source}>${target}`).map(
    ([first, all]) => {
      const { kind, source, target } = first
      const pair = `${source}>${target}`
      const members = callsByPair.get(pair) ?? []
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
