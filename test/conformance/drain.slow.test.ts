/**
 * Tests graceful shutdown. The service completes the requests that it has accepted and refuses new
 * connections, so that clients try another instance.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import { withPrepare } from '../../src/core/model/handler.ts'
import { command, contract } from '../../src/calls/model/contract.ts'
import { edge } from '../../src/calls/model/edge.ts'
import { service } from '../../src/services/model/service.ts'
import { sql } from '../../src/core/model/executor.ts'
import { system } from '../../src/services/model/system.ts'
import { serve } from '../../src/serve/serve.ts'
import { eventually } from '../support/eventually.ts'

const till = contract('till', {
  sell: command({ input: z.object({}), idempotencyKey: 'from-caller' }),
})

test('a draining instance refuses new connections while it completes in-flight requests', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-drain-'))
  const begun = Promise.withResolvers<void>()
  const paid = Promise.withResolvers<void>()
  const blockingHandler = withPrepare(
    async () => {
      begun.resolve()
      await paid.promise
    },
    () => undefined,
  )
  const tillService = service(till, sql({ migrations: pathToFileURL(`${folder}/`) }), {
    handlers: { sell: blockingHandler },
  })
  const environment = { PORT: '0', HOLDFAST_INTERNAL_HOST: '127.0.0.1', HOLDFAST_DIR: folder }
  const running = await serve(system('till', { services: [tillService] }), {
    environment,
    access: 'audit',
  })
  const origin = running.services[0]?.origin ?? assert.fail('the service is not running')
  const headers = { 'content-type': 'application/json', 'idempotency-key': '"one"' }
  const sale = fetch(`${origin}/till/sell`, { method: 'POST', headers, body: '{}' })
  await begun.promise

  const stopped = running.drain()
  // A second call, as on SIGINT after SIGTERM, waits for the same drain.
  let isDrained = false
  const again = running.drain().then(() => (isDrained = true))
  const isRefused = async (): Promise<boolean> =>
    fetch(`${origin}/livez`, { headers: { connection: 'close' } }).then(
      () => false,
      () => true,
    )
  await eventually(isRefused, 'new connections are refused')

  assert.ok(!isDrained)
  paid.resolve()
  assert.equal((await sale).status, 200)
  await Promise.all([stopped, again])
  await rm(folder, { recursive: true })
})

test('a request in flight can still call another service of the draining process', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-drain-'))
  const database = sql({ migrations: pathToFileURL(`${folder}/`) })
  const [begun, isDraining] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const bank = contract('bank', { charge: command({ input: z.object({}) }) })
  const toBank = edge(bank, { deadline: '30s', only: ['charge'] })
  const tillService = service(till, database, {
    uses: [toBank],
    handlers: {
      sell: withPrepare(
        async ({ call }) => {
          begun.resolve()
          await isDraining.promise
          await call(toBank.charge, {})
        },
        () => undefined,
      ),
    },
  })
  const services = [service(bank, database, { handlers: { charge: () => {} } }), tillService]
  const running = await serve(system('shop', { services }), {
    environment: { PORT: '0', HOLDFAST_INTERNAL_HOST: '127.0.0.1', HOLDFAST_DIR: folder },
    access: 'audit',
    onTelemetry: (event) => {
      if (event.type === 'lifecycle' && event.phase === 'draining') isDraining.resolve()
    },
  })
  const origin = running.services.find(({ name }) => name === 'till')?.origin
  const headers = {
    'content-type': 'application/json',
    'idempotency-key': '"one"',
    'holdfast-deadline-ms': '30000',
  }
  const sale = fetch(`${origin}/till/sell`, { method: 'POST', headers, body: '{}' })
  await begun.promise

  await running.drain()

  assert.equal((await sale).status, 200)
  await rm(folder, { recursive: true })
})
