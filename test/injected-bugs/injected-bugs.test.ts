/**
 * Checks the lists of injected bugs and mutants.
 */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { bugs } from './bugs.ts'
import { judgeExplanation } from './places.ts'
import { mutants } from './mutants.ts'
import { applyPatch, readSource } from './inject.ts'

test('patches-match-exactly-once: the original text of every patch occurs exactly once in its file', () => {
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

test('every bug has a place, and an explanation that names another operation is wrong', () => {
  for (const { name } of bugs) assert.equal(judgeExplanation(name, ['weather.forecast']), 'wrong')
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
