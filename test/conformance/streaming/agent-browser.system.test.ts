/** Runs the generated client of the agent recipe in Chromium. */
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import { replace } from 'holdfast'
import { serve } from 'holdfast/services'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { agent } from '../../../examples/recipes/agent/contract.ts'
import { model, type Model } from '../../../examples/recipes/agent/dependencies.ts'
import { recipe } from '../../../examples/recipes/agent/system.ts'
import { generateClient } from '../../../packages/dev/src/codegen/index.ts'
import { launchBrowser } from '../../support/browser.ts'
import { freshPostgresUrl } from '../../support/databases.ts'

const PAGE = `<p></p><script type="module">
${stripTypeScriptTypes(generateClient(agent, recipe))}
const client = agentClient({ origin: location.origin, token: location.hash.slice(1), deadlineMs: 60000 })
const answer = document.querySelector('p')
for await (const message of client.start({ id: 't1', prompt: 'Count.' })) {
  if (message.kind === 'event') answer.textContent += message.value.token
  if (message.kind === 'reload') answer.textContent = ''
  if (message.kind === 'end') answer.textContent += message.status
}
</script>`

test('a reload in the middle of an answer shows all of its tokens', async () => {
  await using stack = new AsyncDisposableStack()
  const tokens = Array.from({ length: 100 }, (_, index) => `${index},`)
  const gate = Promise.withResolvers<void>()
  let calls = 0
  const reply: Model['reply'] = async (_history, onToken) => {
    calls += 1
    for (const [index, token] of tokens.entries()) {
      if (index === 50) await gate.promise
      onToken(token)
    }
    return { text: tokens.join('') }
  }
  const issuer = createTestIssuer({ system: recipe })
  const running = await serve(recipe, {
    replacements: [replace(model, () => ({ reply }))],
    environment: {
      ...issuer.environment,
      PORT: '0',
      DATABASE_URL: await freshPostgresUrl(),
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
    },
  })
  stack.defer(() => running.drain())
  stack.defer(gate.resolve)
  const page = await stack.use(await launchBrowser()).newPage()
  await page.route('**/page', (route) => route.fulfill({ contentType: 'text/html', body: PAGE }))
  const see = (text: string) => page.getByText(text, { exact: true }).waitFor()

  await page.goto(`${running.origin}/page#${issuer.token({ sub: 'ada' })}`)
  await see(tokens.slice(0, 50).join(''))
  await page.reload()
  await see(tokens.slice(0, 50).join(''))
  gate.resolve()
  await see(`${tokens.join('')}completed`)
  assert.equal(calls, 1)
})
