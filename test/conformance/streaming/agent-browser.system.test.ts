/**
 * Streams the reply of the agent recipe to Chromium, and kills its worker.
 */

import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { serve } from '@hono/node-server'
import { createRoutes } from '../../../examples/recipes/agent/routes.ts'
import { openApplication } from '../../core/client/rig.ts'
import { launchBrowser } from '../../support/browser.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'
import { recipe } from '../../support/recipes.ts'

const PAGE = `${recipe('library/watch.md', 'new EventSource')}
<script>events.addEventListener('end', () => document.title = 'ended')</script>`

test('after a killed worker and a reload, the page shows one complete reply', async () => {
  await using app = await openApplication()
  await using stack = new AsyncDisposableStack()
  const startWorker = (reply: string) => {
    const options = { execArgv: [...NODE_FLAGS], env: { ...process.env, DATABASE_URL: app.url } }
    const child = fork(new URL('./agent-worker.ts', import.meta.url), [reply], options)
    stack.defer(() => void child.kill('SIGKILL'))
    return child
  }
  const routes = createRoutes(app.connect(), () => 'acme').get('/', (c) => c.html(PAGE))
  const server = serve({ fetch: routes.fetch, port: 0, hostname: '127.0.0.1' })
  stack.defer(() => void server.close())
  await once(server, 'listening')
  const browser = stack.use(await launchBrowser())
  const [reloaded, kept] = [await browser.newPage(), await browser.newPage()]
  const see = (text: string, pages = [reloaded, kept]) =>
    Promise.all(pages.map((page) => page.getByText(text, { exact: true }).waitFor()))

  await routes.request('/chats/c1', { method: 'PUT', body: 'Hello?' })
  const first = startWorker('The first reply | never arrives.')
  for (const page of [reloaded, kept])
    await page.goto(`http://127.0.0.1:${Reflect.get(Object(server.address()), 'port')}/`)
  await see('The first reply')
  first.kill('SIGKILL')
  await once(first, 'exit')
  await reloaded.reload()
  await see('The first reply')

  await app.rows(`update hf.job set wake_at = now() where status = 'running'`)
  const second = startWorker('A second reply | is complete.')
  await see('A second reply')
  await reloaded.reload()
  second.send('continue')
  for (const page of [reloaded, kept]) {
    await page.waitForFunction(`document.title === 'ended'`)
    assert.equal(await page.textContent('p'), 'A second reply is complete. ')
  }
})
