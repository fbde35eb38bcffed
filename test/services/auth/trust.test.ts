/**
 * Tests who may state a principal, and the declarations that would let one cross a boundary.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, subscribe } from 'holdfast'
import {
  client,
  command,
  compensation,
  contract,
  edge,
  external,
  query,
  service,
} from 'holdfast/services'
import { z } from 'zod'
import { encodePrincipal } from '../../../src/core/runtime/principal.ts'
import { manualDatabase, noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { startHarness } from './harness.ts'

const principal = z.object({ id: z.string() })
const shape = { input: z.object({}), output: z.string() }
const admin = encodePrincipal({ id: 'admin' })

test('an external producer cannot state a principal, directly or through a broker', async (t) => {
  const world = new ManualWorld()
  const database = await manualDatabase(world, 'select 1')
  t.after(async () => database.close())
  const billing = contract('billing', { invoiced: event({ payload: z.null() }) })
  const seen: unknown[] = []
  const notes = service(contract('notes', {}, { principal }), noDatabase, {
    handlers: {},
    subscriptions: [subscribe(billing.invoiced, ({ principal: user }) => void seen.push(user))],
  })
  const options = { database, external: [external(billing)], access: 'enforce' } as const
  const { sendInternal } = await startHarness(world, [notes], options)
  const deliver = async (caller: string, extra: object): ReturnType<typeof sendInternal> => {
    const headers = { 'content-type': 'application/cloudevents+json', 'holdfast-caller': caller }
    const body = { specversion: '1.0', id: caller, type: 'billing.invoiced', ...extra }
    return sendInternal('POST /holdfast/events', headers, {
      body: { ...body, holdfastedge: 'billing>notes' },
    })
  }

  assert.match((await deliver('billing', { holdfastprincipal: admin })).text, /HF_EVENT_INVALID/)
  // A service delivers the messages of a broker, and its parked ones, to itself.
  assert.match((await deliver('notes', { holdfastprincipal: admin })).text, /HF_EVENT_INVALID/)
  assert.equal((await deliver('billing', {})).status, 204)
  assert.deepEqual(seen, [undefined])
})

test('stating-principals-needs-permission: a client states a principal only with assertsPrincipal', async () => {
  const notes = contract('notes', { who: query(shape) }, { principal })
  const own = service(notes, noDatabase, {
    handlers: { who: ({ principal: user }) => user?.id ?? '' },
  })
  const uses = [edge(notes, { deadline: '1s' })]
  const clients = [client('tool', { uses }), client('web', { uses, assertsPrincipal: true })]
  const running = await startHarness(new ManualWorld(), [own], { clients, access: 'enforce' })
  const send = async (caller: string, headers = {}): ReturnType<typeof running.send> =>
    running.sendInternal('POST /notes/who', { 'holdfast-caller': caller, ...headers })

  assert.equal((await send('tool')).status, 200)
  assert.equal((await send('tool', { 'holdfast-principal': admin })).status, 403)
  assert.match(running.transcript(), /assertsPrincipal: true/)
  assert.equal((await send('web', { 'holdfast-principal': admin })).text, '"admin"')
})

function declareWithTenancy(idempotencyScope: 'tenant' | 'service'): unknown {
  const pay = command({ ...shape, idempotencyKey: () => 'k', idempotencyScope })
  const options = { tenancy: { role: 'tenant' }, handlers: { pay: () => '' } }
  return service(contract('a', { pay }, { principal }), noDatabase, options)
}

test('tenants-never-share-keys: a service with tenancy cannot share a key between tenants', () => {
  assert.throws(() => declareWithTenancy('service'), /another's stored response of 'pay'/)
  assert.doesNotThrow(() => declareWithTenancy('tenant'))
})

test('a compensated command with a derived key states its scope if there is a principal', () => {
  const release = compensation('reserve')
  const reserve = command({ ...shape, idempotencyKey: () => 'k' })
  const chosen = command({ ...shape, idempotencyKey: 'from-caller' })

  assert.throws(() => contract('a', { reserve, release }, { principal }), /its idempotencyScope/)
  assert.doesNotThrow(() => contract('a', { reserve, release }))
  assert.doesNotThrow(() => contract('a', { reserve: chosen, release }, { principal }))
})
