/**
 * Runs the generated client in Chromium, on another origin than the API.
 */
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { after, before, describe, test } from 'node:test'
import { serve } from 'holdfast/services'
import type { Page } from 'playwright-core'
import { generateClient } from '../../../packages/dev/src/codegen/index.ts'
import { launchBrowser, serveFiles } from '../../support/browser.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { notes, notesSystem, secretVariables } from './notes.ts'

describe('the generated client in Chromium', () => {
  const stack = new AsyncDisposableStack()
  const files = {
    '/': '<!doctype html><body>',
    '/client.js': stripTypeScriptTypes(generateClient(notes, notesSystem('http://localhost'))),
  }
  let [api, app, otherOrigin] = ['', '', '']
  let page: Page
  before(async () => {
    app = stack.use(await serveFiles(files)).origin
    otherOrigin = stack.use(await serveFiles(files)).origin
    const environment = {
      PORT: '0',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      DATABASE_URL: await freshPostgresUrl(),
      ...secretVariables,
    }
    const running = await serve(notesSystem(app), { environment })
    stack.defer(() => running.drain())
    api = running.origin
    page = await stack.use(await launchBrowser()).newPage()
  })
  after(() => stack.disposeAsync())

  /** Runs statements that use `client` on a page of `origin`. */
  async function run(origin: string, statements: string): Promise<unknown> {
    await page.goto(origin)
    const options = { origin: api, token: 'token', credentials: 'include', deadlineMs: 60_000 }
    return page.evaluate(`import('/client.js').then(async ({ notesClient }) => {
      const client = notesClient(${JSON.stringify(options)})
      ${statements}
    })`)
  }

  test('it sends headers and cookies, and reads response headers', async () => {
    const result = await run(
      app,
      `
      const seen = []
      const onResponse = ({ headers }) => seen.push(headers.get('location'))
      await client.create({ id: 'a', text: 'hi' }, { onResponse })
      const withCookie = await client.create({ id: 'b', text: 'hi', locale: 'de' })
      await client.signOut({})
      return [seen, withCookie.value, (await client.create({ id: 'c', text: 'hi' })).value]`,
    )

    assert.deepEqual(result, [['/api/notes/a'], { locale: 'de', theme: 'dark' }, { locale: 'en' }])
  })

  test('it reports queries, PATCH, redirects, business errors and failures', async () => {
    const result = await run(
      app,
      `return [
      (await client.list({ tags: ['a'], limit: 2, parent: null })).value,
      (await client.edit({ id: 'a/b', text: 'x' })).value,
      (await client.submit({ id: 'f' })).kind,
      (await client.count({ id: 'none' })).refusal.code,
      (await client.list({ limit: 'x' })).failure.code,
    ]`,
    )

    assert.deepEqual(result, [
      { tags: ['a'], limit: 2, parent: null },
      { id: 'a/b', text: 'x', dryRun: false },
      'ok',
      'notFound',
      'HF_INPUT_INVALID',
    ])
  })

  test('a page on another origin can neither call the API nor post a form to it', async () => {
    const kind = await run(
      otherOrigin,
      `return (await client.create({ id: 'evil', text: '' })).kind`,
    )
    await page.setContent(
      `<form method="post" action="${api}/api/forms"><input name="id" value="evil"><button>Send`,
    )
    const [response] = await Promise.all([
      page.waitForResponse(`${api}/api/forms`),
      page.click('button'),
    ])

    assert.deepEqual([kind, response.status()], ['unknown', 403])
    assert.equal((await fetch(`${api}/api/notes/evil`)).status, 404)
  })
})
