/**
 * Rounds: every subject works for a short window in each turn, some turns are a round, and rounds go on until enough
 * is known.
 *
 * Intuition: a machine that others share changes its speed from second to second, by half or more. Measured one after
 * the other, each subject has a machine of its own; in windows of some milliseconds, all have the same one.
 *
 * Invariants:
 *   R1. In each turn each subject has one window, and every other turn goes backwards.
 *   R2. A round in which a subject failed is a failure of the run, never a gap in its numbers.
 *   R3. Whatever was opened is closed, also if a sample fails.
 *   R4. What a round says of a measure is one of the windows in which it was taken: the middle one, or the best.
 *   R5. It ends: when all is known, after `ROUNDS_MAX` rounds, or with the round in which the time is over.
 *
 * Source of the best window: Chen and Revels, Robust benchmarking in noisy environments (2016).
 * Rejected: a new process for each sample, with all its windows in a row (`../findings/method.md`).
 */
import { nodeClock } from '#world'
import type { Bench, Measure, Opened, Sample, Subject } from './bench.ts'
import { isSettled } from './known.ts'
import type { Noise, NoiseReport } from './noise.ts'
import { tablesOf } from './report.ts'
import { median } from './statistics.ts'

/** Fewer rounds give no interval. */
export const ROUNDS_LEAST = 6
const ROUNDS_MAX = 100
const MS_MAX = 120_000

/** One subject and its samples, in the order of the rounds. */
export interface Measured {
  readonly subject: Subject
  readonly samples: readonly Sample[]
}

/** What came of all rounds. */
export interface Rounds {
  readonly measured: readonly Measured[]
  readonly rounds: number
  /** Subjects that could not be opened, each with the reason. */
  readonly missing: readonly string[]
  readonly noise: NoiseReport
  readonly tookMs: number
}

/** Who looks at the machine between the rounds, and who hears how far the run is. */
export interface Watching {
  readonly noise: Pick<Noise, 'look' | 'report'>
  readonly say: (line: string) => void
  /** Exactly so many rounds. @defaultValue as many as are needed */
  readonly rounds?: number | undefined
}

interface Runner {
  readonly subject: Subject
  readonly opened: Opened
  readonly samples: Sample[]
}

/** Measures. One round more goes before, whose numbers are thrown away, unless the subjects are warm when opened. */
export async function inRounds(bench: Bench, watching: Watching): Promise<Rounds> {
  const startedMs = nodeClock.monotonicMs()
  const runners: Runner[] = []
  const missing: string[] = []
  try {
    for (const subject of bench.subjects) {
      // oxlint-disable-next-line no-await-in-loop -- opened side by side, they would warm up unequally.
      const opened = await subject.open().catch((error: unknown) => reason(error))
      if (typeof opened === 'string') missing.push(`${subject.name}: ${opened}`)
      else runners.push({ subject, opened, samples: [] })
    }
    if (bench.isWarm !== true) await oneRound(bench, runners, 0)
    watching.say(`${bench.name}: warm`)
    const rounds = await untilKnown(bench, runners, watching)
    return {
      measured: runners,
      rounds,
      missing,
      noise: watching.noise.report(),
      tookMs: nodeClock.monotonicMs() - startedMs,
    }
  } finally {
    await Promise.allSettled(runners.map(({ opened }) => opened.close()))
    await bench.close?.()
  }
}

/** Gives the number of rounds. */
async function untilKnown(
  bench: Bench,
  runners: readonly Runner[],
  { noise, say, rounds }: Watching,
): Promise<number> {
  const least = rounds ?? bench.rounds ?? ROUNDS_LEAST
  const most = rounds ?? Math.max(least, ROUNDS_MAX)
  const endMs = nodeClock.monotonicMs() + (bench.msMax ?? MS_MAX)
  for (let round = 1; ; round += 1) {
    // oxlint-disable-next-line no-await-in-loop -- rounds follow each other.
    const found = await oneRound(bench, runners, round)
    for (const { runner, windows } of found) runner.samples.push(sampleOf(bench, windows))
    // oxlint-disable-next-line no-await-in-loop -- the machine is looked at while nobody is measured.
    await noise.look()
    say(`${bench.name}: round ${round}`)
    if (round < least) continue
    if (round >= most || nodeClock.monotonicMs() >= endMs) return round
    if (isSettled(tablesOf(bench, runners))) return round
  }
}

interface Taken {
  readonly runner: Runner
  readonly windows: Sample[]
}

async function oneRound(
  { turns = 1 }: Bench,
  runners: readonly Runner[],
  round: number,
): Promise<readonly Taken[]> {
  const taken = runners.map((runner): Taken => ({ runner, windows: [] }))
  for (let turn = 0; turn < turns; turn += 1) {
    for (const { runner, windows } of (round + turn) % 2 === 0 ? taken.toReversed() : taken) {
      const { subject, opened } = runner
      // oxlint-disable-next-line no-await-in-loop -- in turns: that is the method.
      windows.push(await opened.sample(turn).catch((cause: unknown) => failed(subject, cause)))
    }
  }
  return taken
}

function sampleOf({ measures }: Bench, windows: readonly Sample[]): Sample {
  return Object.fromEntries(
    measures.flatMap((measure) => {
      const values = windows.flatMap((window) => window[measure.name] ?? [])
      return values.length === 0 ? [] : [[measure.name, counted(measure, values)]]
    }),
  )
}

function counted({ counts, better }: Measure, values: readonly number[]): number {
  if (counts !== 'best') return median(values)
  return better === 'less' ? Math.min(...values) : Math.max(...values)
}

function failed({ name }: Subject, cause: unknown): never {
  throw new Error(`${name} failed in a round: ${reason(cause)}`, { cause })
}

function reason(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error)
  return message.split('\n', 1)[0]?.slice(0, 160) ?? 'unknown'
}
