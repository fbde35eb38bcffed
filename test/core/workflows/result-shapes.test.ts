/**
 * Tests which releases may receive a saved result that has no schema, and the results that operators give.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileFunction } from 'node:vm'
import { z } from 'zod'
import { command, contract } from '../../../src/calls/model/contract.ts'
import { edge } from '../../../src/calls/model/edge.ts'
import { job } from '../../../src/core/model/jobs/job.ts'
import { unchecked } from '../../../src/core/model/unchecked.ts'
import { correctResult } from '../../../src/core/operate/repairs/assumptions.ts'
import { checkShape } from '../../../src/core/workflows/result-shapes.ts'
import { begin, declare, PlannedRun, type Run } from './planner-rig.ts'
import { database, rooms, type Steps, trips } from './rig.ts'

/** The code is text, so that no tool reformats it. */
function compile(source: string): never {
  return compileFunction(`return ${source}`)() as never
}

/** The function of the step, and the statements that use its result `q`, or its `STEP` or `PROMISE`. */
type Release = readonly [step: string, use: string]

/** Returns the problem that the second release has with a result of the first. */
function findProblem(value: unknown, ...releases: readonly [Release, Release]): string {
  let record
  try {
    for (const [step, use] of releases) {
      const statements = /STEP|PROMISE/.test(use) ? use : `const q = STEP\n${use}`
      const body = statements
        .replace('STEP', 'await PROMISE')
        .replace('PROMISE', `w.step('quote', ${step})`)
      const workflow = declare(compile(`async (w) => { ${body} }`))
      const request = { kind: 'step', name: 'quote', work: compile(step) } as never
      record = checkShape({ workflow, request, text: JSON.stringify(value) ?? '', value }, record)
    }
    return ''
  } catch (error) {
    return String(error)
  }
}

const QUOTE = { cents: 1, rebate: 2 }
const LITERAL: Release = ['() => ({ cents: 1, rebate: 2 })', 'pay(q)']
const HELPER: Release = ['() => getQuote(id)', 'pay(q.cents - q.rebate)']
const query = (columns: string): string => `({ tx }) => one(tx, 'select ${columns} from quote')`

const REFUSED: Record<string, readonly [unknown, Release, Release, RegExp]> = {
  'renames a field': [QUOTE, LITERAL, ['() => ({ cents: 1, off: 2 })', 'pay(q)'], /lacks `off`/],
  'removes a field': [QUOTE, LITERAL, ['() => ({ cents: 1 })', 'pay(q)'], /no longer returns/],
  'changes the type of a field': [
    QUOTE,
    LITERAL,
    ['() => ({ cents: n.toFixed(2), rebate })', 'pay(q)'],
    /type number in `cents`/,
  ],
  'wraps a number, in a step that can fail': [
    1,
    ['() => 1', 'pay(q)'],
    ['({ fail }) => { if (no) return fail("no"); const r = { cents }; return r }', 'pay(q)'],
    /returns the type object/,
  ],
  'renames a field of an item': [
    { lines: [{ n: 1 }] },
    ['() => ({ lines: all.map((n) => ({ n })) })', 'pay(q)'],
    ['() => ({ lines: all.map((count) => ({ count })) })', 'pay(q)'],
    /lacks `lines.count`/,
  ],
  'renames a field in a helper': [
    QUOTE,
    HELPER,
    [HELPER[0], 'w.step("pay", () => pay(q.cents - (q.off ?? 0)))'],
    /lacks `off`, which the function now reads/,
  ],
  'renames a destructured field in a helper': [
    QUOTE,
    HELPER,
    [HELPER[0], 'const { cents, off = 0 } = STEP'],
    /lacks `off`/,
  ],
  'renames a field of an item in a helper': [
    [{ n: 1 }],
    [HELPER[0], 'for (const each of q) pay(each.n)'],
    [HELPER[0], 'pay(q.reduce((sum, each) => sum + each.count, 0))'],
    /lacks `count`/,
  ],
  'renames a field in a helper, and reads it after a block': [
    QUOTE,
    HELPER,
    [HELPER[0], 'let q; try { q = STEP } catch {} pay(q.off)'],
    /lacks `off`/,
  ],
  'starts to return an object': [undefined, ['() => {}', 'STEP'], LITERAL, /is undefined/],
  'wraps a number in a helper': [
    1,
    [HELPER[0], 'pay(q)'],
    [HELPER[0], 'pay(q.cents)'],
    /lacks `cents`/,
  ],
  'renames a column': [
    QUOTE,
    [query('cents, rebate'), 'pay(q)'],
    [query('cents, off'), 'pay(q)'],
    /no longer selects/,
  ],
  'reads a new column': [
    QUOTE,
    [query('cents, rebate'), ''],
    [query('cents, rebate, tax'), 'pay(q.tax)'],
    /lacks `tax`/,
  ],
}

