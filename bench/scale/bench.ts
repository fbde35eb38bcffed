/**
 * `scale`: what one event, one command and one call cost as the system around them grows: rows in outbox
 * and inbox, edges, partitions. The result is the power with which the cost grows.
 *
 * There is no peer, and the floor is Holdfast itself with the least of it. `holdfast` is the most of it.
 */
import { PARTITIONS as OF_AN_EDGE } from '#edge'
import type { Bench, Measure, Opened, Role, Subject } from '../method/bench.ts'
import { type Child, startChild, STEADY_HEAP } from '../method/child.ts'
import { type PostgresServer, startPostgres } from '../method/postgres.ts'
import { severalStarts } from '../method/starts.ts'

const ROWS_WORKER = new URL('./rows-worker.ts', import.meta.url)
const EDGES_WORKER = new URL('./edges-worker.ts', import.meta.url)
const PARTITIONS_WORKER = new URL('./partitions-worker.ts', import.meta.url)

/** Rows that wait in the outbox, and as many that were kept in the inbox. */
const ROWS = [10_000, 100_000, 1_000_000, 10_000_000]
/** Edges of one system: events that leave one service, and calls that leave another. */
const EDGES = [10, 100, 1_000]
/** Queues of one service's relay, all of which carry events. */
const PARTITIONS = [1, 4, 16, 64]

/** A round has two windows of each; but those of the rows take longer, and it has one. */
const STARTS = 3

/** In a large system V8 decides by chance to make some objects old at once, for the life of the process: 40 % of a call. */
const FLAGS = [...STEADY_HEAP, '--no-allocation-site-pretenuring']

/** The bench of how costs grow. */
export async function scale(): Promise<Bench> {
  const server = await startPostgres()
  return {
    name: 'scale',
    isWarm: true,
    turns: 2 * STARTS,
    rounds: 20,
    msMax: 410_000,
    question:
      'one event, command or call, while there is more and more around it; the most is `holdfast`',
    measures: [
      {
        name: 'drainUs',
        unit: `µs per event while ${text(ROWS)} rows wait in the outbox`,
        better: 'less',
        isCompared: false,
        column: 'µs an event, rows waiting',
      },
      {
        name: 'claimUs',
        unit: `µs per command with a key while ${text(ROWS)} rows are in the inbox`,
        better: 'less',
        isCompared: false,
        column: 'µs a command, keys kept',
      },
      cpu(
        'emitUs',
        `µs of CPU per command that emits, in a service with ${text(EDGES)} edges`,
        'µs of CPU an emit, edges',
      ),
      cpu(
        'callUs',
        `µs of CPU per call over one of ${text(EDGES)} edges`,
        'µs of CPU a call, edges',
      ),
      cpu(
        'mapUs',
        `µs of CPU for each edge of the map of ${text(EDGES)}`,
        'µs of CPU an edge of the map',
      ),
      cpu(
        'partitionsUs',
        `µs of CPU per event of as many over ${text(PARTITIONS)} partitions`,
        'µs of CPU an event, partitions',
      ),
    ],
    subjects: [
      ...points(ROWS, 'row', rowsOn(server)),
      ...['emitUs', 'callUs', 'mapUs'].flatMap((measure) =>
        points(EDGES, 'edge', (edges) => severalStarts(STARTS, () => openEdges(edges, measure))),
      ),
      ...points(PARTITIONS, 'partition', (parts) => openPartitions(server, parts)),
    ],
    close: () => server.stop(),
  }
}

function cpu(name: string, unit: string, column: string): Measure {
  return { name, unit, better: 'less', counts: 'best', isCompared: true, column }
}

function text(sizes: readonly number[]): string {
  return sizes.map((size) => size.toLocaleString('en-US')).join(', ')
}

/** One subject for each size; the smallest is the floor, the largest is our row. */
function points(
  sizes: readonly number[],
  what: string,
  open: (size: number) => Promise<Opened>,
): readonly Subject[] {
  return sizes.map((size, index): Subject => {
    const isLargest = index === sizes.length - 1
    const role: Role = index === 0 ? 'floor' : isLargest ? 'holdfast' : 'variant'
    const name = isLargest
      ? 'holdfast'
      : `${size.toLocaleString('en-US')} ${what}${size === 1 ? '' : 's'}`
    return { name, role, size, open: () => open(size) }
  })
}

/** Ten million rows take minutes to write. A run leaves as many as it found, so the next one takes them over. */
function rowsOn(server: PostgresServer): (rows: number) => Promise<Opened> {
  const filled = new Map<number, readonly string[]>()
  return async (rows) => {
    const ends = filled.get(rows) ?? [
      await server.fresh(`source_${rows}`),
      await server.fresh(`target_${rows}`),
    ]
    const child = await startChild(ROWS_WORKER, [String(rows), ...ends], FLAGS)
    if (!filled.has(rows)) await child.ask('fill')
    filled.set(rows, ends)
    await child.ask('warm')
    return { ...opened(child), sample: async (turn) => (turn === 0 ? child.ask('sample') : {}) }
  }
}

async function openPartitions(server: PostgresServer, partitions: number): Promise<Opened> {
  const owners = { length: 1 + Math.ceil(partitions / OF_AN_EDGE) }
  const ends = await Promise.all(
    Array.from(owners, (_, nth) => server.fresh(`of_${partitions}_${nth}`)),
  )
  return opened(await startChild(PARTITIONS_WORKER, [String(partitions), ...ends], FLAGS))
}

async function openEdges(edges: number, measure: string): Promise<Opened> {
  return opened(await startChild(EDGES_WORKER, [String(edges), measure], FLAGS))
}

function opened(child: Child): Opened {
  return { sample: () => child.ask('sample'), close: () => child.end() }
}
