/**
 * `npm run test:extended -- porcupine DIRECTORY`: compares the linearizability checker with the verdicts of Porcupine
 * (github.com/anishathalye/porcupine) on histories of real stores.
 *
 * The histories are not in this repository, so this is not part of a suite. DIRECTORY holds 51 `etcd_NNN.log` files,
 * `verdicts.json` (file name to `true` if linearizable), and `kv_NAME-ok.txt` and `kv_NAME-bad.txt` files.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { kv } from '../support/histories/kv.ts'
import { checkLinearizable } from '../support/histories/linearizable.ts'
import { register } from '../support/histories/register.ts'
import { readJepsenRegister } from './histories/jepsen-register-log.ts'
import { readKv } from './histories/kv-log.ts'

const folder = process.argv[2] ?? assert.fail('Usage: npm run test:extended -- porcupine DIRECTORY')
const files = readdirSync(folder)

function readText(file: string): string {
  return readFileSync(join(folder, file), 'utf8')
}

test('every etcd register log gets the expected verdict', () => {
  const logs = files.filter((file) => file.startsWith('etcd_'))

  const actual = logs.map((file) => {
    const { verdict } = checkLinearizable(register, readJepsenRegister(readText(file)))
    return [file, verdict]
  })

  const verdicts: unknown = JSON.parse(readText('verdicts.json'))
  const expected = Object.entries(Object(verdicts))
    .filter(([file]) => file.startsWith('etcd_'))
    .map(([file, isGood]) => [file, isGood === true ? 'linearizable' : 'not linearizable'])
  assert.equal(logs.length, 51)
  assert.deepEqual(actual, expected)
})

for (const file of files.filter((name) => name.startsWith('kv_')))
  test(`the key-value history ${file} gets the verdict in its file name`, () => {
    const { verdict } = checkLinearizable(kv, readKv(readText(file)))

    assert.equal(verdict, file.includes('-ok') ? 'linearizable' : 'not linearizable')
  })

test('the bad history of ten clients is shrunk to the one read that lost appends', () => {
  const result = checkLinearizable(kv, readKv(readText('kv_c10-bad.txt')))

  assert.ok(result.verdict === 'not linearizable')
  assert.deepEqual(
    result.part.operations.map(({ text }) => text),
    ['get → "x 9 0 yx 0 0 yx 8 0 y"'],
  )
  assert.ok(result.part.before.every((state) => state.includes('x 8 0 yx 7 1 y')))
})
