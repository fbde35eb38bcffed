/**
 * Goal: circuits and endpoints are judged by what the callee did, and by nothing else. Method: providers that
 * answer by a script, at one origin or several, and a clock that the test moves.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Deadline } from '../../time/index.ts'
import type { HoldfastError } from '../../errors/index.ts'
import { edge } from '../../model/index.ts'
import { inContext, newTrace } from '../../telemetry/index.ts'
import type { WireHandler } from '../../world/index.ts'
import { ManualWorld } from '../../../../../test/support/manual-world.ts'
import { pay, payments } from '../../../../../test/support/payments.ts'
import {
  after,
  charge,
  instances,
  instancesIn,
  json,
  notSent,
  problem,
  silence,
} from '../../../../../test/support/scripted.ts'

const balanced = json(200, { cents: 5 })
const declined = problem(422, { refusal: 'declined', data: { reason: 'no money' } })
const broken = problem(500, { code: 'HF_HANDLER_FAILED', effect: 'none' })
const account = { account: 'a' }

const codeOf = ({ kind, error }: { readonly kind: string; readonly error?: HoldfastError }) =>
  error?.code ?? kind

test('a circuit over an operation that takes 15 s closes again after an outage', async () => {
  const world = new ManualWorld()
  const slowly = after(() => world, 15_000, balanced)
  let isDown = true
  const { call } = await instancesIn(world, [
    (request) => (isDown ? notSent(request) : slowly(request)),
  ])
  const llm = edge(payments, { deadline: '60s', ops: { balance: { retry: 1 } } })
  const codes: string[] = []
  const ask = async (): Promise<void> => {
    codes.push(codeOf(await call.outcome(llm.balance, account)))
  }
  for (let index = 0; index < 20; index += 1) void ask()
  await world.advance(1_000)
  isDown = false

  for (let index = 0; index < 40; index += 1) {
    void ask()
    // oxlint-disable-next-line no-await-in-loop -- one every three seconds is the load
    await world.advance(3_000)
  }

  assert.deepEqual(new Set(codes.slice(-5)), new Set(['done']))
})

/** Payments, which answers after 70 ms, and callers of which some have hardly any time. */
async function hurried() {
  const world = new ManualWorld()
  const well = after(() => world, 70, balanced)
  let handler: WireHandler = well
  const { call } = await instancesIn(world, [(request) => handler(request)])
  const ask = async (): Promise<string> => codeOf(await call.outcome(pay.balance, account))
  const within = async (ms: number): Promise<string> => {
    const deadline = Deadline.in(world.clock, ms)
    return world.run(inContext({ trace: newTrace(world.random), deadline, work: 'test' }, ask))
  }
  const hang = (): void => {
    handler = silence
  }
  /** From now on it keeps the deadlines that it is told. */
  const expire = (): void => {
    const late = problem(504, { code: 'HF_DEADLINE_EXHAUSTED', effect: 'unknown' })
    handler = (request) => {
      const leftMs = Number(request.headers['holdfast-deadline-ms'])
      return leftMs > 70 ? well(request) : after(() => world, leftMs - 1, late)(request)
    }
  }
  return { world, within, hang, expire }
}

test('callers with less time than the callee takes open no circuit for the others', async () => {
  const { within } = await hurried()
  await within(900)

  // oxlint-disable-next-line no-await-in-loop -- one after the other is the load
  for (let index = 0; index < 30; index += 1) assert.equal(await within(60), 'HF_CALL_TIMEOUT')

  assert.equal(await within(900), 'done')
})

test('nor do they where the callee is first to say that the time is over', async () => {
  const { within, expire } = await hurried()
  await within(900)
  expire()

  for (let index = 0; index < 30; index += 1)
    // oxlint-disable-next-line no-await-in-loop -- one after the other is the load
    assert.equal(await within(60), 'HF_DEADLINE_EXHAUSTED')

  assert.equal(await within(900), 'done')
})

test('a callee that hangs is found out, though all its callers have little time', async () => {
  const { world, within, hang } = await hurried()
  await within(900)
  hang()

  const codes = new Set<string>()
  for (let index = 0; index < 500; index += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one after the other is the load
    codes.add(await within(60))
    // oxlint-disable-next-line no-await-in-loop -- what a circuit refuses takes no time
    await world.advance(1)
  }

  assert.ok(codes.has('HF_CIRCUIT_OPEN'), [...codes].join(' '))
})

test('an instance that sheds one request is asked for others at once', async () => {
  const shed = problem(
    503,
    { code: 'HF_OVERLOADED', effect: 'none' },
    { 'holdfast-retry': 'elsewhere', 'retry-after': '1' },
  )
  let requests = 0
  const { world, call, sentTo } = await instances((request) => {
    requests += 1
    return requests === 1 ? shed(request) : balanced(request)
  }, balanced)

  for (let index = 0; index < 60; index += 1)
    // oxlint-disable-next-line no-await-in-loop -- one after the other is the load
    assert.deepEqual(await world.run(call(pay.balance, account)), { cents: 5 })

  const toOne = sentTo().split('1').length - 1
  assert.ok(toOne > 15, sentTo())
})

test('an endpoint is known by how long it takes to refuse, too', async () => {
  const world = new ManualWorld()
  const refusing = [300, 10].map((ms) => after(() => world, ms, declined))
  const { call, sentTo } = await instancesIn(world, refusing)

  for (let index = 0; index < 30; index += 1)
    // oxlint-disable-next-line no-await-in-loop -- one after the other is the load
    assert.equal(codeOf(await world.run(call.outcome(pay.authorize, charge))), 'refused')

  assert.ok(sentTo().split('1').length - 1 <= 2, sentTo())
})

test('what a circuit refused at once does not make a hedge impatient', async () => {
  const world = new ManualWorld()
  const well = after(() => world, 50, balanced)
  let handler: WireHandler = broken
  const either: WireHandler = (request) => handler(request)
  const { call, sentTo } = await instancesIn(world, [either, either])
  const hedged = edge(payments, { deadline: '1s', ops: { balance: { hedge: true } } })
  const ask = async (): Promise<string> =>
    codeOf(await world.run(call.outcome(hedged.balance, account)))
  // oxlint-disable-next-line no-await-in-loop -- one after the other is the load
  for (let index = 0; index < 200; index += 1) await ask()
  handler = well
  await world.advance(1_100)
  const sentBefore = sentTo().length

  // oxlint-disable-next-line no-await-in-loop -- as above
  for (let index = 0; index < 20; index += 1) assert.equal(await ask(), 'done')

  assert.equal(sentTo().length - sentBefore, 20)
})

test('a hedged call whose caller has left before is not made', async () => {
  const { world, call } = await instances(balanced, balanced)
  const hedged = edge(payments, { deadline: '1s', ops: { balance: { hedge: '80ms' } } })
  // The first call learns the endpoints: a hedge needs two of them.
  await world.run(call(hedged.balance, account))
  const signal = AbortSignal.abort()

  const codes = [hedged, pay].map(async ({ balance }) =>
    codeOf(await call.outcome(balance, account, { signal })),
  )

  assert.deepEqual(await world.run(Promise.all(codes)), ['HF_CALL_NOT_SENT', 'HF_CALL_NOT_SENT'])
})
