/**
 * `sim`: the market under all faults, seed after seed, with its real SQL; smaller systems that show one cost each;
 * the same simulator where no handler has SQL; and the market on several processes.
 *
 * No peer simulates services with their SQL, so there is a floor alone: the time within PGlite (`metered.ts`). It is
 * read off the very window that it is the floor of, so that a busy machine slows both.
 *
 * Rejected: a bare queue of events as the floor (`../findings/simulation.md`).
 */
import type { Bench, Measure, Role, Sample, Subject } from '../method/bench.ts'
import { type Child, startChild } from '../method/child.ts'

const WORKER = new URL('./worker.ts', import.meta.url)
/** Who waits for its turn keeps its heap, as a hunt does. */
const NEVER_IDLE = ['--no-memory-reducer']

/** The workloads with SQL, each with the measure that counts what it does. */
const COUNTED = { market: 'seeds', statements: 'statements', bank: 'runs', six: 'six' } as const

/** The bench of the simulation. */
export function sim(): Bench {
  const crew = new Crew()
  const subject = (name: string, role: Role, take: Take): Subject => ({
    name,
    role,
    async open() {
      let number = 0
      await take(crew, number)
      return { sample: () => take(crew, (number += 1)), close: () => crew.end() }
    },
  })
  return {
    name: 'sim',
    isWarm: true,
    msMax: 90_000,
    question: 'the market with its real SQL under all faults, in processes that have warmed up',
    measures: [
      compared('seeds', 'seeds of the market per second of CPU'),
      shown('wallSeeds', 'seeds of the market per second, all processes together'),
      shown('speed', 'simulated seconds per second'),
      shown('events', 'events per second'),
      shown('calls', 'calls per second of CPU, where no handler has SQL'),
      compared('statements', 'statements of a handler per second of CPU'),
      compared('runs', 'runs of the bank per second of CPU'),
      compared(
        'six',
        'simulated seconds of six services at 20 requests a second, per second of CPU',
      ),
      { ...shown('restoreMs', 'ms of CPU to set a database back'), better: 'less' },
    ],
    subjects: [
      subject('its SQL alone', 'floor', countedIn('sqlSeconds')),
      subject('holdfast', 'holdfast', whole),
      subject('holdfast, without SQL', 'variant', withoutSql),
      subject('holdfast, 2 processes', 'variant', together(2)),
      subject('holdfast, 4 processes', 'variant', together(4)),
    ],
  }
}

function shown(name: string, unit: string): Measure {
  return { name, unit, better: 'more', isCompared: false }
}

function compared(name: string, unit: string): Measure {
  return { ...shown(name, unit), isCompared: true }
}

/** What a subject reads off the windows of one number. */
type Take = (crew: Crew, number: number) => Promise<Sample>

function countedIn(time: 'cpuSeconds' | 'sqlSeconds'): Take {
  return async (crew, number) => {
    const found: Record<string, number> = {}
    for (const [workload, measure] of Object.entries(COUNTED)) {
      // oxlint-disable-next-line no-await-in-loop -- one workload at a time.
      found[measure] = per(await crew.window(workload, number), measure, time)
    }
    return found
  }
}

async function whole(crew: Crew, number: number): Promise<Sample> {
  const market = await crew.window('market', number)
  return {
    ...(await countedIn('cpuSeconds')(crew, number)),
    ...(await crew.window('restore', number)),
    ...byTheWall(market),
    wallSeeds: per(market, 'seeds', 'wallSeconds'),
  }
}

async function withoutSql(crew: Crew, number: number): Promise<Sample> {
  const quiet = await crew.window('quiet', number)
  return { ...byTheWall(quiet), calls: per(quiet, 'calls', 'cpuSeconds') }
}

/** Several processes are slower each and faster together: the last one says when all are done. */
function together(count: number): Take {
  return async (crew, number) => {
    const windows = await Promise.all(
      Array.from({ length: count }, async (_, nth) =>
        (await crew.worker('market', nth)).ask('window', number),
      ),
    )
    return {
      wallSeeds: count * Math.min(...windows.map((each) => per(each, 'seeds', 'wallSeconds'))),
    }
  }
}

function byTheWall(window: Sample): Sample {
  return {
    events: per(window, 'events', 'wallSeconds'),
    speed: per(window, 'simulatedMs', 'wallSeconds') / 1_000,
  }
}

function per(window: Sample, done: string, time: string): number {
  return (window[done] ?? Number.NaN) / (window[time] ?? Number.NaN)
}

/** The processes that all subjects share. Each is started when it is first needed. */
class Crew {
  readonly #workers = new Map<string, Promise<Child>>()
  readonly #last = new Map<string, { readonly number: number; readonly window: Sample }>()

  worker(workload: string, nth = 0): Promise<Child> {
    const name = `${workload} ${nth}`
    const worker = this.#workers.get(name) ?? startChild(WORKER, [workload], NEVER_IDLE)
    this.#workers.set(name, worker)
    return worker
  }

  /** It is run for who asks first; the next one reads the same. */
  async window(workload: string, number: number): Promise<Sample> {
    const last = this.#last.get(workload)
    if (last?.number === number) return last.window
    const window = await (await this.worker(workload)).ask('window', number)
    this.#last.set(workload, { number, window })
    return window
  }

  /** The next run starts its own. */
  async end(): Promise<void> {
    const workers = [...this.#workers.values()]
    this.#workers.clear()
    this.#last.clear()
    await Promise.allSettled(workers.map(async (each) => (await each).end()))
  }
}
