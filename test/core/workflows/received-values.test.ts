/**
 * Tests that a replay sees the values of the first execution, for each kind of value and each change of its schema.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { z } from 'zod'
import { receive, type StoredValue } from '../../../src/core/workflows/received-values.ts'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { job } from '../../../src/core/model/jobs/job.ts'
import { unchecked } from '../../../src/core/model/unchecked.ts'
import { decodeResult, encodeResult, formatResult } from '../../../src/core/workflows/values.ts'
import { showTemporal, TEMPORAL_VALUES } from '../../support/temporal.ts'
import { declare, HOUR_MS, PlannedRun } from './planner-rig.ts'
import { database, type Steps, trips } from './rig.ts'

/** The field of the value that the rig stores for each kind. */
const FIELDS = { input: 'id', event: 'by', step: 'room', call: 'room', job: 'room' } as const

type Kind = keyof typeof FIELDS

/** A run that receives one value, and then sleeps. */
class Receiver {
  /** What the latest execution has received. */
  seen: unknown
  readonly run = new PlannedRun(declare(async () => {}))
  readonly #kind: Kind

  constructor(kind: Kind) {
    this.#kind = kind
    if (kind === 'event') this.run.receive('approved', 'ann')
  }

  async deploy(schema: z.ZodType, options: object = {}): Promise<unknown> {
    const input = z.object({})
    const pay = command({ input, output: schema, idempotencyKey: 'from-caller' })
    const bank = edge(contract('bank', { pay }), { only: 'all', deadline: '1s' })
    const child = job(trips, database, { name: 'child', input, result: schema, run: () => ({}) })
    const run = async (w: Steps, given?: unknown): Promise<void> => {
      this.seen = await {
        input: () => given,
        event: async () => (await w.wait('get', 'approved', { timeout: '1h' }))?.payload,
        step: () => w.step('get', (): unknown => ({}), { result: schema }),
        call: () => w.call('get', bank.pay, {}, { compensate: false }),
        job: () => w.child('get', child, {}),
      }[this.#kind]()
      await w.step('debit', () => {}, { compensate: () => {} })
      await w.sleep('due', '1h')
    }
    const own = this.#kind === 'input' ? { input: schema } : { events: { approved: schema } }
    this.seen = undefined
    await this.run.deploy(run, { ...own, ...options }, { uses: [bank], jobs: [child] })
    await this.run.succeed()
    return this.seen
  }
}

let counter = 0
const next = (): number => (counter += 1)
const changing = z.string().transform((text) => `${text} ${next()}`)

for (const kind of ['input', 'event', 'step', 'call', 'job'] as const) {
  const having = (field: z.ZodType) => z.object({ [FIELDS[kind]]: field })

  for (const [name, field] of Object.entries({ plain: z.string(), transformed: changing }))
    test(`a ${name} ${kind} keeps its values, gets a new default once, and must keep its shape`, async () => {
      const receiver = new Receiver(kind)
      const first = await receiver.deploy(having(field))
      const expired = having(z.string().max(0).pipe(changing))
      assert.ok(first)
      for (const schema of [having(field), having(changing), expired, expired.refine(() => false)])
        assert.deepEqual(await receiver.deploy(schema), first)

      await receiver.deploy(expired.extend({ fee: z.int() }))
      assert.match(receiver.run.parkedReason, /cannot continue the run.*fee/)

      const extended = expired.extend({ fee: z.int().default(next) })
      const { fee, ...rest } = Object(await receiver.deploy(extended))
      assert.deepEqual([typeof fee, rest], ['number', first])
      await receiver.deploy(having(field))
      assert.deepEqual(await receiver.deploy(extended), { ...rest, fee })
      await receiver.run.claim(HOUR_MS)
      assert.ok(receiver.run.isFinished)
    })
}

test('an input that has expired before its first execution is transformed, and can be compensated', async () => {
  const receiver = new Receiver('input')
  const schema = z.object({
    id: z
      .string()
      .refine(() => false)
      .transform((id) => new Set([id])),
  })
  await receiver.deploy(schema)
  receiver.run.cancelReason = 'canceled'

  assert.deepEqual(await receiver.run.claim(), ['undo debit'])
  assert.deepEqual(receiver.seen, { id: new Set(['t1']) })
})

test("a refinement of `result` keeps rejecting a step's result that it has never accepted", async () => {
  const receiver = new Receiver('step')
  for (let claims = 0; claims < 2; claims += 1) {
    await receiver.deploy(z.object({ room: z.string().max(0) }))
    assert.match(receiver.run.parkedReason, /does not match `result`/)
  }
})

test('items that a release sorts keep their own instances, and a missing one parks the run', async () => {
  const receiver = new Receiver('input')
  const deploy = (...sellers: string[]) =>
    receiver.deploy(z.object({}).transform(() => sellers.map((to) => ({ to, tags: new Set(to) }))))
  const first = await deploy('a', 'b')

  assert.deepEqual(await deploy('b', 'a'), first)
  await deploy('b')
  assert.match(receiver.run.parkedReason, /other instances of a class/)
})

test('each version of an input keeps its own values', async () => {
  const receiver = new Receiver('input')
  const deployOld = () => receiver.deploy(z.object({ id: changing }))
  const deployNew = () =>
    receiver.deploy(z.object({ n: z.int() }), { version: 2, upcast: { 1: () => ({ n: next() }) } })
  const first = [await deployOld(), await deployNew()]

  assert.deepEqual(Object.keys(Object(first[1])), ['n'])
  assert.deepEqual([await deployOld(), await deployNew()], first)
})

test('a record restores any plain value, whatever data was stored', async () => {
  const key = fc.constantFrom('a', '0', 'length', 'constructor', '~date')
  const plain = fc.anything({ key, values: [fc.constantFrom(null, 1, NaN, 'a', 2n, new Date(5))] })
  const property = fc.property(plain, plain, async (data, first) => {
    const returning = (value: unknown): StoredValue => ({
      what: 'the value',
      schema: unchecked(),
      text: '',
      version: 1,
      state: 'accepted',
      read: () => data,
      parse: async () => value,
    })
    const { record } = await receive(returning(first), undefined)
    assert.deepEqual((await receive(returning(undefined), record)).value, first)
  })
  await fc.assert(property, { numRuns: 200, seed: 1 })
})

test('a Temporal value that a transform has returned never changes in a replay', async () => {
  const receiver = new Receiver('input')
  const schema = z.object({
    id: z.string().transform(() => Temporal.Duration.from({ days: next() })),
  })
  const first = await receiver.deploy(schema)

  assert.deepEqual(showTemporal(await receiver.deploy(schema)), showTemporal(first))
})

test('a transform may return more Temporal values than a record can hold', async () => {
  const texts = Array.from({ length: 25_000 }, () => '2027-03-01T10:00:00Z')
  const instant = Temporal.Instant.from('2027-03-01T10:00:00Z')
  const stored: StoredValue = {
    what: 'the input',
    schema: unchecked(),
    text: '',
    version: 1,
    state: 'accepted',
    read: () => texts,
    parse: async () => texts.map(() => instant),
  }

  const { record } = await receive(stored, undefined)
  const again = await receive(stored, record)

  assert.equal(again.record, record)
  assert.equal(Object(again.value)[24_999], instant)
})

test('a result keeps its Temporal values and their texts, also as an operator reads and writes it', () => {
  const texts = TEMPORAL_VALUES.map(String)
  const value = [TEMPORAL_VALUES, texts, { '~PlainDate': '2027-03-01' }]
  const stored = encodeResult(value, 'it')

  assert.deepEqual(showTemporal(decodeResult(stored)), showTemporal(value))
  assert.deepEqual(showTemporal(decodeResult(formatResult(stored))), showTemporal(value))
  assert.match(formatResult(stored), /\{"~PlainDate":"2027-03-01"\}/)
  assert.throws(() => decodeResult('{"~PlainDate":"tomorrow"}'), /cannot read 'tomorrow'/)
  // This is what version 0.4 reads.
  assert.deepEqual(JSON.parse(stored)[0], texts)
})
