/** On Bun and Deno, what needs the HTTP of Node.js is refused when it starts, and does not crash at the first call. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, mount, serve, service, sql, system } from 'holdfast/services'

const shop = system('shop', {
  services: [service(contract('orders', {}), sql(), { handlers: {} })],
})

for (const runtime of ['Bun', 'Deno']) {
  test(`a service names ${runtime} as the problem`, async (t) => {
    process.versions[runtime.toLowerCase()] = '1.5.0'
    t.after(() => delete process.versions[runtime.toLowerCase()])
    const message = new RegExp(`needs Node\\.js, but this is ${runtime} 1\\.5\\.0`)

    await assert.rejects(serve(shop), { code: 'HF_CONFIG_INVALID', message })
    await assert.rejects(mount(shop), { code: 'HF_CONFIG_INVALID', message })
  })
}