for (const [change, [value, before, after, problem]] of Object.entries(REFUSED))
  test(`a release does not fit a saved result if it ${change}`, () => {
    assert.match(findProblem(value, before, after), problem)
  })

test('the reads of parallel steps count too', () => {
  const both = 'const [a, b] = await Promise.all([other(), PROMISE])'
  const before: Release = [HELPER[0], `${both}; pay(b.rebate)`]
  const after: Release = [HELPER[0], `${both}; pay(b.off)`]
  assert.match(findProblem(QUOTE, before, after), /lacks `off`/)
})

const OPTIONAL: Release = [
  'async () => {\n  // A } or a `\n  const note = /[}`]/.exec(`${a}`)?.[0]\n  return { cents: 1, note }\n}',
  'pay(q.cents, q.note)',
]

const ACCEPTED: Record<string, readonly [unknown, Release, Release]> = {
  'is minified': [
    { cents: 1 },
    OPTIONAL,
    [
      'async()=>{let e=/[}`]/.exec(`${t}`)?.[0];return{cents:1,note:e}}',
      'let e=STEP;n(e.cents,e.note),r.map(e=>e.id)',
    ],
  ],
  'is instrumented for coverage': [
    { cents: 1 },
    OPTIONAL,
    [
      'async()=>{c().f[0]++;const note=(c().s[1]++,x);return c().s[2]++,{cents:1,note}}',
      'const q=(c().s[3]++,STEP);pay(q.cents,q.note)',
    ],
  ],
  'starts to read an optional field': [QUOTE, HELPER, [HELPER[0], `${HELPER[1]}; log(q.note)`]],
  'reuses the name of a variable': [
    1,
    [HELPER[0], 'pay(q)'],
    [HELPER[0], 'if(t){let e=STEP;try{n(e)}catch(e){n(e.code)}}n(e.id)'],
  ],
  'starts to read a field in a tuple': [
    [1, { id: 1 }],
    [HELPER[0], 'pay(q)'],
    [HELPER[0], 'pay(q[1].note)'],
  ],
  'returns an object only sometimes': [
    undefined,
    ['() => {}', 'STEP'],
    ['() => { if (a) return { a } }', 'pay(q)'],
  ],
  'moves its reads to a helper': [QUOTE, HELPER, [HELPER[0], 'pay(total(q))']],
  'computes the same shape in another way': [
    QUOTE,
    LITERAL,
    ['async () => { log({ id }); return { rebate: await f(), cents: 9 } }', 'pay(q)'],
  ],
  'moves a body to a helper': [QUOTE, LITERAL, HELPER],
  'adds a branch beside a helper': [
    QUOTE,
    HELPER,
    ['() => (isFree ? { free: true } : getQuote(id))', HELPER[1]],
  ],
  'changes the condition of a query': [
    QUOTE,
    [query('cents, rebate'), 'pay(q)'],
    [query('cents, rebate').replace('quote', 'quote where ok'), 'pay(q)'],
  ],
  'changes a result that nothing uses': [
    QUOTE,
    [LITERAL[0], 'STEP'],
    ['() => "done"', 'log()\nSTEP'],
  ],
}

for (const [change, [value, before, after]] of Object.entries(ACCEPTED))
  test(`a release fits a saved result if it ${change}`, () => {
    assert.equal(findProblem(value, before, after), '')
  })

/** The rig saves `{ room, receipt }` for every step. */
async function openWaiting(run: Run, parts?: object): Promise<PlannedRun> {
  const planned = new PlannedRun(declare(run))
  await planned.deploy(run, {}, parts)
  await planned.succeed()
  return planned
}

const input = z.object({})
const bankWith = (output: z.ZodType | ReturnType<typeof unchecked>) =>
  edge(contract('bank', { pay: command({ input, output, idempotencyKey: 'from-caller' }) }), {
    only: 'all',
    deadline: '1s',
  })
