/**
 * Goal: what a user of the command sees, and with which code it ends.
 * Method: the command runs in a process of its own, because it sets the exit code of its process.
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

function fileOf(name: string, ...lines: readonly object[]): string {
  const path = join(folder, name)
  writeFileSync(path, lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
  return path
}

const wrote = { process: 'a', call: 0, return: 1, input: { f: 'write', value: 1 } }
const saw = (value: number | null): object => ({
  process: 'b',
  call: 2,
  return: 3,
  input: { f: 'read' },
  output: value,
})

test('a good history prints linearizable and ends with 0', () => {
  const { code, text } = check(fileOf('good', wrote, saw(1)), { format: 'json' })

  assert.equal(code, 0)
  assert.match(text, /^linearizable\n {2}2 operations, \d+ steps\n$/)
})

test('a bad history prints the part that shows it and ends with 1', () => {
  const { code, text } = check(fileOf('bad', wrote, saw(null)), { format: 'json' })

  assert.equal(code, 1)
  assert.match(text, /^not linearizable/)
  assert.match(text, /2–3 +process b +read → null +← breaks it/)
})

test('for programs the verdict is one object of JSON', () => {
  const { code, text } = check(fileOf('bad', wrote, saw(null)), { format: 'json', json: true })

  assert.equal(code, 1)
  assert.equal(JSON.parse(text).verdict, 'not linearizable')
  assert.equal(JSON.parse(text).part.operations[0].text, 'read → null')
})

test('a search that hits its bound prints unknown, the bound and the option, and ends with 2', () => {
  const { code, text } = check(fileOf('good', wrote, saw(1)), { format: 'json', steps: '1' })

  assert.equal(code, 2)
  assert.match(text, /^unknown/)
  assert.match(text, /no answer after 1 steps[\s\S]*--steps/)
})

test('a file that is no history, or is not there, ends with 3 and names the line or the file', () => {
  const invalid = check(fileOf('invalid', wrote, { ...wrote, call: 'x' }), { format: 'json' })
  const missing = check(join(folder, 'missing'), { format: 'kv' })

  assert.equal(invalid.code, 3)
  assert.match(invalid.errors, /HF_HISTORY_INVALID.*line 2: call is no number/)
  assert.equal(missing.code, 3)
  assert.match(missing.errors, /HF_HISTORY_INVALID.*missing cannot be read/)
})

test('a file in another encoding is refused: its letters would become one, and its answers equal', () => {
  const path = join(folder, 'latin1.kv')
  const log = [
    '{:process 1, :type :invoke, :f :put, :key "x", :value "é"}',
    '{:process 1, :type :ok, :f :put, :key "x", :value "é"}',
  ]
  writeFileSync(path, log.join('\n'), 'latin1')

  const { code, errors } = check(path, { format: 'kv' })

  assert.equal(code, 3)
  assert.match(errors, /latin1\.kv is no text in UTF-8/)
})

test('a file in which nothing was answered proves nothing, and ends with 2', () => {
  const asked = { process: 'a', call: 0, input: { f: 'write', value: 1 } }

  const empty = check(fileOf('empty'), { format: 'json' })
  const open = check(fileOf('open', asked), { format: 'json' })

  assert.equal(empty.code, 2)
  assert.match(
    empty.text,
    /^unknown\n {2}0 operations, 0 steps\n {2}there is no operation in it\n$/,
  )
  assert.equal(open.code, 2)
  assert.match(open.text, /no operation in it was answered/)
})
