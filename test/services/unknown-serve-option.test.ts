import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mount, serve, system } from 'holdfast/services'

for (const start of [serve, mount])
  test(`\`${start.name}\` rejects an unknown option`, async () => {
    const options = { environment: {}, port: 3_000 }

    await assert.rejects(start(system('shop', { services: [] }), options), {
      code: 'HF_DECLARATION_INVALID',
      message: /'port'/,
    })
  })
