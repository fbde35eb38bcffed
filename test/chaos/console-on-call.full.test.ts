/**
 * Someone on call diagnoses and repairs an incident in `examples/payouts`, using only its mounted console in Chromium.
 *
 * The vendor has an outage, and then the release `v2` has two bugs. An operator has 14 ordinary questions. Twelve
 * are answered here, from the first page, within three clicks or one search. Those on Sentry and on a collector are in
 * `error-hook.pg.test.ts` and `traces.pg.test.ts` in `test/core/telemetry`.
 *
 * The tests run in order. They use SQL only to wait for the incident, and to check the outcome.
 * On a push, `console-pages.system.test.ts` opens every page, and `test/console` tests its data and repairs.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import axe from 'axe-core'
import type { Browser, Locator, Page } from 'playwright-core'
import { buildConsole } from '../../packages/console/build.ts'
import { launchBrowser } from '../support/browser.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { startPayouts } from './payouts-fleet.ts'

/** The cents of Ada's payouts in each phase. Grace lacks the funds for hers, which is no failure. */
const ADA = { before: [100], outage: [201, 202, 203, 204, 205], bug: [301, 302, 303] }
const GRACE = [2_000_001, 2_000_002, 2_000_003, 2_000_004]

const MAIL_OUTAGE = 'The vendor responded to /mails with'
const PAY_OUTAGE = 'The vendor responded to /transfers with'
const MAIL_BUG = "reading 'trim'"
const RUN_BUG = "reading 'code'"

