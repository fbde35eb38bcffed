/**
 * Fuzzes the public port of a process with a small heap, with bodies that multiply the issues of each
 * schema library. Without the limits, the first request exhausts the heap. `validation-cost.slow.test.ts`
 * checks the bound on the work of a validation.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../../support/node-options.ts'

const LIBRARIES = ['zod', 'zod3', 'valibot', 'arktype', 'other']
const FIELDS = ['rows', 'record', 'strict', 'union', 'tree']
const ITEMS = ['{}', '[]', '0', '""', 'null', '{"f0":0}', '[{},{}]', '{"rows":[{}]}']
const BODY_BYTES = 1_000_000
const REQUESTS_PER_LIBRARY = FIELDS.length * byLevel({ push: 1, full: 2 })

/** Returns a generator of integers below a bound, which always gives the same sequence. */
function createRandom(): (bound: number) => number {
  let state = 1
  return (bound) => (state = (state * 48_271) % 2_147_483_647) % bound
}

function createValue(field: string, random: (bound: number) => number): string {
  const item = ITEMS[random(ITEMS.length)] ?? ''
  const hasKeys = field === 'record' || field === 'strict'
  // Smaller bodies matter too, because they stay below the limits.
  const count = Math.floor(BODY_BYTES / (item.length + (hasKeys ? 8 : 1))) >> random(7)
  const items = Array.from({ length: count }, (_, index) =>
    hasKeys ? `"${index.toString(36)}":${item}` : item,
  )
  if (hasKeys) return `{${items.join()}}`
  const depth = field === 'tree' ? 1 + random(28) : 0
  return `${'[{"rows":'.repeat(depth)}[${items.join()}]${'}]'.repeat(depth)}`
}

test('no body exhausts the heap, and a large valid one is accepted', async (t) => {
  const server = fork(new URL('./validating-server.ts', import.meta.url), {
    execArgv: [...NODE_FLAGS, '--max-old-space-size=192'],
    env: {
      ...COMPILE_CACHE,
      PORT: '0',
      DATABASE_URL_ORDERS: await freshPostgresUrl(),
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_LOG_OUTPUT: 'none',
    },
  })
  t.after(() => server.kill('SIGKILL'))
  const died = once(server, 'exit').then(() => assert.fail('the server died'))
  const [origin] = await Promise.race([once(server, 'message'), died])
  const post = async (library: string, body: string, type = 'json') => {
    const headers = { 'content-type': `application/${type}` }
    const response = await fetch(`${origin}/${library}`, { method: 'POST', headers, body })
    const text = await response.text()
    const request = `${library} ${body.slice(0, 60)}`
    assert.ok(response.status < 500 && text.length < 20_000, `${request}: ${text.slice(0, 300)}`)
    return `${response.status} ${text}`
  }
  const random = createRandom()
  const empties = `[${Array(349_000).fill('{}').join()}]`
  const rows = Array.from({ length: 5_000 }, () => ({ f0: '', f1: '', f2: '', f3: '', f4: '' }))

  for (const library of LIBRARIES) {
    assert.match(await post(library, `{"rows":${empties}}`), /^400 .*which is the limit/)
    const form = await post(library, `rows[json]=${empties}`, 'x-www-form-urlencoded')
    assert.match(form, /^400 .*which is the limit/)
    for (let index = 0; index < REQUESTS_PER_LIBRARY; index += 1) {
      const field = FIELDS[index % FIELDS.length] ?? ''
      await post(library, `{"${field}":${createValue(field, random)}}`)
    }
    assert.match(await post(library, JSON.stringify({ rows })), /^200/)
  }
})
