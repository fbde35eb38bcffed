/**
 * `npm run test:extended -- injected-bugs`: runs the simulator against every injected bug and shrinks each failure.
 *
 *   npm run test:extended -- injected-bugs --json                    prints one line of JSON for each bug
 *   npm run test:extended -- injected-bugs lost-update dual-write    runs only these bugs
 *   npm run test:extended -- injected-bugs --baseline --seeds 1000   runs the same systems without the bugs
 *   npm run test:extended -- injected-bugs --database postgres       searches on a real server
 *
 * Exits with 1 if a bug is not found within 60 CPU seconds or needs more than 3 faults, or if a
 * system fails without a bug. It also does if an explanation names an innocent operation, or if fewer than
 * 90% of the explanations name the place of their bug (`places.ts`).
 */
import { execFile } from 'node:child_process'
import { argv } from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { bugs } from './bugs.ts'
import { FAULTS_MAX, type SearchResult } from './find-bug.ts'
import { runBaseline } from './baseline.ts'

const RIGHT_SHARE_MIN = 0.9

const FIND_BUG = fileURLToPath(new URL('./find-bug.ts', import.meta.url))

/** Injects one bug in a child process and searches for it with the simulator. */
export async function searchForBug(
  name: string,
  database = 'pglite',
  ...flags: readonly string[]
): Promise<SearchResult> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--conditions=holdfast-src',
    // The test runner sets this flag, because optimizing PGlite costs more than a short search gains.
    ...process.execArgv.filter((flag) => flag === '--liftoff-only'),
    FIND_BUG,
    name,
    database,
    ...flags,
  ])
  // `find-bug.ts` prints a `SearchResult` as its last line.
  return JSON.parse(stdout.trim().split('\n').at(-1) ?? '') as SearchResult
}

/** Returns true if the bug was found in time and shrunk. */
export function isFoundAndShrunk({ found, faults }: SearchResult): boolean {
  return found && faults !== undefined && faults <= FAULTS_MAX
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    args: argv.slice(2),
    allowPositionals: true,
    options: {
      json: { type: 'boolean' },
      database: { type: 'string', default: 'pglite' },
      baseline: { type: 'boolean' },
      seeds: { type: 'string', default: '100' },
    },
  })
  if (values.baseline === true) return runBaseline(positionals, Number(values.seeds))
  const known = new Set(bugs.map(({ name }) => name))
  const unknown = positionals.find((name) => !known.has(name))
  if (unknown !== undefined) throw new Error(`unknown bug '${unknown}'`)
  if (!['pglite', 'postgres'].includes(values.database))
    throw new Error(`unknown database '${values.database}'`)
  const names = positionals.length === 0 ? [...known] : positionals
  let right = 0
  for (const name of names) {
    const result = await searchForBug(name, values.database)
    if (!isFoundAndShrunk(result) || result.explanation === 'wrong') process.exitCode = 1
    if (result.explanation === 'right') right += 1
    console.log(values.json === true ? JSON.stringify(result) : formatResult(result))
  }
  if (values.json !== true)
    console.log(`${right} of ${names.length} explanations name the place of the bug`)
  if (positionals.length === 0 && right < RIGHT_SHARE_MIN * names.length) process.exitCode = 1
}

function formatResult({
  name,
  found,
  cpuSeconds,
  faults,
  seeds,
  check,
  summary,
  explanation,
}: SearchResult): string {
  const effort = `${cpuSeconds.toFixed(1)} CPU s, ${seeds} seed${seeds === 1 ? '' : 's'}`
  if (!found) return `✗ ${name}  not found in ${effort}`
  const [, conditions = '', cause = ''] = summary
  return `✓ ${name}  ${effort}, ${faults} fault${faults === 1 ? '' : 's'}  “${check}”\n    ${conditions}\n    ${explanation}: ${cause}`
}

if (import.meta.main) await main()
