/**
 * Results on disk: `bench/results/<date>-<commit>.json`, one file for a commit and a day.
 *
 * Invariant F1: a file has every bench. One that was not run on this commit is taken over from the result before,
 * and says where it was measured.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { fileURLToPath } from 'node:url'
import { isoMoment, nodeClock } from '#world'
import { writePage } from './page.ts'
import type { Origin, Report } from './report.ts'

/** What one file holds. */
export interface Result extends Origin {
  /** True if the sources differed from the commit. */
  readonly isDirty: boolean
  readonly node: string
  readonly reports: readonly Report[]
}

const RESULTS = new URL('../results/', import.meta.url)
const ROOT = fileURLToPath(new URL('../../', import.meta.url))

/** Adds the report to the file of this commit and day, and writes the page. Gives the paths. */
export function save(report: Report): readonly string[] {
  const { date, commit } = commitNow()
  const file = new URL(`${date}-${commit}.json`, RESULTS)
  const before = existsSync(file) ? readResult(file) : lastCommitted()
  const result: Result = {
    date,
    commit,
    isDirty: git('status', '--porcelain', 'src') !== '',
    node: process.versions.node,
    reports: replaced(before, { ...report, at: { date, commit, machine: machine() } }),
  }
  writeFileSync(file, `${JSON.stringify(result, null, 2)}\n`)
  const paths = [fileURLToPath(file), ...writePage(result)]
  format(paths)
  return paths
}

/** What was found before, each with its origin, and in its place what was found now. */
export function replaced(before: Result | undefined, report: Report): readonly Report[] {
  if (before === undefined) return [report]
  const { date, commit, reports } = before
  const isNew = reports.every(({ bench }) => bench !== report.bench)
  const all = reports.map((each) =>
    each.bench === report.bench ? report : { at: { date, commit }, ...each },
  )
  return isNew ? [...all, report] : all
}

/** Writes the page of a result anew, without measuring: where a goal or its reason has changed. */
export function writeAgain(result: Result): readonly string[] {
  const paths = writePage(result)
  format(paths)
  return paths
}

/** The day, and the commit that the sources stand at. */
export function commitNow(): Origin {
  const date = isoMoment(nodeClock.wallMs()).slice(0, 10)
  return { date, commit: git('rev-parse', '--short', 'HEAD') }
}

/** The newest result that is committed, or `undefined` if there is none. */
export function lastCommitted(): Result | undefined {
  // A file that was renamed counts as a new one, or the name of the old one would be the newest.
  const log = ['log', '--format=', '--name-only', '--no-renames', '--diff-filter=AM']
  const [newest] = git(...log, '--', 'bench/results')
    .split('\n')
    .filter((path) => path.endsWith('.json'))
  const text = newest === undefined ? undefined : git('show', `HEAD:${newest}`)
  // The file was written by `save`.
  return text === undefined ? undefined : (JSON.parse(text) as Result)
}

/** A result on disk. */
export function readResult(file: string | URL): Result {
  // As above.
  return JSON.parse(readFileSync(file, 'utf8')) as Result
}

/** A goal in ns or in calls a second is reached on one processor and missed on another. */
function machine(): string {
  return cpus()[0]?.model.trim() ?? process.arch
}

function git(...args: readonly string[]): string {
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).trim()
}

/** What is generated has the shape of what is written by hand. */
function format(paths: readonly string[]): void {
  execFileSync('oxfmt', paths, { cwd: ROOT, stdio: 'ignore' })
}
