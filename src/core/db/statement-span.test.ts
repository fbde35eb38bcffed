import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sanitizeSql } from './statement-span.ts'

test('literals and comments are removed, and identifiers and placeholders are kept', () => {
  for (const [text, expected] of [
    [
      `select a1, "it's" from t2 where x = $12 and y = 'o''b'`,
      `select a1, "it's" from t2 where x = $12 and y = ?`,
    ],
    [String.raw`select E'a\'secret', 'a\', 'secret'`, 'select ?, ?, ?'],
    [String.raw`select date'a\', 'secret'`, 'select date?, ?'],
    ["select $$it's$$, $a$ $$ secret $b$ $a$, a$b$c", 'select ?, ?, a$b$c'],
    ['values (4111111111111111, -1.5e+10, .5, 0xFF, 1_000)', 'values (?, -?, ?, ?, ?)'],
    ["select 1 -- it's secret\n, 'x' /* a /* b */ secret */ from t", 'select ? , ? from t'],
    [`select 'never closed secret`, 'select ?'],
    [`select '${'secret'.repeat(100_000)}', 2`, 'select ?'],
  ] as const)
    assert.equal(sanitizeSql(text), expected)
})
