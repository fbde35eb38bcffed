/**
 * One subject of the simulation bench in its process. Arguments: its name, and which of its processes.
 */
import { simulate } from 'holdfast/sim'
import { scenario } from '../../examples/market/market.sim.ts'
import { market } from '../../examples/market/system.ts'
import type { Sample } from '../method/bench.ts'
import { serve } from '../method/child.ts'
import { cpuUs } from '../method/cpu.ts'
import {
  bankRuns,
  bareStatements,
  restores,
  simulatedStatements,
  sixServices,
} from './databases.ts'
import { sqlSeconds } from './metered.ts'
import { quietSeed } from './quiet.ts'

/** What was simulated, before it is divided by the time that it took. */
interface Work {
  readonly events?: number
  readonly simulatedMs?: number
  readonly seeds?: number
  readonly calls?: number
  readonly statements?: number
  readonly runs?: number
  /** The simulated time of six services. */
  readonly sixMs?: number
  /** Is not divided by time. */
  readonly restoreMs?: number
}

const EVENTS_OF_FLOOR = 300_000
const SEEDS = 3

/** So long, in seconds of CPU, a process works before it counts, in the round that is thrown away. */
const WARM_UP_SECONDS = 10
/** The least that a sample takes: many are a quarter of a second, as long as one collection of garbage. */
const SAMPLE_SECONDS = 1

/** Every sample of every process has seeds of its own, the same for all runs. */
const SEEDS_OF_PROCESS = 10_000

const [, , name = '', nth = ''] = process.argv
let nextSeed = 1 + Number(nth) * SEEDS_OF_PROCESS

const own: Readonly<Record<string, () => Promise<Work>>> = {
  'bare event queue': queue,
  'holdfast, without SQL': quiet,
  'bare PGlite': bareStatements,
  'holdfast, statements': async () => simulatedStatements(nextSeed++),
  'holdfast, bank': async () => bankRuns(nextSeed++),
  'holdfast, six services': async () => sixServices(nextSeed++),
  'bank, its SQL alone': async () => bankRuns(nextSeed++),
  'six services, their SQL alone': async () => sixServices(nextSeed++),
  'holdfast, restore': restores,
}

let leastSeconds = WARM_UP_SECONDS

serve({
  sample: async () => {
    // Some machines take back the memory of a process that sleeps, as each does while the others are sampled.
    if (leastSeconds === SAMPLE_SECONDS) await timed(own[name] ?? seeds)
    const sample = await timed(own[name] ?? seeds)
    leastSeconds = SAMPLE_SECONDS
    return sample
  },
})

/** Works again and again for `leastSeconds`. */
async function timed(work: () => Promise<Work>): Promise<Sample> {
  const before = { us: cpuUs(), sqlSeconds: sqlSeconds() }
  const startedMs = performance.now()
  const all: Work[] = []
  let cpuSeconds = 0
  while (cpuSeconds < leastSeconds) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other is what is measured.
    all.push(await work())
    cpuSeconds = (cpuUs() - before.us) / 1_000_000
  }
  if (name.endsWith('SQL alone')) cpuSeconds = sqlSeconds() - before.sqlSeconds
  const wallSeconds = (performance.now() - startedMs) / 1_000
  const total = (of: keyof Work): number =>
    all.reduce((sum, done) => sum + (done[of] ?? Number.NaN), 0)
  return {
    events: total('events') / cpuSeconds,
    seeds: total('seeds') / cpuSeconds,
    speed: total('simulatedMs') / wallSeconds / 1_000,
    wallSeeds: total('seeds') / wallSeconds,
    calls: total('calls') / cpuSeconds,
    statements: total('statements') / cpuSeconds,
    runs: total('runs') / cpuSeconds,
    six: total('sixMs') / cpuSeconds / 1_000,
    restoreMs: total('restoreMs') / all.length,
  }
}

async function seeds(): Promise<Work> {
  const chosen = Array.from({ length: SEEDS }, (_, index) => nextSeed + index)
  nextSeed += SEEDS
  const { events, simulatedMs, violations } = await simulate(market, { ...scenario, seeds: chosen })
  const [first] = violations
  if (first !== undefined) throw new Error(`seed ${first.seed} is violated: ${first.check}`)
  return { events, simulatedMs, seeds: SEEDS }
}

async function quiet(): Promise<Work> {
  const work = await quietSeed(nextSeed)
  nextSeed += 1
  return work
}

/** The least that any simulation does: takes the earliest event, runs it, and plans the next. */
async function queue(): Promise<Work> {
  const heap: number[] = []
  for (let at = 0; at < 64; at += 1) push(heap, at)
  for (let n = 0; n < EVENTS_OF_FLOOR; n += 1) {
    // oxlint-disable-next-line no-await-in-loop -- the code of a simulated process is asynchronous.
    const nowMs = await Promise.resolve(pop(heap))
    push(heap, nowMs + 1 + ((n * 7_919) % 64))
  }
  return { events: EVENTS_OF_FLOOR }
}

function push(heap: number[], value: number): void {
  let place = heap.push(value) - 1
  while (place > 0) {
    const above = (place - 1) >> 1
    if ((heap[above] ?? 0) <= value) break
    heap[place] = heap[above] ?? 0
    place = above
  }
  heap[place] = value
}

function pop(heap: number[]): number {
  const first = heap[0] ?? 0
  const last = heap.pop() ?? 0
  let place = 0
  for (;;) {
    const left = 2 * place + 1
    const least = (heap[left + 1] ?? Infinity) < (heap[left] ?? Infinity) ? left + 1 : left
    if (least >= heap.length || (heap[least] ?? Infinity) >= last) break
    heap[place] = heap[least] ?? 0
    place = least
  }
  heap[place] = last
  return first
}
