/**
 * Operates the market through the console's pages in Chromium.
 *
 * The tests share one server and run in order, because later ones look at what earlier ones did.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, suite, test } from 'node:test'
import axe from 'axe-core'
import type { Page } from 'playwright-core'
import type { Status } from '../../packages/dev/src/console/api.ts'
import { AUTHORIZE_EDGE, listViews, openView } from '../dev/console/pages.ts'
import { type RunningMarket, startMarket, TIMEOUT_MS } from '../dev/console/running-market.ts'
import { launchBrowser } from '../support/browser.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { byLevel } from '../support/level.ts'

const HOSTILE = `"><img src=x onerror=alert(1) data-hostile><script data-hostile>alert(2)</script>`

suite('the console in a browser', () => {
  const resources = new AsyncDisposableStack()
  /** Uncaught errors, alerts, policy violations and requests to other origins. */
  const problems: string[] = []
  let market: RunningMarket
  let page: Page
  let blockedOrderId = ''

  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const see = (text: string | RegExp) => page.getByText(text).first().waitFor()
  const goTo = (name: string) => page.getByRole('navigation').getByRole('link', { name }).click()

  async function post(path: string, body: object): Promise<{ orderId: string }> {
    const headers = {
      authorization: `Bearer ${market.userToken()}`,
      'content-type': 'application/json',
      ...(path === '/orders' && { 'idempotency-key': randomUUID() }),
    }
    return eventually(async () => {
      const response = await fetch(market.publicOrigin + path, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      })
      const text = await response.text()
      assert.ok(response.ok, text)
      return JSON.parse(text)
    })
  }

  async function assertAccessible(view: string): Promise<void> {
    await page.evaluate(axe.source)
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme })
      const { violations } = await page.evaluate<axe.AxeResults>(
        `axe.run({ resultTypes: ['violations'], preload: false })`,
      )
      const found = violations.flatMap(({ id, nodes }) =>
        nodes.map(({ html, failureSummary }) => `${id}: ${html}\n${failureSummary}`),
      )
      assert.equal(
        found.slice(0, 5).join('\n'),
        '',
        `${view}, ${colorScheme}:\n${found.slice(0, 5).join('\n')}`,
      )
    }
  }

  /** Runs `body` while the page receives a changed status. */
  async function withStatus(changes: Partial<Status>, body: () => Promise<void>): Promise<void> {
    const json = { ...(await market.api('GET /api/status', {})), ...changes }
    await page.route(/api=status/, (route) => route.fulfill({ json }))
    try {
      await body()
    } finally {
      await page.unrouteAll({ behavior: 'ignoreErrors' })
    }
  }

  before(async () => {
    market = resources.use(
      await startMarket('test/dev/console/system', { DATABASE_URL: await freshPostgresUrl() }),
    )
    const browser = resources.use(await launchBrowser())
    page = await browser.newPage({
      viewport: { width: 1366, height: 768 },
      reducedMotion: 'reduce',
    })
    page.setDefaultTimeout(TIMEOUT_MS)
    page.on('pageerror', (error) => problems.push(String(error)))
    page.on('dialog', (dialog) => {
      problems.push(`alert(${dialog.message()})`)
      void dialog.dismiss()
    })
    page.on('console', (message) => {
      if (message.text().includes('Content Security Policy')) problems.push(message.text())
    })
    page.on('request', (request) => {
      if (new URL(request.url()).origin !== new URL(market.consoleUrl).origin)
        problems.push(request.url())
    })
  })
  after(() => resources.disposeAsync())

  test('it asks for the token, takes it from the link and removes it from the address', async () => {
    await page.goto(new URL('/', market.consoleUrl).href)
    await see('Sign in to the console')
    await assertAccessible('sign-in')
    await page.getByLabel('Link or token').fill('wrong')
    await button('Sign in').click()
    await see('The server rejected the last token')

    await page.goto(market.consoleUrl)

    await page.getByRole('region', { name: 'Service graph' }).waitFor()
    assert.equal(new URL(page.url()).hash, '#/map')
  })

  test('no label or node of the map overlaps another or is cut off', async () => {
    const faults = await page.evaluate<string[]>(`{
      const boxes = [...document.querySelectorAll('.node, .arrow-label')]
      const overlaps = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom
      const overlapping = boxes.filter((a) => boxes.some((b) => a !== b && overlaps(a.getBoundingClientRect(), b.getBoundingClientRect())))
      const cutOff = [...document.querySelectorAll('.graph-frame, .graph .declared.truncate, .node strong')]
        .filter((each) => each.scrollWidth > each.clientWidth + 1)
      boxes.length < 10 ? ['too few boxes'] : [...overlapping, ...cutOff].map((each) => each.textContent)
    }`)

    assert.deepEqual(faults, [])
  })

  test('a dead letter is previewed and redriven', async () => {
    await goTo('Dead letters')
    await see('No dead letters')
    const { orderId } = await post('/orders', { sku: 'pear', quantity: 1 })

    await page.getByRole('heading', { name: 'there is no <template> for pear' }).waitFor()
    await page.locator('pre', { hasText: orderId }).waitFor()
    await post('/templates', { sku: 'pear' })
    await button('Redrive all…').click()
    await page.getByLabel('Reason').fill(HOSTILE)
    await assertAccessible('the dialog')
    await button('Redrive 1 event').click()

    await see('No dead letters')
    await goTo('Logs')
    await page.locator('.page-body').getByRole('searchbox').fill(orderId)
    await see('receipt sent')
    // The accessibility test needs a dead letter.
    await post('/orders', { sku: 'plum', quantity: 1 })
    await goTo('Dead letters')
    await see('for plum')
  })

  test('an injected fault turns the edge red, and its cause is at most three clicks away', async () => {
    const label = page.getByRole('link', { name: /^orders to payments/ })
    await goTo('Map')
    await label.click()
    await page
      .locator('.edge-panel')
      .getByRole('link', { name: /authorize$/ })
      .click()
    await page.locator('.segments [aria-current=true]', { hasText: 'authorize' }).waitFor()
    await button('Partition').click()
    await see('1 injected fault')
    await goTo('Map')
    blockedOrderId = (await post('/orders', { sku: 'apple', quantity: 1 })).orderId

    // The provider also fails at random, so an earlier order can have failed on this edge too.
    const traceId = await eventually(async () => {
      const { traceIds } = await market.api('GET /api/workflow', {
        service: 'orders',
        name: 'checkout',
        id: blockedOrderId,
      })
      const { edges } = await market.api('GET /api/map', {})
      return (
        traceIds.find((each) =>
          edges.some(({ id, failedTraceId }) => id === AUTHORIZE_EDGE && failedTraceId === each),
        ) ?? false
      )
    })
    await label.filter({ hasText: /authorize.*failing/ }).waitFor()
    const color = await page.evaluate<string>(
      `getComputedStyle(document.querySelector('.arrow.failing .arrow-line')).stroke`,
    )
    const [red = 0, green = 0, blue = 0] = (color.match(/\d+/g) ?? []).map(Number)
    assert.ok(red > 2 * Math.max(green, blue), color)

    await page
      .locator('.arrow-label', { hasText: /failing: (\d+% errors in \d+ (s|min)|breaker open)/ })
      .first()
      .waitFor()
    await label.click()
    await page.locator(`a[href*="${traceId}"]`, { hasText: 'Open a failed trace' }).click()
    await page.locator('.cause', { hasText: /payments.authorize.* failed with HF_/ }).waitFor()
    await page
      .locator('.span-row', { hasText: /authorize.*Deadline left: \d/ })
      .first()
      .waitFor()
    await page.locator('.waterfall').getByText('attempt 2').first().waitFor()
  })

  test('a run is canceled and shows its compensations', async () => {
    await goTo('Workflows')
    await page.getByRole('link', { name: blockedOrderId }).click()
    await see(/failed attempt/)
    await button('Cancel…').click()
    await page.getByLabel('Reason').fill('the customer called')
    await button('Cancel the run').click()
    await page.getByRole('dialog').waitFor({ state: 'detached' })
    await button('Remove all faults').click()

    await page.locator('.work-summary .badge', { hasText: 'Compensated' }).waitFor()
    await page.locator('.step-row', { hasText: /Done.*inventory.reserve.*Undone/ }).waitFor()
    await page
      .locator('.step-row', { hasText: /(Failed|Unknown|Interrupted).*payments.authorize/ })
      .waitFor()
    await page.locator('.step-row', { hasText: /Compensated.*release/ }).waitFor()
  })

  test('hostile text is shown as text', async () => {
    const assertEscaped = async (text: string) => {
      await see(text)
      assert.equal(await page.locator('[data-hostile]').count(), 0)
    }
    await goTo('Audit log')
    await see('the customer called')
    await assertEscaped(HOSTILE)

    await openView(page, 'explorer?operation=receipts.addTemplate')
    await page.getByLabel('Body').fill(JSON.stringify({ sku: HOSTILE }))
    await button('Send').click()
    await page.locator('pre', { hasText: 'data-hostile' }).waitFor()
    await page.getByRole('link', { name: 'Open the trace' }).click()
    await assertEscaped(`added a template for ${HOSTILE}`)

    await openView(page, `traces?attribute=${encodeURIComponent(HOSTILE)}`)
    await assertEscaped(HOSTILE)
  })

  test('the keyboard opens pages, rows and the list of shortcuts', async () => {
    await openView(page, 'map')
    await page.keyboard.type('gt')
    await page.getByRole('table', { name: 'Traces' }).waitFor()
    await page.keyboard.type('pj')
    await page.keyboard.press('Enter')
    await page.getByRole('heading', { name: 'Waterfall' }).waitFor()
    await see('Paused')
    await page.keyboard.type('p?')
    await page.getByRole('dialog', { name: 'Keyboard shortcuts' }).waitFor()
    await page.keyboard.press('Escape')
    await page.getByRole('dialog').waitFor({ state: 'detached' })
  })

  test('every page opens, and axe-core reports no violations in either theme', async () => {
    const views = await listViews(market)
    const audited = byLevel({ push: ['map-edge'], full: Object.keys(views) })
    for (const [name, address] of Object.entries(views)) {
      await openView(page, address)
      assert.equal(await page.getByText('This page failed').count(), 0, name)
      // Pausing updates keeps the page the same while axe-core reads it.
      await page.keyboard.press('p')
      if (audited.includes(name)) await assertAccessible(name)
    }
  })

  test("a handler's error and its line are in the banner and the log row", async () => {
    await openView(page, 'explorer?operation=receipts.addTemplate')
    await page.getByLabel('Body').fill(JSON.stringify({ sku: 'bug' }))
    await button('Send').click()
    await page.getByRole('link', { name: 'Open the trace' }).click()

    const hasText = /TypeError: the template has no title \(system\/system\.ts:\d+\)/
    await page.locator('.cause', { hasText }).waitFor()
    await page.locator('.log-table .root-cause', { hasText }).waitFor()
    await page.keyboard.press('p')
    await assertAccessible('a root cause')
  })

  test('a dead letter is skipped after a confirmation with a reason', async () => {
    await openView(page, 'dead-letters')
    await button('Skip this event…').click()
    await button('Skip the event permanently').click()
    await page.locator('dialog input:invalid').fill('plums are not sold')
    await button('Skip the event permanently').click()

    await see('No dead letters')
    await goTo('Audit log')
    await see(/'skip'.*plums are not sold/)
  })

  test('an empty list does not claim that there is nothing if a service is missing', async () => {
    const json = { groups: [], unavailable: [{ service: 'orders', error: 'It is down.' }] }
    await page.route(/api=dead-letters$/, (route) => route.fulfill({ json }))
    await goTo('Dead letters')

    await see('This list is incomplete')
    assert.equal(await page.getByText('No dead letters').count(), 0)
    await page.unrouteAll({ behavior: 'ignoreErrors' })
  })

  test('a filter without errors does not claim that nothing has failed', async () => {
    await openView(page, 'errors?service=orders&name=repaired')

    await see('No errors in repaired')
    await page.getByRole('link', { name: 'Show all errors' }).click()
    assert.equal(new URL(page.url()).hash, '#/errors')
  })

  test("a job's page names the tenant for which it is paused", async () => {
    const target = 'orders#export'
    const json = {
      overrides: [{ target, subject: `${target} for tenant acme`, limits: 'paused' }],
      targets: [{ name: target, kind: 'job' }],
      unavailable: [],
    }
    await page.route(/api=overrides/, (route) => route.fulfill({ json }))
    await openView(page, 'queue?service=orders&name=export')

    await see('for tenant acme: paused')
    await page.unrouteAll({ behavior: 'ignoreErrors' })
  })

  test('a projection that has stopped shows its event', async () => {
    await post('/templates', { sku: 'quince' })
    await goTo('Streams')

    await see(/catalog@2 could not apply the event/)
    await page.getByRole('table', { name: 'Streams' }).getByText('template').waitFor()
    await assertAccessible('a failing projection')
  })

  test('a stream shows its events and its state as of a version', async () => {
    const id = `${HOSTILE}&#?`
    await post('/templates', { sku: id })
    await goTo('Streams')
    await page.getByRole('link', { name: 'template', exact: true }).click()
    await page.getByRole('link', { name: id }).waitFor()
    await assertAccessible('the IDs of a stream')
    await page.getByRole('link', { name: id }).click()

    await page.getByRole('table', { name: 'Events' }).getByText(id.slice(1)).waitFor()
    await see('As of version 1')
    await assertAccessible('a stream')
    await page.getByRole('spinbutton', { name: 'Version' }).fill('0')
    await button('Go').click()
    await see('As of version 0')
    assert.equal(await page.locator('pre.code').textContent(), '0')
    await page.getByRole('link', { name: 'State as of version 1' }).click()
    await see('As of version 1')
    assert.equal(await page.locator('pre.code').textContent(), '1')

    await page.getByRole('link', { name: 'template', exact: true }).click()
    await page.getByRole('textbox', { name: 'Stream ID' }).fill('unknown')
    await button('Open').click()
    await see('This stream does not exist')
  })

  test('the audit log lists a requested comparison as that of a reconciliation', async () => {
    const comparison = { service: 'ledger', name: 'settlements', reason: 'month end' }
    await market.api('POST /api/reconciliation/compare', comparison)
    await goTo('Audit log')

    await see("Requested 'compare' for the reconciliation settlements: month end")
    assert.equal(await page.getByText('month end').count(), 1)
  })

  test('burning SLOs need attention', async () => {
    const { counts } = await market.api('GET /api/status', {})
    await withStatus({ counts: { ...counts, firingAlerts: 1 } }, async () => {
      await goTo('Map')
      await page.locator('.map-overview').getByRole('link', { name: '1 burning SLO' }).waitFor()
    })
  })

  test('the map links to failed work and failing schedules', async () => {
    const overview = await market.api('GET /api/overview', {})
    const counted = { count: 2, isCapped: false, lastAtMs: null, message: null }
    const found = [
      { ...counted, kind: 'failed' },
      { ...counted, kind: 'schedules' },
    ]
    const queues = [{ ...overview.queues[0], name: 'workflow:refund', problems: found }]
    await page.route(/api=overview/, (route) => route.fulfill({ json: { ...overview, queues } }))
    await goTo('Map')
    const addressOf = (name: string) =>
      page.locator('.map-overview').getByRole('link', { name }).getAttribute('href')

    assert.match(String(await addressOf('refund: 2 runs failed')), /errors\?.*refund/)
    assert.match(String(await addressOf('refund: 2 schedules are failing')), /schedules\?/)
    await page.unrouteAll({ behavior: 'ignoreErrors' })
  })

  test('read-only mode disables changes', async () => {
    await withStatus({ isReadOnly: true }, async () => {
      await openView(page, `map?edge=${AUTHORIZE_EDGE}`)
      await see('Read-only')
      assert.ok(await button('Partition').isDisabled())
      await goTo('Schedules')
      assert.ok(await button('Run now…').isDisabled())
      await goTo('Leaders')
      await page.getByRole('table', { name: 'Leaders' }).waitFor()
    })
  })

  test('it reports an instance that is down, and recovers from a lost connection', async () => {
    const { instances } = await market.api('GET /api/status', {})
    await withStatus({ instances: instances.map((each) => ({ ...each, state: 'down' })) }, () =>
      see(/instances? cannot be reached/),
    )

    await page.route(/api=/, (route) => route.abort())
    await see('Disconnected')
    await page.getByRole('table', { name: 'Leaders' }).waitFor()
    await page.unrouteAll({ behavior: 'ignoreErrors' })

    await page.getByText('Disconnected').waitFor({ state: 'detached' })
  })

  test('no page threw an error, broke the content security policy or contacted another origin', () => {
    assert.deepEqual(problems, [])
  })
})
