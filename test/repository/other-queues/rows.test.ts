import assert from 'node:assert/strict'
import { test } from 'node:test'
import { GUIDE, QUEUE_NAMES, ROWS } from './guide.ts'
import { SCENARIOS } from './scenarios.ts'

test('each row of the migration guide has a scenario, and each scenario has a row', () => {
  assert.deepEqual(
    ROWS.map(({ title }) => title),
    Object.keys(SCENARIOS),
  )
})

test('each row compares Holdfast with another queue, in the columns that the scenarios expect', () => {
  for (const header of GUIDE.match(/^\|.*(?=\n\| -)/gm) ?? [])
    assert.deepEqual(header.split(/ *\| */).slice(2, -1), QUEUE_NAMES)
  for (const { title, cells } of ROWS)
    assert.ok(cells.length > 1 && cells.at(-1)?.queue === 'Holdfast', title)
})
