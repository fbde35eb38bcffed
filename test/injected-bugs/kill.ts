/**
 * `npm run mutants`: plants each wrong outbox and inbox, and runs the test that must fail then.
 *
 *   npm run mutants -- M4 M9   only these
 *
 * Exits with 1 if a mutant survives. That the same tests pass without a mutant, `npm test` shows.
 */
import { spawn } from 'node:child_process'
import { argv, env, execPath } from 'node:process'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { type Mutant, mutants } from './mutants.ts'

/** A test that waits for what a mutant never does is stopped, and has failed. */
const TEST_MS_MAX = 60_000

const PLANT = fileURLToPath(new URL('./plant-mutant.ts', import.meta.url))

/** True if the named test fails, or one of its name fails where each engine has one. */
async function isKilled(mutant: Mutant): Promise<boolean> {
  const { file, test } = mutant.killedBy
  const child = spawn(
    execPath,
    [
      '--conditions=holdfast-src',
      `--import=${PLANT}`,
      '--test',
      '--test-isolation=none',
      '--test-reporter=tap',
      `--test-timeout=${TEST_MS_MAX}`,
      `--test-name-pattern=${test.replaceAll(/[.*+?^${}()|[\]\\]/g, String.raw`\$&`)}$`,
      file,
    ],
    {
      env: { ...env, HOLDFAST_MUTANT: String(mutants.indexOf(mutant)) },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  )
  const said = await text(child.stdout)
  return said.split('\n').some((line) => /^\s*not ok/.test(line) && line.trimEnd().endsWith(test))
}

const wanted = argv.slice(2)
for (const mutant of mutants) {
  if (wanted.length > 0 && !wanted.includes(mutant.number)) continue
  // oxlint-disable-next-line no-await-in-loop -- each has the machine to itself.
  const killed = await isKilled(mutant)
  if (!killed) process.exitCode = 1
  console.log(`${mutant.number.padEnd(4)} ${killed ? 'killed  ' : 'SURVIVED'}  ${mutant.what}`)
}
