/**
 * Which faults struck where: what a hunt has tried, and what it never did.
 *
 * "payments never lost an answer in your tests" is worth more than a thousand green seeds that lost none.
 *
 * Invariants:
 *   O1. Every place that could have been struck is listed, with a zero for what never happened to it.
 *   O2. What strikes a message or a link between two instances counts for the edge between their services.
 */
import type { FaultKind } from './fault.ts'

/** How often each kind of fault struck one place. */
export interface Struck {
  /**
   * An operation `payments.charge` or `inventory<orders.placed`, an edge `orders>payments`, a process
   * `payments`, a database `db:payments`, or an edge as the broker has it, `broker:orders>inventory`.
   */
  readonly place: string
  readonly faults: Readonly<Record<string, number>>
}

/** Edges that carried a request, processes, and the services with a database. */
export interface Places {
  readonly edges: readonly string[]
  readonly processes: readonly string[]
  readonly databases: readonly string[]
  /** Edges whose events a broker carries, if there is one. */
  readonly brokered: readonly string[]
  /** What can be asked for, or subscribed to. */
  readonly operations: readonly string[]
  /** The service of each process that is one of several. */
  readonly serviceOf: Readonly<Record<string, string>>
}

const OF_MESSAGES = [
  'loss',
  'lost-answer',
  'duplicate',
  'delay',
  'refused',
  'reset',
  'corrupted-answer',
] as const

/** Faults that are named after a database alone. */
const OF_DATABASE: ReadonlySet<string> = new Set([
  'sql-error',
  'slow-statement',
  'failover',
  'replica-lag',
])

const OF_BROKER = ['broker-loss', 'broker-duplicate', 'broker-reorder'] as const

/** Where the kinds of fault strike. Only clients leave, and only a standby takes over. */
const KINDS_OF: Readonly<
  Record<'operation' | 'edge' | 'process' | 'database', readonly FaultKind[]>
> = {
  operation: OF_MESSAGES,
  edge: [...OF_MESSAGES, 'one-way-partition', 'partition', 'flapping', 'slow-link', 'dns-flip'],
  process: ['crash', 'pause', 'skew', 'jump'],
  database: ['connection-lost', 'sql-error', 'slow-statement', 'skew', 'jump'],
}

/** Adds up what fired, for every edge that carried a request, every process and every database. */
export function coverageOf(ground: {
  readonly fired: readonly string[]
  readonly edges: readonly string[]
  readonly processes: readonly string[]
  readonly databases: readonly string[]
  /** Those with a standby that lags. */
  readonly standbys: readonly string[]
  /** Read replicas, by host. */
  readonly replicas: readonly string[]
  /** Edges whose events a broker carries that lies. */
  readonly brokered: readonly string[]
  readonly operations: readonly string[]
  /** The service of each process that is one of several. */
  readonly serviceOf: Readonly<Record<string, string>>
  /** `lost-answer payments.charge`, once for each time. */
  readonly operationsStruck: readonly string[]
  readonly allowed: readonly FaultKind[]
}): readonly Struck[] {
  const { edges, processes, databases, operations, serviceOf, allowed } = ground
  const edgeOf = (place: string): string =>
    place.includes('>') && !place.includes(':')
      ? place
          .split('>')
          .map((name) => serviceOf[name] ?? name)
          .join('>')
      : place
  const counts = new Map<string, number>()
  const struck = ground.fired.flatMap((name) =>
    placesOf(name).map((place) => `${kindOf(name)} ${edgeOf(place)}`),
  )
  for (const key of [...struck, ...ground.operationsStruck]) {
    counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  const row = (place: string, kinds: readonly FaultKind[]): Struck => {
    const own = kinds.filter((kind) => allowed.includes(kind))
    return {
      place,
      faults: Object.fromEntries(own.map((kind) => [kind, counts.get(`${kind} ${place}`) ?? 0])),
    }
  }
  return [
    ...unique(operations).map((operation) => row(operation, KINDS_OF.operation)),
    ...unique(edges).map((edge) => row(edge, kindsOfEdge(edge, Object.values(serviceOf)))),
    ...unique(ground.brokered).map((edge) => row(`broker:${edge}`, OF_BROKER)),
    ...unique(processes).map((name) =>
      row(name, name === 'client' ? ['skew', 'jump'] : KINDS_OF.process),
    ),
    ...unique(ground.replicas).map((name) => row(`db:${name}`, ['replica-lag'])),
    ...unique(databases).map((name) =>
      row(
        `db:${name}`,
        ground.standbys.includes(name) ? [...KINDS_OF.database, 'failover'] : KINDS_OF.database,
      ),
    ),
  ]
}

/** Only clients leave, and only who has several instances is looked up. */
function kindsOfEdge(edge: string, several: readonly string[]): readonly FaultKind[] {
  const [from = '', to = ''] = edge.split('>')
  if (from === 'client') return [...KINDS_OF.edge, 'leave']
  return several.includes(to) ? [...KINDS_OF.edge, 'dns-flicker'] : KINDS_OF.edge
}

/** `lost-answer` of `lost-answer:orders>payments#4`. */
export function kindOf(name: string): string {
  return name.slice(0, name.indexOf(':'))
}

/** Where a fault struck: `orders>payments` of `lost-answer:orders>payments#4`; a cut link is two ways. */
export function placesOf(name: string): readonly string[] {
  const where = name.slice(name.indexOf(':') + 1).replace(/#\d+$/, '')
  if (kindOf(name).startsWith('broker-')) return [`broker:${where}`]
  const [one = '', other] = where.split('|')
  if (other !== undefined) return [`${one}>${other}`, `${other}>${one}`]
  const ofDatabase = /^(?:before|after) (.+)$/.exec(where)?.[1]
  if (ofDatabase !== undefined) return [`db:${ofDatabase}`]
  if (OF_DATABASE.has(kindOf(name))) return [`db:${where}`]
  if (where.endsWith(' sending')) return [where.slice(0, where.indexOf('>'))]
  return [where.replace(/ at (?:commit|request|answer)$/, '')]
}

function unique(names: readonly string[]): readonly string[] {
  return [...new Set(names)].toSorted()
}
