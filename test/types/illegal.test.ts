/**
 * Tests that invalid declarations fail to compile with a message that identifies the violated rule.
 *
 * `@ts-expect-error` accepts any error, including a typo in the test case itself, so this test also
 * checks the message. It removes the directives from a copy of `illegal.ts` and runs `tsc` once.
 * The compiler must report the expected text at each marked line and no errors elsewhere.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { findCompileErrors } from '../support/compile.ts'

const directive = /^\s*\/\/ @ts-expect-error ([^:]+): (.+)$/
const source = readFileSync('test/types/illegal.ts', 'utf8').split('\n')
const cases = source.flatMap((line, index) => {
  const [, rule, expectedText] = directive.exec(line) ?? []
  // Line numbers start at 1, and the invalid code is on the line after its directive.
  return rule === undefined || expectedText === undefined
    ? []
    : [{ line: index + 2, rule, words: expectedText }]
})
const copy = source.map((line) => line.replace('@ts-expect-error', 'must fail:')).join('\n')
const diagnostics = findCompileErrors('types', {
  'illegal.ts': copy,
  'contracts.ts': readFileSync('test/types/contracts.ts', 'utf8'),
})

/** Returns the compiler's messages for a line, or an empty string if there are none. */
function messagesAt(line: number): string {
  return diagnostics
    .filter((each) => each.file === 'illegal.ts' && each.line === line)
    .map((each) => each.message)
    .join('\n')
}

for (const { line, rule, words: expectedText } of cases) {
  test(`the compiler enforces that ${rule} (line ${line})`, () => {
    assert.ok(
      messagesAt(line).includes(expectedText),
      `expected '${expectedText}' in: ${messagesAt(line) || '(no error)'}`,
    )
  })
}

test('only the marked lines fail to compile', () => {
  const markedLines = new Set(cases.map(({ line }) => line))

  const others = diagnostics.filter(
    (each) => each.file !== 'illegal.ts' || !markedLines.has(each.line),
  )

  assert.deepEqual(others, [])
})

test('the compiler messages name the three edge rules', () => {
  const all = diagnostics.map(({ message }) => message).join('\n')

  for (const rule of ['RetryNeedsAKey', 'HedgeNeedsAQuery', 'CacheNeedsAQuery']) {
    assert.match(all, new RegExp(`\\b${rule}\\b`))
  }
})
