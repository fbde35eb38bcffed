/**
 * Tests the output and exit codes of `holdfast import openapi` by running the CLI in a child
 * process.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { NODE_FLAGS } from '../../../../test/support/node-options.ts'

const document = fileURLToPath(
  new URL('../../../../examples/adopt/parcels.openapi.json', import.meta.url),
)
const main = fileURLToPath(new URL('../../../holdfast/src/cli/main.ts', import.meta.url))

function runImport(...args: readonly string[]): { code: number | null; out: string; err: string } {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [...NODE_FLAGS, main, 'import', 'openapi', ...args],
    { encoding: 'utf8', env: { ...process.env, NO_COLOR: '1' } },
  )
  return { code: status, out: stdout, err: stderr }
}

test('prints the contract to standard output and a summary to standard error', () => {
  const { code, out, err } = runImport(
    document,
    '--name',
    'carrier',
    '--operation',
    'ship',
    'relabel',
  )

  assert.equal(code, 0)
  assert.match(out, /^export const carrier = contract\('carrier', \{$/m)
  assert.doesNotMatch(out, /quote/)
  assert.equal(err, 'Imported 2 of 2 operations.\n')
})

test('an invalid document or contract name is a usage error', () => {
  const long = 'c'.repeat(64)
  const names = ['The Carrier', long].map((name) => [document, '--name', name])
  const invalidArgs = [[main], ['nowhere.json'], ...names]
  const results = invalidArgs.map((args) => runImport(...args))

  assert.deepEqual(
    results.map(({ code, out }) => [code, out]),
    invalidArgs.map(() => [2, '']),
  )
  assert.match(results[0]?.err ?? '', /is not a valid contract name|is not valid YAML/)
  assert.match(results[1]?.err ?? '', /cannot be read/)
  assert.match(results[2]?.err ?? '', /'The Carrier' is not a valid contract name/)
  assert.match(results[3]?.err ?? '', /63 letters/)
})
