import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract } from 'holdfast/services'
import { z } from 'zod'
import { createStubMemory, serveStub } from './stub-server.ts'
import { stub, type StubOptions } from './stub.ts'

const input = z.object({ cents: z.number().transform((dollars) => dollars * 100) })
const shared = { input, output: z.int(), refuses: { declined: z.object({ code: z.string() }) } }
const bank = contract('bank', {
  charge: command({
    ...shared,
    idempotencyKey: 'from-caller',
    http: { route: 'POST /charges', errorStatus: { declined: 402 } },
  }),
  tip: command({ ...shared, http: { route: 'POST /tips' } }),
})

/** Returns a function that sends a request, and describes the response as `<status> <body>`. */
function start(options: Omit<StubOptions<typeof bank, number[]>, 'state'>) {
  const declared = stub(bank, { ...options, state: (): number[] => [] })
  const errors: unknown[] = []
  const handle = serveStub(declared, {
    memory: createStubMemory(declared),
    isExternal: true,
    onError: (error) => errors.push(error),
    onHandled: () => {},
  })
  const send = async (path: string, cents: unknown, headers = {}): Promise<string> => {
    const { status, body } = await handle({
      method: 'POST',
      path,
      headers: { 'content-type': 'application/json', 'idempotency-key': 'k1', ...headers },
      readBody: () => Buffer.from(JSON.stringify({ cents })),
      signal: new AbortController().signal,
    })
    return `${status} ${Buffer.from(body).toString()}`
  }
  return { send, errors }
}

test('stub-runs-once-per-key, stub-rejects-reused-keys: concurrent requests with one key run once, and another input is rejected', async () => {
  const { send } = start({
    handlers: { charge: async ({ state }) => state.push(await Promise.resolve(1)) },
  })

  assert.deepEqual(await Promise.all([send('/charges', 1), send('/charges', 1)]), [
    '200 1',
    '200 1',
  ])
  assert.match(await send('/charges', 2), /^422 /)
  assert.equal(await send('/charges', 1, { 'idempotency-key': 'k2' }), '200 2')
})

test('an operation that declares no key ignores the header, as its provider would', async () => {
  const { send } = start({ handlers: { tip: ({ state }) => state.push(1) } })

  assert.deepEqual([await send('/tips', 1), await send('/tips', 1)], ['200 1', '200 2'])
})

test('a business error is stored under the key, and a Response is not', async () => {
  const { send } = start({
    handlers: {
      charge: ({ state, refuse }) =>
        state.push(1) === 1
          ? new Response('', { status: 503 })
          : refuse.declined({ code: `c${state.length}` }),
    },
  })

  assert.deepEqual(
    [await send('/charges', 1), await send('/charges', 1), await send('/charges', 1)],
    ['503 ', '402 {"code":"c2"}', '402 {"code":"c2"}'],
  )
})

test("an input is parsed once: by Holdfast's client, or else by the stub", async () => {
  const { send } = start({ handlers: { tip: ({ input: { cents } }) => cents } })

  assert.equal(await send('/tips', 500, { 'user-agent': 'holdfast' }), '200 500')
  assert.equal(await send('/tips', 5), '200 500')
  assert.match(await send('/tips', 'five'), /^400 .*cents/)
  assert.match(await send('/refunds', 5), /^404 /)
})

test('stub-responses-match-the-contract: an invalid output and a missing handler are reported as bugs in the stub', async () => {
  const { send, errors } = start({ handlers: { tip: () => 0.5 } })

  assert.match(await send('/tips', 1), /^500 .*violates the contract/)
  assert.match(await send('/charges', 1), /^500 .*has no handler/)
  assert.equal(errors.length, 2)
})

test('intercept can read the body and still pass the request on', async () => {
  const { send } = start({
    handlers: { tip: () => 1 },
    intercept: async ({ request, next }) =>
      (await request.text()).includes('13') ? new Response('', { status: 504 }) : next(),
  })

  assert.deepEqual([await send('/tips', 13), await send('/tips', 1)], ['504 ', '200 1'])
})

test('handlers are checked against the contract', () => {
  // @ts-expect-error -- The contract has no such operation.
  assert.throws(() => stub(bank, { handlers: { refund: () => 1 } }), /no command or query 'refund'/)
  // @ts-expect-error -- The output is a number.
  stub(bank, { handlers: { tip: () => 'one' } })
})
