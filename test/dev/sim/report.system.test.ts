/** Opens the HTML failure report of a real run in Chromium, and checks what a user would read. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SimulateOptions } from 'holdfast-dev/sim'
import { openPgliteMemory as postgres } from '../../../packages/dev/src/pglite/index.ts'
import { renderReport, simulateEach } from '../../../packages/dev/src/sim/index.ts'
import { launchBrowser } from '../../support/browser.ts'
import { bank, smallSystem } from './small-system.ts'

const scenario = {
  seeds: [1],
  workload: async (w) =>
    w.concurrently(4, async (n) => w.client(bank).deposit({ id: `deposit-${n}`, cents: 100 })),
} satisfies SimulateOptions

const plan = ['response-loss:client>bank#0']

test('the report names events, keys and source lines, and none of its labels overlap', async () => {
  const options = { ...scenario, plan, postgres, keepTrace: true }
  const [{ steps = [] } = {}] = await simulateEach(smallSystem, options)
  await using browser = await launchBrowser()
  const page = await browser.newPage()

  await page.setContent(renderReport({ title: 'small', steps, summary: [], replayCommand: '' }))

  const labels = page.locator('svg .label text, svg .time, svg .name')
  const text = (await labels.allTextContents()).join('\n')
  assert.match(text, /^event bank\.deposited/m)
  assert.match(text, /^POST \S+deposit +key \S*deposit-0/m)
  assert.match(text, /^insert into seen .* sim\/small-system\.ts:\d+$/m)
  assert.match(text, /^20\d replayed$/m)
  assert.doesNotMatch(text, /holdfast\/events|hf\.|begin/)
  assert.match((await page.locator('figure details pre').textContent()) ?? '', /hf\.inbox/)
  const boxes = await Promise.all((await labels.all()).map(async (each) => each.boundingBox()))
  const drawn = boxes.filter((box) => box !== null)
  const overlapping = drawn.filter((one) =>
    drawn.some((other) => one !== other && overlap(one, other)),
  )
  assert.ok(drawn.length > 30)
  assert.deepEqual(overlapping, [])
})

test('collecting the details for a report does not change the run', async () => {
  const [kept] = await simulateEach(smallSystem, { ...scenario, plan, postgres, keepTrace: true })
  const [plain] = await simulateEach(smallSystem, { ...scenario, plan, postgres })

  assert.ok(kept?.steps?.some(({ info }) => info?.location !== undefined))
  assert.equal(kept?.hash, plain?.hash)
})

type Box = Readonly<Record<'x' | 'y' | 'width' | 'height', number>>

function overlap(one: Box, other: Box): boolean {
  const horizontally = one.x < other.x + other.width && other.x < one.x + one.width
  return horizontally && one.y < other.y + other.height && other.y < one.y + one.height
}
