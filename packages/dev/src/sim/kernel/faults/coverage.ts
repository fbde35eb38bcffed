/**
 * Fault coverage: how often each kind of fault was injected into each target.
 *
 * Passing seeds say nothing about a fault that was never injected, so the report also shows the
 * gaps.
 *
 * Invariants:
 *   every-fault-target-is-listed: Every possible target is listed, with a zero for each kind of fault that was never
 *     injected into it.
 *   link-faults-count-per-edge: A fault on a message or link between two instances counts for the edge between their
 *     services.
 */
import type { FaultKind } from './fault.ts'

/** The number of faults of each kind that were injected into one target. */
export interface FaultCoverage {
  /**
   * An operation (`payments.charge` or `inventory<orders.placed`), an edge (`orders>payments`), a
   * process (`payments`), a database (`db:payments`), or an edge through the broker
   * (`broker:orders>inventory`).
   */
  readonly target: string
  readonly faults: Readonly<Record<string, number>>
}

/**
 * The possible fault targets of a run, such as the edges that carried a request, the processes and
 * the databases.
 */
export interface FaultTargets {
  readonly edges: readonly string[]
  readonly processes: readonly string[]
  readonly databases: readonly string[]
  /** The databases that have a synchronous standby. */
  readonly synchronous?: readonly string[]
  /** The replicas of Holdfast services. */
  readonly streamingReplicas?: readonly string[]
  /** The databases of sharded services. */
  readonly shards?: readonly string[]
  /** The edges whose events pass through the broker, if there is one. */
  readonly brokered: readonly string[]
  /** The commands, queries and subscriptions. */
  readonly operations: readonly string[]
  /** Maps each process to its service, for services with several instances. */
  readonly serviceOf: Readonly<Record<string, string>>
}

const MESSAGE_FAULTS = [
  'request-loss',
  'response-loss',
  'duplicate',
  'delay',
  'connection-refused',
  'connection-reset',
  'response-corruption',
] as const

const REPLICA_FAULTS = [
  'replica-lag',
  'replica-pause',
  'replica-disconnect',
  'replica-crash',
] as const

/** Faults whose target is a bare database name. */
const DATABASE_FAULTS: ReadonlySet<string> = new Set([
  'sql-error',
  'slow-statement',
  'failover',
  ...REPLICA_FAULTS,
  'shard-move',
  'shard-revert',
])

const BROKER_FAULTS = [
  'broker-loss',
  'broker-duplicate',
  'broker-reorder',
  'broker-rebalance',
] as const

/**
 * The kinds of fault that apply to every target of a type. `client-disconnect` and `failover` apply
 * only to some.
 */
const KINDS_BY_TARGET: Readonly<
  Record<'operation' | 'edge' | 'process' | 'database', readonly FaultKind[]>
> = {
  operation: MESSAGE_FAULTS,
  edge: [
    ...MESSAGE_FAULTS,
    'one-way-partition',
    'partition',
    'flapping',
    'slow-link',
    'dns-misroute',
  ],
  process: ['crash', 'process-pause', 'clock-skew', 'clock-jump'],
  database: ['db-connection-lost', 'sql-error', 'slow-statement', 'clock-skew', 'clock-jump'],
}

