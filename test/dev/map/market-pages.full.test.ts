/**
 * Tests that the maps of the market example in the documentation are up to date.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { marketPages } from '../../../tools/market-map.ts'

test('the market pages are up to date and show every edge with declared and observed values', async () => {
  const pages = await marketPages()

  const { 'examples/market/map.md': page = '' } = pages
  assert.match(
    page,
    /payments +==authorize==> +provider +deadline 2 s, up to 3 attempts.*; observed: p50 /,
  )
  assert.equal(page.match(/~~\w+~~>.*; observed: lag p50 /g)?.length, 2)
  assert.match(
    page,
    /`payments ==authorize==> provider` +\| deadline 2 s, up to 3 attempts +\| max /,
  )
  assert.equal(page.match(/^\| `~~[\w, ]+~~> \w+` +\| at least once, ordered by /gm)?.length, 2)
  for (const [path, text] of Object.entries(pages))
    assert.equal(
      readFileSync(path, 'utf8'),
      text,
      `${path} is out of date; run npm run docs -- map`,
    )
})
