/**
 * The part of the console's map that depends only on the declarations: its edges and its layout.
 */
import { type System, withBasePath } from 'holdfast/internal'
import {
  buildMap,
  describeCall,
  describeEntryPoint,
  describeEvent,
  layOut,
  type SystemMap,
} from '../map/index.ts'
import type { LiveMap, MapArrow, MapEdge, MapNode } from './api.ts'

/** An edge without observations. */
export type DeclaredEdge = Pick<MapEdge, 'id' | 'kind' | 'source' | 'target' | 'name' | 'declared'>

/** A map without observations. */
export interface DeclaredMap extends Pick<LiveMap, 'width' | 'height' | 'findings'> {
  readonly nodes: readonly Pick<MapNode, 'name' | 'kind' | 'box' | 'team' | 'language' | 'topic'>[]
  readonly arrows: readonly Omit<MapArrow, 'health' | 'observed'>[]
  readonly edges: readonly DeclaredEdge[]
}

/** At these sizes, four columns of nodes fit on a laptop screen. */
const NODE = { width: 140, height: 64 }
const LABEL = { width: 138, height: 54 }
const COLUMN_GAP = 28

const cache = new WeakMap<System, DeclaredMap>()

/** Returns the map of a system. It is built on first use, so that it does not delay the start. */
export function declaredMapOf(system: System): DeclaredMap {
  return cache.getOrInsertComputed(system, () => buildDeclaredMap(system))
}

function buildDeclaredMap(system: System): DeclaredMap {
  const map = buildMap(system)
  const { services, clients } = map.graph
  // A service can have the name `public` too.
  const publicName = [...services, ...clients].some(({ name }) => name === 'public')
    ? '(public)'
    : 'public'
  const routes = routeEdges(system, map, publicName)
  const edges = [...routes, ...clientEdges(map), ...callEdges(map), ...eventEdges(map)]
  const nodes: Omit<DeclaredMap['nodes'][number], 'box'>[] = [
    ...(routes.length === 0 ? [] : [{ name: publicName, kind: 'public', team: null } as const]),
    ...clients
      .filter(({ language }) => language === undefined)
      .map(({ name }) => ({ name, kind: 'client', team: null }) as const),
    ...services.map(
      ({ name, isExternal, team = null, language }) =>
        ({
          name,
          kind: isExternal ? 'external' : 'service',
          team,
          language,
          topic: system.eventEdges.find(({ target }) => target === name)?.topic,
        }) as const,
    ),
  ]
  // The layout has no place for a service's edge to itself, so only the table lists it.
  const drawn = edges.filter(({ source, target }) => source !== target)
  const groups = Map.groupBy(drawn, ({ kind, source, target }) => `${kind}:${source}>${target}`)
  const arrows = [...groups].flatMap(([id, all]) =>
    all.slice(0, 1).map(({ kind, source, target }) => {
      return { id, kind, source, target, edges: all.map((each) => each.id) }
    }),
  )
  const layout = layOut(
    nodes.map(({ name }) => ({ id: name, ...NODE })),
    arrows.map(({ source, target }) => ({ source, target, label: LABEL })),
    COLUMN_GAP,
  )
  return {
    width: layout.width,
    height: layout.height,
    nodes: nodes.map((node, index) => ({
      ...node,
      box: { x: 0, y: 0, ...layout.nodes[index], ...NODE },
    })),
    arrows: arrows.map((arrow, index) => {
      const { points = [], label = { x: 0, y: 0 } } = layout.routes[index] ?? {}
      return { ...arrow, points: [...points], label: { ...label, ...LABEL } }
    }),
    edges,
    findings: map.findings.map(({ code, severity, location, message, fix }) => {
      return { code, severity, location, message, fix }
    }),
  }
}

function describe(description: string): MapEdge['declared'] {
  const [summary = '', ...details] = description.split('; ')
  return { summary, details, deadlineMs: null, maxAttempts: null }
}

function routeEdges(system: System, { graph }: SystemMap, source: string): DeclaredEdge[] {
  return graph.handlers.flatMap((handler) => {
    const { name, service: target, route } = handler
    if (route === undefined || !system.services.some((each) => each.name === target)) return []
    const declared = describe(
      `${withBasePath(route, system.http.basePath)}; ${describeEntryPoint(handler)}`,
    )
    const operation = name.slice(target.length + 1)
    return { id: `public>${name}`, kind: 'request', source, target, name: operation, declared }
  })
}

function clientEdges({ graph }: SystemMap): DeclaredEdge[] {
  return graph.clients.flatMap(({ name: source, calls }) =>
    calls.map(({ target, operation: name }) => {
      const declared = describe('called by a client; measured by the callee')
      return { id: `${source}>${target}.${name}`, kind: 'call', source, target, name, declared }
    }),
  )
}

function callEdges({ graph, calls }: SystemMap): DeclaredEdge[] {
  const edges = calls.map((metrics): DeclaredEdge => {
    const { name: id, source, target, operation: name, policy } = metrics.edge
    const key = graph.handlers.find((each) => each.name === `${target}.${name}`)?.key
    const { deadlineMs, attemptsMax: maxAttempts } = policy
    const declared = { ...describe(describeCall(metrics, key)), deadlineMs, maxAttempts }
    return { id, kind: 'call', source, target, name, declared }
  })
  // Two edges with different policies can reach one operation. Their traffic is counted together.
  return [...Map.groupBy(edges, ({ id }) => id).values()].flatMap(([first, ...others]) => {
    if (first === undefined) return []
    const also = others.map(({ declared }) => `also declared with ${declared.summary}`)
    return {
      ...first,
      declared: { ...first.declared, details: [...first.declared.details, ...also] },
    }
  })
}

function eventEdges({ graph, broker }: SystemMap): DeclaredEdge[] {
  return graph.events.map((edge) => {
    const { source, target, event: name } = edge
    const declared = describe(
      describeEvent(edge, broker).replace(', deduplicated', '; deduplicated'),
    )
    return { id: `${source}>${target}:${name}`, kind: 'event', source, target, name, declared }
  })
}
