/**
 * `npm run docs -- console`: takes the README's screenshots, which show a failed payout and the market's map.
 *
 * With a folder as its argument, it instead saves every page there in both themes, for reviewing a change.
 */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { load } from '../examples/market/load.ts'
import { buildConsole } from '../packages/console/build.ts'
import { startPayouts } from '../test/chaos/payouts-fleet.ts'
import { AUTHORIZE_EDGE, listViews, openView } from '../test/dev/console/pages.ts'
import { startMarket, TIMEOUT_MS } from '../test/dev/console/running-market.ts'
import { launchBrowser } from '../test/support/browser.ts'
import { startPostgres } from '../test/support/postgres-server.ts'

/** Together they fill the map's window of one minute. */
const HEALTHY_MS = 45_000
const FAULTY_MS = 18_000

const SCALE = 1.5

const [folder] = process.argv.slice(2)
buildConsole()
await using browser = await launchBrowser()
if (folder === undefined) await captureFailedPayout()

await using market = await startMarket(
  folder === undefined ? 'examples/market' : 'test/dev/console/system',
)

const stop = new AbortController()
const traffic = load({
  origin: market.publicOrigin,
  token: market.userToken,
  ordersPerSecond: 3,
  ordersMax: Infinity,
  signal: stop.signal,
})
try {
  await sleep(HEALTHY_MS)
  await market.api('POST /api/faults/set', {
    edge: AUTHORIZE_EDGE,
    fault: { kind: 'drop-responses', ratio: 0.5 },
  })
  await sleep(FAULTY_MS)
  const page = await browser.newPage({
    viewport: { width: 1366, height: 768 },
    deviceScaleFactor: folder === undefined ? SCALE : 1,
    reducedMotion: 'reduce',
  })
  page.setDefaultTimeout(TIMEOUT_MS)
  await page.goto(market.consoleUrl)
  if (folder === undefined) {
    await page.emulateMedia({ colorScheme: 'dark' })
    await openView(page, `map?edge=${AUTHORIZE_EDGE}`)
    await page.locator('.chart-total').first().waitFor({ state: 'attached' })
    await saveWebp(page, 'docs/services/console.webp')
  } else {
    mkdirSync(folder, { recursive: true })
    for (const [name, address] of Object.entries(await listViews(market))) {
      await openView(page, address)
      for (const colorScheme of ['light', 'dark'] as const) {
        await page.emulateMedia({ colorScheme })
        await page.screenshot({ path: join(folder, `${name}-${colorScheme}.png`) })
      }
    }
  }
} finally {
  stop.abort()
  await traffic
}

/** Shows a run whose retries a vendor's outage has outlasted, in the console that `examples/payouts` mounts. */
async function captureFailedPayout(): Promise<void> {
  await using resources = new AsyncDisposableStack()
  const { url } = resources.adopt(await startPostgres(), (server) => server.stop())
  const payouts = await startPayouts(resources, url)
  await payouts.deploy('v1')
  payouts.vendor.isDown = true
  await payouts.pay('ada', 2_500)

  await using page = await browser.newPage({
    viewport: { width: 1366, height: 566 },
    deviceScaleFactor: SCALE,
    reducedMotion: 'reduce',
    colorScheme: 'dark',
    httpCredentials: { username: 'ada', password: '' },
  })
  page.setDefaultTimeout(TIMEOUT_MS)
  await page.goto(`${payouts.origin}/console`)
  await page.getByRole('link', { name: /payout: .*parked/ }).click()
  await page.getByRole('link', { name: 'Latest run' }).click()
  await page.locator('.step-row', { hasText: 'Parked' }).waitFor()
  await page.mouse.move(0, 0)
  await saveWebp(page, 'docs/library/console-run.webp')
}

/** Playwright itself writes only PNG and JPEG. */
async function saveWebp(page: Page, path: string): Promise<void> {
  const session = await page.context().newCDPSession(page)
  const clip = { x: 0, y: 0, ...(page.viewportSize() ?? assert.fail()), scale: SCALE }
  const { data } = await session.send('Page.captureScreenshot', {
    format: 'webp',
    quality: 88,
    clip,
  })
  writeFileSync(path, data, 'base64')
}
