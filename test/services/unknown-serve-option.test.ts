import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast'
import { mount, serve } from 'holdfast/node'

for (const start of [serve, mount])
  test(`\`${start.name}\` rejects an unknown option`, async () => {
    const options = { environment: {}, port: 3_000 }

    await assert.rejects(start(system('shop', { services: [] }), options), {
      code: 'HF_DECLARATION_INVALID',
      message: /'port'/,
    })
  })
