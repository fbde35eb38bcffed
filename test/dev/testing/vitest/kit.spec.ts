/**
 * Vitest runs this file, from `../vitest.slow.test.ts`.
 */
import { replace, workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { afterAll, afterEach, beforeEach, expect, test, vi } from 'vitest'
import { byId, database, shop, startShop } from '../../../core/workflows/kit.ts'
import { bankStub } from '../bank-stub.ts'
import { lodging, greeting, hotel } from '../system.ts'

const createGreeting = vi.fn<() => string>(() => 'hi')
const app = await startTestSystem(hotel, {
  only: ['lodging'],
  replacements: [replace(greeting, createGreeting)],
})
const ada = app.client(lodging, { principal: { id: 'ada', tenant: 'acme' } })
beforeEach(() => app.reset())
afterEach(() => void vi.useRealTimers())
afterAll(() => app.stop())

test.for([1, 2])('a workflow runs on a fresh system, run %i', async () => {
  await ada.book({ id: 'b1', cents: 100 })
  await app.settle()

  expect(app.state(bankStub).charged).toEqual([100])
  expect(app.events(lodging.booked)).toStrictEqual([{ id: 'b1', cents: 100, at: expect.any(Date) }])
  await app.advance('4d')
  expect(await app.sql('lodging')`select line from log`).toContainEqual({ line: 'ended b1' })
})

test('mocks and fake timers do not disturb the system', async () => {
  vi.useFakeTimers()
  const headers = { authorization: `Bearer ${app.token({ sub: 'ben', org: 'beta' })}` }

  expect(await (await app.fetch('/me', { headers })).json()).toBe('hi ben of beta')
  expect(createGreeting).toHaveBeenCalled()
})

test('a failing handler throws its own error', async () => {
  await expect(ada.fail({ how: 'throw' })).rejects.toThrow(RangeError)
})

test("a workflow's function may log, although this console reads the clock", async () => {
  const chatty = workflow(shop, database, {
    ...byId,
    name: 'chatty',
    async run(w) {
      console.log('before the step')
      return w.step('answer', () => 42)
    },
  })
  await using other = await startShop({ workflows: [chatty] })
  await other.handle((workflows) => workflows.start(chatty, { id: 'a' }))
  await other.settle()

  expect((await other.handle((workflows) => workflows.get(chatty, 'a')))?.result).toBe(42)
})
