/**
 * The wall and CPU time of each job, from which the runner decides what starts first and what runs side by side.
 *
 * The runner reads the committed `timings.tsv`, so that a fresh clone is scheduled as well as any other. It saves new
 * measurements elsewhere, and `npm run test:timings` copies them into that file.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Job, Result } from './pool.ts'

/** The timings that are committed. */
export const RECORDED_TIMINGS = 'tools/test/timings.tsv'

/** The latest timings of a level in this checkout. */
export const latestTimings = (level: string): string => `.holdfast/test-timings-${level}.tsv`

type Timing = Pick<Result, 'label' | 'wallMs' | 'cpuMs'>

/** Returns no timings if the file is missing. */
export function readTimings(path: string): readonly Timing[] {
  const text = existsSync(path) ? readFileSync(path, 'utf8') : ''
  return [...text.matchAll(/^([\d.]+)\t([\d.]+)\t(.+)$/gm)].map(([, wall, cpu, label = '']) => ({
    label,
    wallMs: Number(wall) * 1_000,
    cpuMs: Number(cpu) * 1_000,
  }))
}

/** Writes one line for each label, with its last timing. */
export function writeTimings(path: string, timings: readonly Timing[]): void {
  const lines = [...byLabel(timings).values()]
    .toSorted((a, b) => (a.label < b.label ? -1 : 1))
    .map(({ label, wallMs, cpuMs }) => `${toSeconds(wallMs)}\t${toSeconds(cpuMs)}\t${label}\n`)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, `wall_s\tcpu_s\tjob\n${lines.join('')}`)
}

/**
 * Marks the jobs that wait for more than half of their time, and puts them first. Within each group the longest come
 * first, so that the processes end together. A job without a timing is assumed to be long and busy.
 */
export function schedule(jobs: readonly Job[], timings: readonly Timing[]): readonly Job[] {
  const known = byLabel(timings)
  const unknown = { wallMs: Number.MAX_SAFE_INTEGER, cpuMs: Number.MAX_SAFE_INTEGER }
  return jobs
    .map((job) => {
      const { wallMs, cpuMs } = known.get(job.label) ?? unknown
      return { ...job, wallMs, isMostlyWaiting: job.isMostlyWaiting ?? cpuMs < wallMs / 2 }
    })
    .toSorted(
      (a, b) => Number(b.isMostlyWaiting) - Number(a.isMostlyWaiting) || b.wallMs - a.wallMs,
    )
}

/** Formats milliseconds as seconds with one decimal. */
export function toSeconds(ms: number): string {
  return (ms / 1_000).toFixed(1)
}

function byLabel(timings: readonly Timing[]): ReadonlyMap<string, Timing> {
  return new Map(timings.map((timing) => [timing.label, timing]))
}
