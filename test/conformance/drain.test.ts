/**
 * A service that stops: what was accepted is answered, and whoever comes finds nobody and asks another instance.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import {
  withPrepare,
  command,
  contract,
  service,
  sql,
  system,
} from '../../packages/holdfast/src/model/index.ts'
import { serve } from '../../packages/holdfast/src/adapters/serve.ts'
import { waitUntil } from '../support/broker-rig.ts'

const till = contract('till', { sell: command({ input: z.object({}), idempotencyKey: 'from-caller' }) })

test('an instance that is alone takes no connection while it still answers what it has begun', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-drain-'))
  const begun = Promise.withResolvers<void>()
  const paid = Promise.withResolvers<void>()
  const waits = withPrepare(
    async () => {
      begun.resolve()
      await paid.promise
    },
    () => undefined,
  )
  const own = service(till, sql({ migrations: pathToFileURL(`${folder}/`) }), {
    handlers: { sell: waits },
  })
  const environment = { PORT: '0', HOLDFAST_DIR: folder }
  const running = await serve(system('till', { services: [own] }), { environment })
  const origin = running.services[0]?.origin ?? assert.fail('it runs')
  const headers = { 'content-type': 'application/json', 'idempotency-key': '"one"' }
  const sale = fetch(`${origin}/till/sell`, { method: 'POST', headers, body: '{}' })
  await begun.promise

  const stopped = running.drain()
  // SIGINT after SIGTERM: whoever asks again waits for the same.
  let isOver = false
  const again = running.drain().then(() => (isOver = true))
  const isRefused = async (): Promise<boolean> =>
    fetch(`${origin}/livez`, { headers: { connection: 'close' } }).then(
      () => false,
      () => true,
    )
  await waitUntil('nobody is let in', isRefused, 10_000)

  assert.ok(!isOver)
  paid.resolve()
  assert.equal((await sale).status, 200)
  await Promise.all([stopped, again])
  await rm(folder, { recursive: true })
})
