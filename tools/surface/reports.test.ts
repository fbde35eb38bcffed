import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { generateReports } from './reports.ts'

test('the reports of the public surface are up to date', async () => {
  for (const { file, text } of await generateReports()) {
    assert.ok(
      readFileSync(file, 'utf8') === text,
      `${file} is out of date. Run \`npm run surface\`, read the diff, and commit it if it is intended.`,
    )
  }
})
