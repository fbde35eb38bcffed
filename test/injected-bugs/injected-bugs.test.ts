/**
 * Checks the list of injected bugs and runs a few of them. `npm run injected-bugs` runs them all.
 *
 * The simulator must find each bug, shrink it to a few faults, and explain it. Each bug runs in its own
 * process, which loads a patched version of the framework or the example.
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { bugs } from './bugs.ts'
import { searchForBug, isFoundAndShrunk } from './main.ts'
import { mutants } from './mutants.ts'
import { applyPatch, readSource } from './inject.ts'

test('P1: the original text of every patch occurs exactly once in its file', () => {
  for (const { patches } of [...bugs, ...mutants]) {
    for (const change of patches) {
      const source = readSource(change)
      assert.notEqual(applyPatch(source, change), source)
    }
  }
})

test('docs/design/mutants.md lists each outbox and inbox mutant with the test that kills it', async () => {
  const page = await readFile(new URL('../../docs/design/mutants.md', import.meta.url), 'utf8')
  const rows = page.matchAll(/^\| (M\d+: .+?) +\| `(.+?)` +\|$/gm)

  assert.deepEqual(
    [...rows].map(([, description, killer]) => [description, killer]),
    mutants.map(({ number, description, killedBy }) => [
      `${number}: ${description}`,
      killedBy.test,
    ]),
  )
})

test('bug names are unique, and there are at least 40 bugs', () => {
  assert.equal(new Set(bugs.map(({ name }) => name)).size, bugs.length)
  assert.ok(bugs.length >= 40, String(bugs.length))
})

test('a patch is rejected if its original text is missing or occurs twice', () => {
  const change = { file: 'x.ts', original: 'a', replacement: 'b' }

  assert.equal(applyPatch('an', change), 'bn')
  assert.throws(
    () => applyPatch('none', { ...change, original: 'y' }),
    /must contain this text exactly once/,
  )
  assert.throws(() => applyPatch('banana', change), /must contain this text exactly once/)
})

const QUICK_BUGS = [
  'order-by-wall-clock',
  'consumer-without-inbox',
  'dual-write',
  'double-compensation',
  // This one is in a program, which the simulator loads itself.
  'job-taken-twice',
]

for (const name of QUICK_BUGS) {
  test(`'${name}' is found, shrunk and explained`, async () => {
    const found = await searchForBug(name)

    assert.ok(isFoundAndShrunk(found), JSON.stringify(found))
    assert.equal(found.summary.length, 3)
  })
}
