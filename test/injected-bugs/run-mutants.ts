/**
 * `npm run test:extended -- mutants`: injects each mutant and runs the test that must then fail.
 *
 *   npm run test:extended -- mutants M4 M9   runs only these mutants
 *
 * A mutant is killed only if its patches apply, and its test passes without them and fails with them.
 * Exits with 1 otherwise.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { stripTypeScriptTypes } from 'node:module'
import { argv, env, execPath } from 'node:process'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { applyPatch, readSource } from './inject.ts'
import { type Mutant, mutants } from './mutants.ts'

/** A test that hangs because of a mutant times out, which counts as a failure. */
const TEST_MS_MAX = 60_000

const PRELOAD = fileURLToPath(new URL('./inject-mutant.ts', import.meta.url))

type Engine = 'postgres' | 'pglite'

/** Returns `killed`, or says why the mutant does not count as killed. */
async function judge(mutant: Mutant): Promise<string> {
  // A module that fails to load would also fail the test.
  if (!canApply(mutant)) return 'BAD PATCH'
  // One process with both engines can hang, because its final hooks can run while it is starting the second.
  for (const engine of ['postgres', 'pglite'] as const) {
    const unpatched = await runTest(mutant.killedBy, engine)
    if (unpatched === 'not run') continue
    if (unpatched === 'failed') return 'TEST FAILS WITHOUT IT'
    const patched = await runTest(mutant.killedBy, engine, mutant)
    return { failed: 'killed', passed: 'SURVIVED', 'not run': 'TEST NOT RUN' }[patched]
  }
  return 'TEST NOT RUN'
}

/** Returns true if each patch finds its text, and leaves a file whose syntax is valid. */
function canApply({ patches }: Mutant): boolean {
  try {
    for (const [file, [first, ...others]] of Map.groupBy(patches, (patch) => patch.file)) {
      assert.ok(first)
      const source = [first, ...others].reduce(applyPatch, readSource(first))
      if (file.endsWith('.ts')) stripTypeScriptTypes(source)
    }
    return true
  } catch (error) {
    console.error(error)
    return false
  }
}

/** Runs the tests whose names end with `test`. A skipped test counts as not run. */
async function runTest(
  { file, test }: Mutant['killedBy'],
  engine: Engine,
  mutant?: Mutant,
): Promise<'passed' | 'failed' | 'not run'> {
  const child = spawn(
    execPath,
    [
      '--conditions=holdfast-src',
      ...(mutant === undefined ? [] : [`--import=${PRELOAD}`]),
      '--test',
      '--test-isolation=none',
      '--test-reporter=tap',
      `--test-timeout=${TEST_MS_MAX}`,
      `--test-name-pattern=${test.replaceAll(/[.*+?^${}()|[\]\\]/g, String.raw`\$&`)}$`,
      file,
    ],
    {
      env: {
        ...env,
        NODE_ENV: 'test',
        TEST_ENGINES: engine,
        TEST_MUTANT: mutant && String(mutants.indexOf(mutant)),
      },
      stdio: ['ignore', 'pipe', 'inherit'],
    },
  )
  const output = await text(child.stdout)
  const lines = output.split('\n').map((line) => line.trim())
  const results = lines.filter((line) => /^(not )?ok/.test(line) && line.endsWith(test))
  if (results.length === 0) return 'not run'
  return results.some((line) => line.startsWith('not ok')) ? 'failed' : 'passed'
}

const selected = argv.slice(2)
const unknown = selected.filter((number) => !mutants.some((each) => each.number === number))
if (unknown.length > 0) throw new Error(`There is no mutant ${unknown.join(', ')}.`)
for (const mutant of mutants) {
  if (selected.length > 0 && !selected.includes(mutant.number)) continue
  const verdict = await judge(mutant)
  if (verdict !== 'killed') process.exitCode = 1
  console.log(`${mutant.number.padEnd(4)} ${verdict.padEnd(8)}  ${mutant.description}`)
}
