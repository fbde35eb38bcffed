/** A sweep never reports more than it has checked. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Flow, sweep } from 'holdfast-dev/sim'
import {
  formatProgress,
  runSweep,
  type SweepProgress,
  type Sweeper,
} from '../../../../packages/dev/src/sim/index.ts'
import { createShop, FLOWS } from './shop.ts'
import { sweepSome } from './sweep-some.ts'

const shop = { ...createShop({}), database: 'pglite' } as const

const missEverything: Flow = async (app) => {
  await app.fetch('/orders', { method: 'POST' })
  // Inside a flow, this is the simulator's `fetch`.
  await globalThis.fetch('http://shop/sign-in', { method: 'POST' })
}

test('the last line names what has never succeeded or was never called, and `strict` fails on it', async () => {
  await assert.rejects(
    sweep({ ...shop, flows: { missEverything } }, { strict: true }),
    ({ message }: Error) => {
      const last = message.split('\n').at(-1) ?? ''
      assert.match(last, /^No finding in \d+ of \d+ disturbances of 1 flow\. NOT CHECKED: /)
      assert.match(last, /POST \/orders has never succeeded \(401\)/)
      assert.match(last, /job reward has never succeeded; workflow checkout has never succeeded/)
      assert.match(last, /no call to bank.example was observed/)
      assert.match(last, /POST \/sign-in was not sent with the flow's own fetch/)
      return true
    },
  )
})

test('a sweep that is stopped starts no further run, and does not pass', async () => {
  const stop = new AbortController()
  let runs = 0
  const flow: Flow = async (app) => {
    if ((runs += 1) === 2) stop.abort()
    await FLOWS.review(app)
  }
  await assert.rejects(
    sweep({ ...shop, flows: { flow } }, { signal: stop.signal }),
    /stopped before its end/,
  )
  assert.equal(runs, 2)
})

const signIn: Flow = (app) => app.fetch('/sign-in', { method: 'POST' })

test('a request without a key may take effect twice, and is counted as not judged', async () => {
  const { findings, unjudged } = await sweepSome(
    { scenario: { ...shop, flows: { signIn } } },
    /twice/,
  )

  assert.deepEqual(findings, [])
  assert.match(Object.keys(unjudged).join(), /POST \/sign-in has no idempotency key/)
})

const review: Flow = (app) => app.fetch('/reviews/r1', { method: 'PUT', json: { sku: 'tea' } })

const sweepAllowing = (calls: string[]) =>
  sweepSome({ scenario: { ...shop, flows: { review }, allow: { calls } } }, /stats.* 503/)

test('a lost call is reported with the line that allows it', async () => {
  const [strict, lenient] = [
    await sweepAllowing([]),
    await sweepAllowing(['stats.example POST /events']),
  ]

  assert.match(
    strict.findings[0]?.evidence.at(-1) ?? '',
    /allow: \{ calls: \['stats.example POST \/events'\] \}/,
  )
  assert.deepEqual([lenient.findings, lenient.disturbances.fault], [[], { possible: 1, run: 1 }])
})

test('a scenario without a flow, and a token of another flow, are refused', async () => {
  await assert.rejects(sweep(shop), /has no flow to sweep/)
  await assert.rejects(
    sweep({ ...shop, flows: FLOWS }, { replay: 'sweep.1' }),
    /does not name a run/,
  )
})

test('a flow that waits forever fails', async () => {
  await assert.rejects(
    sweep({ ...shop, flows: { stuck: () => new Promise(() => {}) } }),
    /waited for two minutes/,
  )
})

test('a finding is kept if the time runs out while PostgreSQL confirms it', async () => {
  const stop = new AbortController()
  const sweeper: Sweeper = {
    describe: async () => ({ flows: ['pay'] }),
    survey: async () => ({
      verdict: { status: 'passed' },
      disturbances: [{ id: 'a', kind: 'fault', description: '' }],
    }),
    async run({ engine }) {
      if (engine === 'postgres') stop.abort()
      stop.signal.throwIfAborted()
      return {
        status: 'failed',
        disturbance: 'A crash',
        detail: 'it pays twice',
        symptoms: [],
        evidence: [],
      }
    },
  }

  assert.equal((await runSweep([sweeper], stop)).findings[0]?.detail, 'it pays twice')
})

/** Each of its disturbances fails, with the tables in its ID as the symptoms. */
function createFailingSweeper(ids: readonly string[]): Sweeper {
  return {
    describe: async () => ({ flows: ['pay'], database: 'pglite' }),
    survey: async ({ group }) => ({
      verdict: { status: 'passed' },
      reach: { expected: {}, reached: [], notes: [] },
      disturbances:
        group === 'races' ? [] : ids.map((id) => ({ id, kind: 'fault', description: id })),
    }),
    run: async (_, id) => ({
      status: 'failed',
      disturbance: id,
      detail: id,
      symptoms: id.split(' '),
      evidence: [],
    }),
  }
}

test('the sweep goes on after a finding, and lists under it only what has no other symptom', async () => {
  const sweeper = createFailingSweeper(['orders stock', 'stock', 'stock ledger'])

  const all = await runSweep([sweeper, sweeper], {})
  const first = await runSweep([sweeper, sweeper], { keepGoing: false })

  assert.deepEqual(
    all.findings.map(({ detail, others }) => [detail, others]),
    [
      ['orders stock', ['stock']],
      ['stock ledger', []],
    ],
  )
  assert.equal(first.findings.length, 1)
})

test('the progress bar estimates the disturbances that are not listed yet, and the time', async () => {
  const lines: string[] = []
  const onProgress = (progress: SweepProgress): void =>
    void lines.push(formatProgress(progress, 10_000))

  await runSweep([createFailingSweeper(['a', 'b'])], { onProgress })

  assert.deepEqual([...new Set(lines)].slice(0, 2), [
    'flow 1 of 1, playing it undisturbed',
    '[##########----------] 2 of about 4, flow 1 of 1, 2 findings, 20 s left',
  ])
})