suite('an incident in the payouts example', () => {
  const resources = new AsyncDisposableStack()
  const ids = new Map<number, string>()
  const problems: string[] = []
  const effort = { clicks: 0, searches: 0 }
  let payouts: Awaited<ReturnType<typeof startPayouts>>
  let browser: Browser
  let page: Page

  const idOf = (cents: number) => ids.get(cents) ?? assert.fail()
  const notices = (amounts: readonly number[], outcome: string) =>
    amounts.map((cents) => `Payout ${idOf(cents)}: ${outcome}`)
  const link = (name: string | RegExp, within: Page | Locator = page) =>
    within.getByRole('link', { name })
  const button = (name: string, within: Page | Locator = page) =>
    within.getByRole('button', { name, exact: true })
  const rows = (name: string) => page.getByRole('list', { name, exact: true }).locator('> li')
  const group = (hasText: string) => rows('Error groups').filter({ hasText })
  const goTo = (name: string) => link(name, page.getByRole('navigation')).click()
  const see = (selector: string, hasText: string | RegExp) =>
    page
      .locator(selector, { hasText })
      .filter({ visible: true })
      .first()
      .waitFor()
      .catch(async (cause: unknown) => {
        throw new Error(await page.locator('body').innerText(), { cause })
      })

  async function signIn(username: string): Promise<void> {
    page = await browser.newPage({
      httpCredentials: { username, password: '' },
      reducedMotion: 'reduce',
    })
    page.setDefaultTimeout(60_000)
    page.on('pageerror', (error) => problems.push(String(error)))
    // The browser counts, so that no helper can hide a click.
    await page.exposeFunction('countClick', () => (effort.clicks += 1))
    await page.addInitScript(`addEventListener('pointerdown', () => countClick(), true)`)
  }

  async function search(
    text: string,
    scope = 'All retained jobs and runs were searched',
  ): Promise<void> {
    effort.searches += 1
    await page.getByRole('search').getByRole('searchbox').fill(text)
    await page.keyboard.press('Enter')
    await see('.page-description', text)
    await see('[role=status]', scope)
  }

  async function openRun(cents: number, scope?: string): Promise<void> {
    await search(idOf(cents), scope)
    await link(idOf(cents), rows('Runs')).click()
  }

  async function openLatestMail(error: string): Promise<void> {
    await link(/sendMail: \d+ jobs failed/).click()
    await link('Latest job', group(error)).click()
  }

  /** Answers a question from the first page, with exactly this effort. */
  function ask(
    question: string,
    expected: { clicks: 0 | 1 | 2 | 3; searches?: 1 },
    answer: () => Promise<void>,
  ): void {
    test(question, async () => {
      await page.goto(`${payouts.origin}/console#`)
      await see('h1', 'Overview')
      Object.assign(effort, { clicks: 0, searches: 0 })
      await answer()
      assert.deepEqual(effort, { searches: 0, ...expected })
      await page.evaluate(axe.source)
      const { violations } = await page.evaluate<axe.AxeResults>(`axe.run({ preload: false })`)
      assert.deepEqual(
        violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`)),
        [],
      )
    })
  }

  async function pay(user: string, amounts: readonly number[]): Promise<void> {
    for (const cents of amounts) ids.set(cents, await payouts.pay(user, cents))
  }

  /** Waits for these numbers of mails and runs by their stored status. */
  const settle = (expected: Record<string, number>) =>
    eventually(async () => {
      const counts = await queryOnce<{ status: string; count: number }>(
        payouts.databaseUrl,
        `select status, count(*)::int from hf.job where name in ('sendMail', 'workflow:payout') group by 1`,
      )
      assert.deepEqual(
        Object.fromEntries(counts.map(({ status, count }) => [status, count])),
        expected,
      )
    })

  before(async () => {
    buildConsole()
    payouts = await startPayouts(resources, await freshPostgresUrl())
    await payouts.deploy('v1')
    await pay('ada', ADA.before)
    await settle({ completed: 2 })

    payouts.vendor.isDown = true
    await pay('ada', ADA.outage)
    await pay('grace', GRACE)
    await settle({ completed: 6, parked: 5, failed: 4 })
    payouts.vendor.isDown = false

    await payouts.deploy('v2')
    await pay('ada', ADA.bug)
    await settle({ completed: 9, parked: 5, failed: 7 })

    browser = resources.use(await launchBrowser())
    await signIn('grace')
    await page.goto(`${payouts.origin}/console`)
    await see('h1', 'Overview')
  })
  after(() => resources.disposeAsync())

  test("Is it behind the application's login?", async () => {
    for (const path of ['/console', '/console?api=jobs'])
      assert.equal((await fetch(payouts.origin + path)).status, 401)

    // Grace may only view.
    const scope = 'Only IDs and tenants were searched.'
    await search('DE301', scope)
    await see('.empty', 'Nothing matches')
    await openRun(301, scope)
    await see('.step-row', /Failed.*close-approval/)
    assert.ok(await button('Retry…').isDisabled())
    assert.doesNotMatch(await page.content(), /DE301|reading '|jobs\.ts/)
    await page.close()
    await signIn('ada')
  })

  ask('Does the first page show failures?', { clicks: 0 }, async () => {
    for (const text of ['sendMail: 7 jobs failed', /payout: 3 runs .* · 5 runs are parked/])
      await link(text).waitFor()
    await see('.card', /2 live workers.*v2.*v2/)
  })

  ask('What happened to this payout?', { searches: 1, clicks: 1 }, async () => {
    await openRun(201)
    await see('.step-row', /Done.*close-approval.*Result.*"iban":"DE201"/)
    await see('.step-row', /Parked.*pay.*3 failed attempts.*transfers with 503/)
    await see('.wait-reasons', 'Parked')
  })

  ask('Which jobs belong to this customer?', { searches: 1, clicks: 0 }, async () => {
    await search('grace')
    for (const list of ['Jobs', 'Runs']) {
      assert.equal(await rows(list).count(), GRACE.length)
      for (const cents of GRACE)
        await rows(list)
          .filter({ hasText: idOf(cents) })
          .waitFor()
    }
  })

  ask('Why did this job fail?', { clicks: 2 }, async () => {
    await openLatestMail(MAIL_OUTAGE)
    await see('.work-summary', /Failed.*3 failed attempts.*mails with 503/)
  })

  ask('What was its input?', { clicks: 2 }, async () => {
    await openLatestMail(MAIL_OUTAGE)
    await see('.payloads', /"to": "grace",\s+"text": "Payout .*: insufficient_funds"/)
  })

  ask('Where is the stack?', { clicks: 2 }, async () => {
    await openLatestMail(MAIL_BUG)
    // A colleague who gets the address sees the same.
    await page.reload()
    await see('.attempts pre', /payouts\/jobs\.ts:\d+/)
  })

  ask('What did earlier attempts say?', { clicks: 2 }, async () => {
    await openLatestMail(MAIL_OUTAGE)
    for (const attempt of [1, 2, 3])
      await see('.attempts > li', new RegExp(`Attempt ${attempt}.*release v1.*${MAIL_OUTAGE}`))
  })

  ask('Which errors are most common?', { clicks: 1 }, async () => {
    await goTo('Errors')
    for (const error of [MAIL_BUG, RUN_BUG])
      await see('.error-group', new RegExp(`${error}.*release v2`))
    for (const error of [MAIL_OUTAGE, PAY_OUTAGE])
      await see('.error-group', new RegExp(`${error}.*release v1`))
    assert.deepEqual(await page.locator('.error-count').allTextContents(), ['5', '4', '3', '3'])
  })

  ask('Is the queue keeping up?', { clicks: 1 }, async () => {
    await link('sendMail', page.getByRole('table')).click()
    await see('.facts-inline', /Backlog\s*0/)
    await see('.card', /Arrivals and completions.*Arrived\s*8/)
  })

  test('the bad release is rolled back, which repairs nothing by itself', async () => {
    await payouts.deploy('v1')
    await settle({ completed: 9, parked: 5, failed: 7 })
    const { transfers } = await payouts.readLedger()
    assert.deepEqual(new Set(transfers.map(({ cents }) => cents)), new Set([100, 201, 203, 205]))
  })

  ask('Can all jobs with this error be retried?', { clicks: 3 }, async () => {
    await link('sendMail: 7 jobs failed').click()
    await button('Retry all…', group(MAIL_OUTAGE)).click()
    await button('Retry 4 jobs').click()
    await settle({ completed: 13, parked: 5, failed: 3 })
  })

  // This payout has told its owner of the failure, so the retry needs a confirmation beyond these clicks.
  ask('Can a failed workflow run again?', { clicks: 3 }, async () => {
    await link(/payout: 3 runs/).click()
    await link('Latest run', group(RUN_BUG)).click()
    await see('.step-row', /Compensated.*reserve/)
    await button('Retry…').click()
    await see('.plan', /reserve runs again/)
  })

  test('the retry happens only once its risks are confirmed', async () => {
    await button('Retry the run').click()
    for (const hasText of ['onCompensated', 'has undone'])
      await page.locator('dialog label', { hasText }).locator('input:invalid').check()
    await button('Retry the run').click()
    await see('.work-summary', 'It has completed.')
    await see('.card', /Operator actions.*retry, allowing handled, allowing compensated by ada/)
  })

  test('a transfer that the vendor has confirmed is recorded, and one job is retried by itself', async () => {
    await openRun(201)
    await button('Record an outcome…').click()
    await page.getByRole('combobox').selectOption('pay succeeded')
    await page.getByLabel('Its result').fill('null')
    await see('.plan', 'pay is recorded as succeeded')
    await page.getByLabel('Reason').fill('The vendor has confirmed it')
    await button('Record the outcome').click()
    await see('.work-summary', 'It has completed.')

    await goTo('Jobs')
    await link('Failed', page.locator('.segments')).click()
    await link('sendMail', rows('Jobs').filter({ hasText: MAIL_BUG }))
      .first()
      .click()
    await button('Retry…').click()
    await button('Retry the job').click()
    await see('.work-summary', 'It has completed')
  })

  test('the rest is repaired by its errors, and each payout is paid exactly once', async () => {
    await goTo('Errors')
    for (const [error, count, risks] of [
      [MAIL_BUG, '2 jobs', []],
      [PAY_OUTAGE, '4 runs', []],
      [RUN_BUG, '2 runs', ['compensated', 'handled']],
    ] as const) {
      await button('Retry all…', group(error)).click()
      for (const risk of risks) await page.getByRole('dialog').getByLabel(`(${risk})`).check()
      await button(`Retry ${count}`).click()
      await button('Done').click()
    }
    await settle({ completed: 29 })
    await goTo('Overview')
    await see('h2', 'Nothing is wrong')
    await goTo('Audit log')
    await see('main', 'The vendor has confirmed it')

    const paid = Object.values(ADA).flat()
    const { transfers, mails } = await payouts.readLedger()
    assert.deepEqual(
      transfers.toSorted((one, other) => one.cents - other.cents),
      paid.map((cents) => ({ iban: `DE${cents}`, cents })),
    )
    assert.deepEqual(
      mails.map(({ text }) => text).toSorted(),
      [
        ...notices(paid, 'paid'),
        ...notices(GRACE, 'insufficient_funds'),
        ...notices(ADA.bug, 'failed'),
      ].toSorted(),
    )
    assert.deepEqual(
      await queryOnce(payouts.databaseUrl, 'select balance from accounts order by id'),
      [
        { balance: paid.reduce((balance, cents) => balance - cents, 1_000_000) },
        { balance: 1_000_000 },
      ],
    )
    assert.deepEqual(problems, [])
  })
})
