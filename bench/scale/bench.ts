/**
 * `scale`: what one event, one command and one call cost as the system around them grows: rows in outbox
 * and inbox, edges, partitions. The result is the power with which the cost grows.
 *
 * There is no peer, and the floor is Holdfast itself with the least of it. `holdfast` is the most of it.
 */
import type { Bench, Measure, Opened, Role, Subject } from '../method/bench.ts'
import { startChild, STEADY_HEAP } from '../method/child.ts'
import { type PostgresServer, startPostgres } from '../method/postgres.ts'
import { severalStarts } from '../method/starts.ts'
import { EDGES, PARTITIONS, ROWS } from './points.ts'

const ROWS_WORKER = new URL('./rows-worker.ts', import.meta.url)
const EDGES_WORKER = new URL('./edges-worker.ts', import.meta.url)

const STARTS = 3
/** Windows in a round: those of the edges take some ms, the others seconds. */
const TURNS = { edges: 6, partitions: 2, rows: 1 }

/** The bench of how costs grow. */
export async function scale(): Promise<Bench> {
  const server = await startPostgres()
  return {
    name: 'scale',
    turns: TURNS.edges,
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
        `µs of CPU per event of a relay that holds ${text(PARTITIONS)} partitions`,
        'µs of CPU an event, partitions',
      ),
    ],
    subjects: [
      ...points(ROWS, 'rows', (rows) => openPipe(server, { rows, edges: 1, turns: TURNS.rows })),
      ...points(EDGES, 'edges', (edges) => severalStarts(STARTS, () => openEdges(edges))),
      ...points(PARTITIONS, 'partitions', (parts) =>
        openPipe(server, { rows: 0, edges: parts / PARTITIONS[0], turns: TURNS.partitions }),
      ),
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
    const name = isLargest ? 'holdfast' : `${size.toLocaleString('en-US')} ${what}`
    return { name, role, size, open: () => open(size) }
  })
}

async function openPipe(
  server: PostgresServer,
  { rows, edges, turns }: Readonly<Record<'rows' | 'edges' | 'turns', number>>,
): Promise<Opened> {
  const source = await server.fresh(`source_${rows}_${edges}`)
  const target = await server.fresh(`target_${rows}_${edges}`)
  const args = [source, target, String(rows), String(edges)]
  const child = await startChild(ROWS_WORKER, args, STEADY_HEAP)
  // Ten million rows take minutes to write: nobody waits for them but who asks.
  await child.ask('fill')
  return {
    sample: async (turn) => (turn < turns ? child.ask('sample') : {}),
    close: () => child.end(),
  }
}

async function openEdges(edges: number): Promise<Opened> {
  const child = await startChild(EDGES_WORKER, [String(edges)], STEADY_HEAP)
  return { sample: () => child.ask('sample'), close: () => child.end() }
}
