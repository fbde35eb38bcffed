/**
 * `npm run docs -- check`: tests the site that `npm run docs -- build` has built. The file's name keeps
 * it out of the test suites, which do not build the site.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import express from 'express'
import { entryFiles } from '../../../tools/compiler.ts'
import { launchBrowser } from '../../support/browser.ts'

const SITE = 'dist/site'
assert.ok(existsSync(SITE), 'Run `npm run docs -- build` first.')

const pages = new Map(
  globSync('**/*.html', { cwd: SITE }).map((path) => [
    `/${path}`,
    readFileSync(join(SITE, path), 'utf8'),
  ]),
)
const server = express().use(express.static(SITE)).listen(0, '127.0.0.1')
await once(server, 'listening')
const origin = `http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}`
const browser = await launchBrowser()
after(async () => {
  await browser.close()
  server.close()
})

test('every link, anchor and image resolves, and only links lead to other hosts', () => {
  const references = [...pages].flatMap(([path, html]) =>
    Array.from(html.matchAll(/<(\w+) [^>]*?\b(?:href|src)="([^"]*)"/g), ([, tag, to = '']) => ({
      path,
      tag,
      url: new URL(to, origin + path),
    })),
  )
  const broken = references.filter(({ tag, url }) => {
    // The build embeds small images in their pages.
    if (tag === 'img' && url.protocol === 'data:') return false
    if (url.origin !== origin) return tag !== 'a'
    const target = decodeURIComponent(url.pathname).replace(/\/$/, '/index.html')
    const html = pages.get(target)
    if (html === undefined) return !existsSync(join(SITE, target))
    return url.hash !== '' && !html.includes(` id="${decodeURIComponent(url.hash.slice(1))}"`)
  })

  assert.ok(references.length > pages.size)
  assert.deepEqual([...new Set(broken.map(({ path, url }) => `${path}: ${url.href}`))], [])
})

test('the API reference lists every exported value', async () => {
  const index = pages.get('/reference/api.html') ?? ''
  for (const [entryPoint] of entryFiles()) {
    const section = index
      .split('<h2')
      .find((each) => each.includes(`<code>${entryPoint}</code> <a`))
    const names = Object.keys(await import(entryPoint))

    assert.deepEqual(
      names.filter((name) => section?.includes(`>${name}</a>`) !== true),
      [],
      entryPoint,
    )
  }
})

test("the API reference shows a handler context's inherited members", () => {
  const sections = (pages.get('/reference/api/handlers.html') ?? '').split('<h3')
  const context = sections.find((each) => each.startsWith(' id="CommandContext"')) ?? ''

  for (const member of ['tx', 'input', 'emit', 'refuse', 'log', 'principal'])
    assert.ok(context.includes(`<b>${member}</b>`), member)
})

test("the API reference shows a function's options with their defaults", () => {
  const sections = (pages.get('/reference/api/contracts.html') ?? '').split('<h3')
  const command = sections.find((each) => each.startsWith(' id="command"')) ?? ''

  assert.match(command, /<b>retention<\/b>.*Default:<\/strong> 366 days/s)
})

const FIRST_RESULTS = {
  auth: '/services/authentication.html',
  log: '/library/observability.html',
  timeout: '/services/calls.html',
  retry: '/services/calls.html',
  cron: '/library/schedules.html',
  PgBouncer: '/library/deploy.html',
  HF_OUTBOX_FULL: '/reference/errors.html',
  CommandContext: '/reference/api/handlers.html',
}

test('search shows the right page first, without errors or requests to other hosts', async () => {
  const page = await browser.newPage()
  const problems: string[] = []
  page.on('pageerror', (error) => problems.push(error.message))
  page.on('console', (message) => message.type() === 'error' && problems.push(message.text()))
  page.on('request', (request) => request.url().startsWith(origin) || problems.push(request.url()))
  await page.goto(origin, { waitUntil: 'networkidle' })
  await page.getByRole('button', { name: 'Search' }).click()

  const found: Record<string, string> = {}
  for (const query of Object.keys(FIRST_RESULTS)) {
    const results = page.locator('.VPLocalSearchBox a.result')
    await page.getByRole('searchbox').fill('')
    await results.first().waitFor({ state: 'detached' })
    await page.getByRole('searchbox').fill(query)
    found[query] = new URL((await results.first().getAttribute('href')) ?? '', origin).pathname
  }

  assert.deepEqual(found, FIRST_RESULTS)
  assert.deepEqual(problems, [])
})
