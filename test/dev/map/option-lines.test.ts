/**
 * Tests that the documentation of each edge option shows the line that the map prints for it.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { optionPages, withLines } from '../../../tools/option-lines.ts'

test('each example of an edge option is followed by its line from the map', () => {
  for (const [path, text] of Object.entries(optionPages()))
    assert.equal(
      readFileSync(path, 'utf8'),
      text,
      `${path} is out of date; run npm run docs -- map`,
    )
})

test('every option that can be declared has an example, and no two have the same line', () => {
  const source = readFileSync('src/calls/model/edge.ts', 'utf8')
  const declarable = [...source.matchAll(/_OPTIONS: readonly string\[\] = \[([^\]]*)\]/g)]
    .flatMap(([, names = '']) => [...names.matchAll(/'(\w+)'/g)].map(([, name = '']) => name))
    .filter((name) => name !== 'ops')

  const shown = [...source.matchAll(/@example\n[^\n]*edge\(payments[\s\S]*?\*\/\s+readonly (\w+)/g)]
  const lines = [...source.matchAll(/edge\(payments, .*\)\n((?: *\* \/\/ .*\n)+)/g)].map(
    ([, line = '']) => line.replaceAll(/[\s*/]+/g, ' '),
  )

  assert.deepEqual(new Set(shown.map(([, name]) => name)), new Set(declarable))
  assert.equal(new Set(lines).size, lines.length)
  assert.ok(lines.length >= declarable.length)
})

test('an outdated line is regenerated, and an invalid declaration throws', () => {
  const old = " * edge(payments, { only: 'all', deadline: '2s' })\n * // outdated text\n */"

  assert.match(
    withLines(old),
    /\* \/\/ orders ==authorize==> payments deadline 2 s, up to 3 attempts/,
  )
  assert.doesNotMatch(withLines(old), /outdated/)
  assert.throws(() => withLines(' * edge(payments, {})\n'), /no deadline is set/)
})
