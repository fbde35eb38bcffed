/**
 * `npm run docs:console`: takes the README's screenshot of the console, `docs/operate/console.webp`.
 *
 * With a folder as its argument, it instead saves every page there in both themes, for reviewing a change.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { load } from '../examples/market/load.ts'
import { AUTHORIZE_EDGE, listViews, openView } from '../test/dev/console/pages.ts'
import { startMarket, TIMEOUT_MS } from '../test/dev/console/running-market.ts'
import { launchBrowser } from '../test/support/browser.ts'

/** Together they fill the map's window of one minute. */
const HEALTHY_MS = 45_000
const FAULTY_MS = 18_000

const [folder] = process.argv.slice(2)
await using market = await startMarket(
  folder === undefined ? 'examples/market' : 'test/dev/console/system',
)
await using browser = await launchBrowser()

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
    deviceScaleFactor: folder === undefined ? 1.5 : 1,
    reducedMotion: 'reduce',
  })
  page.setDefaultTimeout(TIMEOUT_MS)
  await page.goto(market.consoleUrl)
  if (folder === undefined) {
    await page.emulateMedia({ colorScheme: 'dark' })
    await openView(page, `map?edge=${AUTHORIZE_EDGE}`)
    await page.locator('.chart-total').first().waitFor({ state: 'attached' })
    // Playwright itself writes only PNG and JPEG.
    const session = await page.context().newCDPSession(page)
    const clip = { x: 0, y: 0, width: 1366, height: 768, scale: 1.5 }
    const { data } = await session.send('Page.captureScreenshot', {
      format: 'webp',
      quality: 88,
      clip,
    })
    writeFileSync('docs/operate/console.webp', data, 'base64')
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
