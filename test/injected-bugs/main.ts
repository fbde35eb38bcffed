/**
 * `npm run injected-bugs`: runs the simulator against every injected bug and shrinks each failure.
 *
 *   npm run injected-bugs -- --json                    prints one line of JSON for each bug
 *   npm run injected-bugs -- lost-update dual-write    runs only these bugs
 *   npm run injected-bugs -- --baseline --seeds 1000   runs the same systems without the bugs
 *
 * Exits with 1 if a bug is not found within 60 CPU seconds or needs more than 3 faults, or if a
 * system fails without a bug.
 */
import { execFile } from 'node:child_process'
import { argv } from 'node:process'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { bugs } from './bugs.ts'
import { FAULTS_MAX, type SearchResult } from './find-bug.ts'
import { runBaseline } from './baseline.ts'

const FIND_BUG = fileURLToPath(new URL('./find-bug.ts', import.meta.url))

/** Injects one bug in a child process and searches for it with the simulator. */
export async function searchForBug(name: string): Promise<SearchResult> {
  const { stdout } = await promisify(execFile)(process.execPath, [
    '--conditions=holdfast-src',
    FIND_BUG,
    name,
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
      baseline: { type: 'boolean' },
      seeds: { type: 'string', default: '100' },
    },
  })
  if (values.baseline === true) return runBaseline(positionals, Number(values.seeds))
  const known = new Set(bugs.map(({ name }) => name))
  const unknown = positionals.find((name) => !known.has(name))
  if (unknown !== undefined) throw new Error(`unknown bug '${unknown}'`)
  for (const name of positionals.length === 0 ? known : positionals) {
    const result = await searchForBug(name)
    if (!isFoundAndShrunk(result)) process.exitCode = 1
    console.log(values.json === true ? JSON.stringify(result) : formatResult(result))
  }
}

function formatResult({
  name,
  found,
  cpuSeconds,
  faults,
  seeds,
  check,
  summary,
}: SearchResult): string {
  const effort = `${cpuSeconds.toFixed(1)} CPU s, ${seeds} seed${seeds === 1 ? '' : 's'}`
  if (!found) return `✗ ${name}  not found in ${effort}`
  const [, conditions = '', cause = ''] = summary
  return `✓ ${name}  ${effort}, ${faults} fault${faults === 1 ? '' : 's'}  “${check}”\n    ${conditions}\n    ${cause}`
}

if (import.meta.main) await main()