/** Counts the injected faults for every target. */
export function computeCoverage(input: {
  readonly fired: readonly string[]
  readonly edges: readonly string[]
  readonly processes: readonly string[]
  readonly databases: readonly string[]
  /** The databases that have a standby. */
  readonly standbys: readonly string[]
  /** The databases of sharded services. */
  readonly shards?: readonly string[]
  /** Read replicas, by host. */
  readonly replicas: readonly string[]
  readonly streamingReplicas?: readonly string[]
  /** The edges whose events pass through a faulty broker. */
  readonly brokered: readonly string[]
  readonly operations: readonly string[]
  /** Maps each process to its service, for services with several instances. */
  readonly serviceOf: Readonly<Record<string, string>>
  /** One entry for each injection, such as `response-loss payments.charge`. */
  readonly operationsFaulted: readonly string[]
  readonly allowed: readonly FaultKind[]
}): readonly FaultCoverage[] {
  const { edges, processes, databases, operations, serviceOf, allowed } = input
  const toServiceEdge = (location: string): string =>
    location.includes('>') && !location.includes(':')
      ? location
          .split('>')
          .map((name) => serviceOf[name] ?? name)
          .join('>')
      : location
  const counts = new Map<string, number>()
  const injected = input.fired.flatMap((name) =>
    parseFaultTargets(name).map((location) => `${kindOf(name)} ${toServiceEdge(location)}`),
  )
  for (const key of [...injected, ...input.operationsFaulted]) {
    counts.set(key, (counts.get(key) ?? 0) + 1)
  }
  const row = (target: string, kinds: readonly FaultKind[]): FaultCoverage => {
    const applicable = kinds.filter((kind) => allowed.includes(kind))
    return {
      target,
      faults: Object.fromEntries(
        applicable.map((kind) => [kind, counts.get(`${kind} ${target}`) ?? 0]),
      ),
    }
  }
  return [
    ...unique(operations).map((operation) => row(operation, KINDS_BY_TARGET.operation)),
    ...unique(edges).map((edge) => row(edge, listEdgeFaultKinds(edge, Object.values(serviceOf)))),
    ...unique(input.brokered).map((edge) => row(`broker:${edge}`, BROKER_FAULTS)),
    ...unique(processes).map((name) =>
      row(name, name === 'client' ? ['clock-skew', 'clock-jump'] : KINDS_BY_TARGET.process),
    ),
    ...unique(input.replicas).map((name) => row(`db:${name}`, ['replica-lag'])),
    ...unique(input.streamingReplicas ?? []).map((name) =>
      row(`db:${name}`, [...REPLICA_FAULTS, 'sql-error']),
    ),
    ...unique(databases).map((name) =>
      row(`db:${name}`, [
        ...KINDS_BY_TARGET.database,
        ...(input.standbys.includes(name) ? (['failover'] as const) : []),
        ...(input.shards?.includes(name) === true ? listShardFaultKinds(name) : []),
      ]),
    ),
  ]
}

/** Moves count for the first shard, which has the name of its service. */
function listShardFaultKinds(database: string): readonly FaultKind[] {
  return database.includes('/') ? ['crash'] : ['crash', 'shard-move', 'shard-revert']
}

/** Only the client disconnects, and only services with several instances use service discovery. */
function listEdgeFaultKinds(
  edge: string,
  multiInstanceServices: readonly string[],
): readonly FaultKind[] {
  const [from = '', to = ''] = edge.split('>')
  if (from === 'client') return [...KINDS_BY_TARGET.edge, 'client-disconnect']
  return multiInstanceServices.includes(to)
    ? [...KINDS_BY_TARGET.edge, 'discovery-flap']
    : KINDS_BY_TARGET.edge
}

/** Returns the kind of a fault, such as `response-loss` for `response-loss:orders>payments#4`. */
export function kindOf(name: string): string {
  return name.slice(0, name.indexOf(':'))
}

/**
 * Returns the targets of a fault, such as `orders>payments` for `response-loss:orders>payments#4`.
 * A fault on a two-way link has one target for each direction.
 */
export function parseFaultTargets(name: string): readonly string[] {
  const location = name.slice(name.indexOf(':') + 1).replace(/#\d+$/, '')
  if (kindOf(name).startsWith('broker-')) return [`broker:${location}`]
  const [one = '', other] = location.split('|')
  if (other !== undefined) return [`${one}>${other}`, `${other}>${one}`]
  const database = /^(?:before|after) (.+)$/.exec(location)?.[1]
  if (database !== undefined) return [`db:${database}`]
  if (DATABASE_FAULTS.has(kindOf(name))) return [`db:${location}`]
  if (location.includes(' as leader ')) return [location.slice(0, location.indexOf(' '))]
  if (location.endsWith(' sending')) return [location.slice(0, location.indexOf('>'))]
  return [location.replace(/ at (?:commit(?: on \S+)?|request|response)$/, '')]
}

function unique(names: readonly string[]): readonly string[] {
  return [...new Set(names)].toSorted()
}
