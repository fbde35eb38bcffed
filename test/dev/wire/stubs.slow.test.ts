/**
 * Runs the stub of a foreign service by itself and in the simulator.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { edge } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { stub } from 'holdfast-dev/testing'
import { createStubMemory, serveStub } from '../../../packages/dev/src/stubs/index.ts'
import { startScripted } from '../../support/scripted-server.ts'
import { ledger, legacy, mixed } from './system.ts'
import { type EdgeOperation } from 'holdfast/internal'

const legacyStub = stub(legacy, {
  state: () => ({ cents: 0, requests: new Array<string>() }),
  handlers: {
    add: ({ input, state, refuse }) => {
      if (input.cents > 100) return refuse.tooLarge({})
      state.cents += input.cents
      return undefined
    },
    remove: ({ input, state }) => {
      state.cents -= input.cents
    },
  },
  intercept: async ({ request, state, next }) => {
    const hasUser =
      request.headers.has('holdfast-principal') ||
      (await request.text()).includes('holdfastprincipal')
    state.requests.push(
      `${request.headers.get('holdfast-caller')} ${new URL(request.url).pathname} ${hasUser}`,
    )
    return next()
  },
})
const stubs = { legacy: legacyStub }
const entry = { account: 'a', cents: 5 }
const principal = { id: 'ada', tenant: 'acme' }

test('the stub undoes only a successful call of the same user, once, and cancels its key', async () => {
  const memory = createStubMemory(legacyStub)
  const { world, call } = await startScripted(
    serveStub(legacyStub, {
      memory,
      isExternal: false,
      onError: assert.ifError,
      onHandled: () => {},
    }),
  )
  const operations: Record<'add' | 'remove', EdgeOperation> = edge(legacy, {
    only: 'all',
    deadline: '1s',
  })
  const send = async (
    name: 'add' | 'remove',
    idempotencyKey: string,
    { cents = 5, tenant = 'acme' } = {},
  ) =>
    world.run(
      call(
        operations[name],
        { ...entry, cents },
        { idempotencyKey, principal: { id: 'ada', tenant } },
      ),
    )

  await send('add', 'done')
  await send('remove', 'done', { tenant: 'other' })
  await assert.rejects(send('remove', 'done', { cents: 6 }), {
    code: 'HF_IDEMPOTENCY_KEY_MISMATCH',
  })
  await assert.rejects(send('add', 'refused', { cents: 101 }), /tooLarge/)
  await send('remove', 'refused', { cents: 101 })
  assert.partialDeepStrictEqual(memory.state, { cents: 5 })

  for (const key of ['done', 'done', 'late']) {
    await send('remove', key)
    await assert.rejects(send('add', key), { code: 'HF_IDEMPOTENCY_KEY_CANCELLED' })
  }
  assert.partialDeepStrictEqual(memory.state, { cents: 0 })
})

test('calls and events reach it over HTTP with their user, although the system has a broker', async () => {
  const { violations } = await simulate(mixed, {
    seeds: 1,
    faults: [],
    broker: 'reliable',
    stubs,
    workload: async (w) => w.client(ledger, { principal }).forward(entry),
    finally: {
      'both arrived': ({ state }) =>
        assert.deepEqual(state(legacyStub).requests, [
          'ledger /legacy/add true',
          'ledger /holdfast/events true',
        ]),
    },
  })

  assert.deepEqual(violations, [])
})
