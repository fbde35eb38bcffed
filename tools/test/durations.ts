/** Remembers how long each job took, so that the next run starts the longest first and its processes end together. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import type { Job, Result } from './pool.ts'

/** Milliseconds by job label. */
type Durations = Readonly<Record<string, number>>

/** Returns no durations if the file is missing or damaged, because they affect only the order. */
export function readDurations(path: string): Durations {
  try {
    return { ...JSON.parse(readFileSync(path, 'utf8')) }
  } catch {
    return {}
  }
}

/** Adds the results to the file. It keeps the durations of other jobs, such as those of another suite. */
export function saveDurations(
  path: string,
  results: readonly Pick<Result, 'label' | 'durationMs'>[],
): void {
  const latest = results.map(({ label, durationMs }) => [label, Math.round(durationMs)])
  const all = { ...readDurations(path), ...Object.fromEntries(latest) }
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, JSON.stringify(all, undefined, 2))
}

/** Jobs without a duration may be long, so they come first, in their given order. */
export function sortLongestFirst<T extends Pick<Job, 'label'>>(
  jobs: readonly T[],
  durations: Durations,
): readonly T[] {
  const durationOf = ({ label }: T): number => durations[label] ?? Number.MAX_SAFE_INTEGER
  return jobs.toSorted((a, b) => durationOf(b) - durationOf(a))
}