const bank = bankWith(unchecked())
const leg = declare(async () => Object(), { name: 'leg' })

for (const [kind, start] of Object.entries({
  step: `w.step('get', () => get(), { compensate() {}, ...options })`,
  transaction: `w.transaction('get', () => get(), options)`,
  call: `w.call('get', bank.pay, {}, { compensate: false, ...options })`,
  'child workflow': `w.child('get', leg, { id: 'l' }, { compensate: false, ...options })`,
}))
  test(`a release that expects another shape from a ${kind} cancels the run only with a schema`, async () => {
    const parts = { uses: [bank], workflows: [leg] }
    const reading = (field: string, options = {}): Run =>
      compileFunction(
        `return async (w) => { const got = await ${start}; await w.sleep('due', '1h'); return got.${field} }`,
        ['bank', 'leg', 'options'],
      )(bank, leg, options)
    const run = await openWaiting(reading('room'), parts)
    run.cancelReason = 'Canceled'

    await run.deploy(reading('suite'), {}, parts)
    assert.match(run.parkedReason, /cannot continue.*Step 'get': its saved result lacks `suite`/)
    await run.deploy(reading('suite', { result: unchecked() }), {}, parts)
    assert.equal(run.failure?.reason, 'canceled')
  })

test('unrecorded-results-fit: a result that version 0.4 has saved fits any release', async () => {
  const run = await openWaiting(async (w) => [
    await w.step('get', () => 1),
    await w.sleep('due', '1h'),
  ])
  for (const entry of run.journal.entries) run.journal.set(entry, { received: undefined })
  await run.deploy(async (w) => [
    await w.step('get', () => ({ suite: 1 })),
    await w.sleep('due', '1h'),
  ])
  assert.equal(run.next.kind, 'suspend')
})

const room = z.object({ room: z.string().min(2) })
const checkedBank = bankWith(room)
const child = job(trips, database, {
  name: 'child',
  input,
  result: room,
  run: () => ({ room: 'r1' }),
})

for (const [kind, start] of Object.entries<(w: Steps) => Promise<unknown>>({
  step: (w) => w.step('get', () => ({ room: 'r1' }), { result: room }),
  call: (w) => w.call('get', checkedBank.pay, {}, { compensate: false }),
  'child job': (w) => w.child('get', child, {}),
  'fan-out': (w) => w.fanOut('get', child, { items: [{}] }),
}))
  test(`the function never receives an operator's result that does not fit a ${kind}`, async () => {
    let seen: unknown
    const run = await openWaiting(
      async (w) => {
        seen = await start(w)
        await w.sleep('due', '1h')
      },
      { uses: [checkedBank], jobs: [child] },
    )
    const correct = async (value: unknown): Promise<unknown> => {
      seen = undefined
      correctResult(run.journal, [], {
        outcome: 'corrected',
        step: 'get',
        result: JSON.stringify(value),
      })
      await run.claim()
      return seen
    }

    assert.equal(await correct({ room: '' }), undefined)
    assert.match(run.parkedReason, /the operator's result does not match.*`--correct get /)
    const right = kind === 'fan-out' ? { completed: 1, failed: 0 } : { room: 'r2' }
    assert.deepEqual(await correct(right), right)
  })

test('`unchecked` states that a release handles a saved result as it is', async () => {
  const run = await openWaiting(async (w) => [
    await w.step('get', () => 1),
    await w.sleep('due', '1h'),
  ])
  await run.deploy(async (w) => {
    const { suite } = await w.step('get', () => ({ suite: 1 }), { result: unchecked() })
    await w.sleep('due', '1h')
    return suite
  })
  assert.equal(run.next.kind, 'suspend')
})

test('a compensation that lacks the result of its call parks the run', async () => {
  const run = await begin((w) =>
    w.call(
      'c',
      rooms.charge,
      { item: 'a' },
      {
        compensate: { call: rooms.refund, input: ({ output }) => ({ item: output.receipt }) },
      },
    ),
  )
  for (const entry of run.journal.entries)
    run.journal.move(entry, {
      state: 'succeeded',
      output: '',
      endedAtMs: 0,
      effect: 'possible',
      isAssumed: true,
    })
  run.cancelReason = 'canceled'

  assert.deepEqual(await run.claim(), [])
  assert.match(run.parkedReason, /Step 'c': .*receipt/)
})
