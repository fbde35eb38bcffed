/**
 * `policy`: what it costs to put retry, budget, breaker, bulkhead and deadline around a call that
 * resolves at once. Nothing is sent, so nothing hides the price of the policies.
 */
import type { Bench, Measure, Opened, Role, Subject } from '../method/bench.ts'
import { startChild, STEADY_HEAP } from '../method/child.ts'
import { severalStarts } from '../method/starts.ts'

const WORKER = new URL('./worker.ts', import.meta.url)

const STARTS = 3
const WINDOW_MS = 15

/** No collection may run while the bytes of a call are counted. */
const ROOMY = ['--expose-gc', '--max-semi-space-size=256', '--min-semi-space-size=256']

const subjects: readonly (readonly [string, Role])[] = [
  ['cockatiel', 'peer'],
  ['holdfast, whole edge', 'variant'],
  ['holdfast', 'holdfast'],
  ['opossum', 'peer'],
  ['hand-written', 'floor'],
  ['bare await', 'variant'],
  ['holdfast without timers', 'variant'],
  ['effect', 'peer'],
]

/** The bench of the policies. */
export function policy(): Bench {
  return {
    name: 'policy',
    isWarm: true,
    turns: 1 + 2 * STARTS,
    rounds: 30,
    question:
      'retry (3), breaker, bulkhead (32) and deadline (1 s) around a call that resolves at once',
    measures: [
      cost('ns', 'ns of CPU per call', 'ns of CPU a call'),
      cost('bytes', 'bytes allocated per call', 'bytes a call'),
    ],
    subjects: subjects.map(([name, role]): Subject => ({
      name,
      role,
      open: () => open(name),
    })),
  }
}

function cost(name: string, unit: string, column: string): Measure {
  return { name, unit, better: 'less', counts: 'best', isCompared: true, column }
}

async function open(name: string): Promise<Opened> {
  const timed = await severalStarts(STARTS, async () => {
    const child = await startChild(WORKER, [name], STEADY_HEAP)
    return { sample: () => child.ask('time', WINDOW_MS), close: () => child.end() }
  })
  const weighed = await startChild(WORKER, [name], ROOMY)
  return {
    // Bytes do not move with the machine: once a round is enough.
    sample: async (turn) => (turn === 0 ? weighed.ask('bytes') : timed.sample(turn)),
    async close() {
      await Promise.all([timed.close(), weighed.end()])
    },
  }
}
