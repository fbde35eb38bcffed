/**
 * Tests the output and exit codes of `holdfast check`. The command runs in a child process because
 * it sets the exit code.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'

const folder = mkdtempSync(join(tmpdir(), 'holdfast-check-'))
after(() => rmSync(folder, { recursive: true }))

const command = new URL('./check.ts', import.meta.url).href
const output = new URL('../../../holdfast/src/cli/output.ts', import.meta.url).href
const script = `
  import { checkLinearizability } from '${command}'
  import { reportFailure } from '${output}'
  const [file, options] = process.argv.slice(1)
  await checkLinearizability(file, JSON.parse(options)).catch((error) => reportFailure(error, false))`

function check(
  file: string,
  options: object,
): { code: number | null; text: string; errors: string } {
  const flags = ['--conditions=holdfast-src', '--input-type=module', '-e', script]
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [...flags, '--', file, JSON.stringify(options)],
    { encoding: 'utf8', env: { ...process.env, NO_COLOR: '1' } },
  )
  return { code: status, text: stdout, errors: stderr }
}

function writeHistory(name: string, ...lines: readonly object[]): string {
  const path = join(folder, name)
  writeFileSync(path, lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
  return path
}

const writeOperation = { process: 'a', call: 0, return: 1, input: { f: 'write', value: 1 } }
const readOperation = (value: number | null): object => ({
  process: 'b',
  call: 2,
  return: 3,
  input: { f: 'read' },
  output: value,
})

test('a linearizable history prints the verdict and exits with 0', () => {
  const { code, text } = check(writeHistory('good', writeOperation, readOperation(1)), {
    format: 'json',
  })

  assert.equal(code, 0)
  assert.match(text, /^linearizable\n {2}2 operations, \d+ steps\n$/)
})

test('a history that is not linearizable prints a counterexample and exits with 1', () => {
  const { code, text } = check(writeHistory('bad', writeOperation, readOperation(null)), {
    format: 'json',
  })

  assert.equal(code, 1)
  assert.match(text, /^not linearizable/)
  assert.match(text, /2–3 +process b +read → null +← violation/)
})

test('--json prints the result as one JSON object', () => {
  const { code, text } = check(writeHistory('bad', writeOperation, readOperation(null)), {
    format: 'json',
    json: true,
  })

  assert.equal(code, 1)
  assert.equal(JSON.parse(text).verdict, 'not linearizable')
  assert.equal(JSON.parse(text).part.operations[0].text, 'read → null')
})

test('a search that reaches its limit prints unknown, the limit and the option, and exits with 2', () => {
  const { code, text } = check(writeHistory('good', writeOperation, readOperation(1)), {
    format: 'json',
    steps: '1',
  })

  assert.equal(code, 2)
  assert.match(text, /^unknown/)
  assert.match(text, /no result after 1 steps[\s\S]*--steps/)
})

test('an invalid or missing file exits with 3 and names the line or the file', () => {
  const invalid = check(writeHistory('invalid', writeOperation, { ...writeOperation, call: 'x' }), {
    format: 'json',
  })
  const missing = check(join(folder, 'missing'), { format: 'kv' })

  assert.equal(invalid.code, 3)
  assert.match(invalid.errors, /HF_HISTORY_INVALID.*line 2: call must be a number/)
  assert.equal(missing.code, 3)
  assert.match(missing.errors, /HF_HISTORY_INVALID.*missing cannot be read/)
})

test('a file that is not UTF-8 is rejected, because different values could compare equal', () => {
  const path = join(folder, 'latin1.kv')
  const log = [
    '{:process 1, :type :invoke, :f :put, :key "x", :value "é"}',
    '{:process 1, :type :ok, :f :put, :key "x", :value "é"}',
  ]
  writeFileSync(path, log.join('\n'), 'latin1')

  const { code, errors } = check(path, { format: 'kv' })

  assert.equal(code, 3)
  assert.match(errors, /latin1\.kv is not valid UTF-8/)
})

test('a history without completed operations is inconclusive and exits with 2', () => {
  const pending = { process: 'a', call: 0, input: { f: 'write', value: 1 } }

  const empty = check(writeHistory('empty'), { format: 'json' })
  const open = check(writeHistory('open', pending), { format: 'json' })

  assert.equal(empty.code, 2)
  assert.match(
    empty.text,
    /^unknown\n {2}0 operations, 0 steps\n {2}the history has no operations\n$/,
  )
  assert.equal(open.code, 2)
  assert.match(open.text, /no operation in the history completed/)
})
