/**
 * `npm run test:extended -- mutants`: injects each mutant and runs the test that must then fail.
 *
 *   npm run test:extended -- mutants M4 M9   runs only these mutants
 *
 * Exits with 1 if a mutant survives. The regular suites show that the tests pass without mutants.
 */
import { spawn } from 'node:child_process'
import { argv, env, execPath } from 'node:process'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { type Mutant, mutants } from './mutants.ts'

/** A test that hangs because of a mutant times out, which counts as a failure. */
const TEST_MS_MAX = 60_000

const PRELOAD = fileURLToPath(new URL('./inject-mutant.ts', import.meta.url))

/**
 * Returns true if the named test fails on PostgreSQL, or on PGlite if it runs only there. One process
 * with both engines can hang, because its final hooks can run while it is starting the second.
 */
async function isKilled(mutant: Mutant): Promise<boolean> {
  for (const engine of ['postgres', 'pglite']) {
    const results = await runTest(mutant, engine)
    if (results.length > 0) return results.some((line) => line.startsWith('not ok'))
  }
  return false
}

/** Returns the TAP lines with the results of the named test. */
async function runTest(mutant: Mutant, engine: string): Promise<readonly string[]> {
  const { file, test } = mutant.killedBy
  const child = spawn(
    execPath,
    [
      '--conditions=holdfast-src',
      `--import=${PRELOAD}`,
      '--test',
      '--test-isolation=none',
      '--test-reporter=tap',
      `--test-timeout=${TEST_MS_MAX}`,
      `--test-name-pattern=${test.replaceAll(/[.*+?^${}()|[\]\\]/g, String.raw`\$&`)}$`,
      file,
    ],
    {
      env: { ...env, TEST_ENGINES: engine, HOLDFAST_MUTANT: String(mutants.indexOf(mutant)) },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  )
  const output = await text(child.stdout)
  const lines = output.split('\n').map((line) => line.trim())
  return lines.filter((line) => /^(not )?ok/.test(line) && line.endsWith(test))
}

const selected = argv.slice(2)
for (const mutant of mutants) {
  if (selected.length > 0 && !selected.includes(mutant.number)) continue
  const killed = await isKilled(mutant)
  if (!killed) process.exitCode = 1
  console.log(
    `${mutant.number.padEnd(4)} ${killed ? 'killed  ' : 'SURVIVED'}  ${mutant.description}`,
  )
}
