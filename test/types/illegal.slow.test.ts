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
const sources = ['illegal.ts', 'illegal-workflows.ts'].map((file) => ({
  file,
  text: readFileSync(`test/types/${file}`, 'utf8'),
}))
const cases = sources.flatMap(({ file, text }) =>
  text.split('\n').flatMap((line, index) => {
    const [, rule, expectedText] = directive.exec(line) ?? []
    // Line numbers start at 1, and the invalid code is on the line after its directive.
    return rule === undefined || expectedText === undefined
      ? []
      : [{ file, line: index + 2, rule, words: expectedText }]
  }),
)
const diagnostics = findCompileErrors('types', {
  ...Object.fromEntries(
    sources.map(({ file, text }) => [file, text.replaceAll('@ts-expect-error', 'must fail:')]),
  ),
  'contracts.ts': readFileSync('test/types/contracts.ts', 'utf8'),
})

/** Returns the compiler's messages for a line, or an empty string if there are none. */
function messagesAt(file: string, line: number): string {
  return diagnostics
    .filter((each) => each.file === file && each.line === line)
    .map((each) => each.message)
    .join('\n')
}

for (const { file, line, rule, words: expectedText } of cases) {
  test(`the compiler enforces that ${rule} (line ${line})`, () => {
    assert.ok(
      messagesAt(file, line).includes(expectedText),
      `expected '${expectedText}' in: ${messagesAt(file, line) || '(no error)'}`,
    )
  })
}

test('only the marked lines fail to compile', () => {
  const others = diagnostics.filter(
    (each) => !cases.some(({ file, line }) => each.file === file && each.line === line),
  )

  assert.deepEqual(others, [])
})

test('the compiler messages name the three edge rules', () => {
  const all = diagnostics.map(({ message }) => message).join('\n')

  for (const rule of ['RetryNeedsAKey', 'HedgeNeedsAQuery', 'CacheNeedsAQuery']) {
    assert.match(all, new RegExp(`\\b${rule}\\b`))
  }
})
