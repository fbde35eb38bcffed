/**
 * Tests what a workflow does next, for outcomes and times that the test chooses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from '../../../packages/holdfast/src/model/index.ts'
import { HOUR_MS, type Outcome, PlannedWorkflow } from './planner-rig.ts'
import { database, defaults, hotel, rooms, trips } from './rig.ts'

const input = () => ({ item: 'a' })
const reserve = { input, compensate: rooms.release }
const charge = { input, compensate: { call: rooms.refund, input } }
const nothing = (): void => {}
const forTrip = ({ tripId }: { readonly tripId: string }): string => tripId

type Options = Parameters<typeof workflow<typeof trips, unknown, typeof defaults.state>>[2]

function declare(steps: Options['steps'], options: Partial<Options> = {}) {
  return workflow(trips, database, { ...defaults, steps, ...options })
}

async function begin(
  steps: Options['steps'],
  options?: Partial<Options>,
): Promise<PlannedWorkflow> {
  const run = new PlannedWorkflow(declare(steps, options))
  await run.claim()
  return run
}

const twoAndPivot: Options['steps'] = (steps) =>
  steps
    .call('a', rooms.reserve, reserve)
    .call('b', rooms.reserve, reserve)
    .pivot('pivot', rooms.charge, { input })
    .call('after', rooms.confirm, { input })

async function beginAtPivot(options?: Partial<Options>): Promise<PlannedWorkflow> {
  const run = await begin(twoAndPivot, options)
  await run.completeWith('ok')
  assert.deepEqual(await run.completeWith('ok'), ['pivot'])
  return run
}

test('P3: steps are compensated in reverse order', async () => {
  const run = await beginAtPivot()
  await run.completeWith('refused')

  assert.deepEqual(await run.succeed(), ['undo b', 'undo a'])
  assert.ok(run.plan.isFinished)
})

test('P3: the order of compensation follows the effects, not when each step was reached', async () => {
  const run = await begin((steps) =>
    steps.parallel('both', [
      (branch) => branch.call('late', rooms.reserve, reserve),
      (branch) => branch.call('early', rooms.reserve, reserve),
    ]),
  )
  await run.completeWith('failed', 'ok')
  run.cancelReason = 'canceled'
  await run.completeWith('ok')

  assert.deepEqual(await run.succeed(), ['undo late', 'undo early'])
})

test('P3: a crash during compensation repeats only the interrupted compensation', async () => {
  const run = await beginAtPivot()
  await run.completeWith('refused')

  assert.deepEqual(await run.claim(), ['undo b'])
  assert.deepEqual(await run.completeWith('ok'), ['undo a'])
  assert.deepEqual(await run.claim(), ['undo a'])
})

test('P3: a call with an unknown outcome is compensated', async () => {
  const run = await begin(twoAndPivot, { retry: { maxAttempts: 2 } })
  await run.completeWith('ok')
  await run.completeWith('unknown')
  await run.completeWith('failed')

  assert.deepEqual(await run.succeed(), ['undo b', 'undo a'])
  assert.deepEqual([run.progress.failure?.reason, run.progress.failure?.step], ['failed', 'b'])
})

test('P6: a refused call is compensated, but not one that had no effect', async () => {
  for (const [outcomes, expected] of [
    [
      ['failed', 'refused'],
      ['undo b', 'undo a'],
    ],
    [
      ['unknown', 'refused'],
      ['undo b', 'undo a'],
    ],
    [['failed', 'failed'], ['undo a']],
  ] as const) {
    const run = await begin(twoAndPivot, { retry: { maxAttempts: 2 } })
    for (const outcome of ['ok', ...outcomes] as const) await run.completeWith(outcome)

    assert.deepEqual(await run.succeed(), expected)
  }
})

test('P6: after onRefused, the compensation is retried before the next step', async () => {
  let refusals = 0
  const run = await begin((steps) =>
    steps
      .call('a', rooms.reserve, { ...reserve, onRefused: () => ({ n: (refusals += 1) }) })
      .pivot('pivot', rooms.charge, { input }),
  )

  assert.deepEqual(await run.completeWith('refused'), ['undo a'])
  assert.deepEqual(await run.claim(), ['undo a'])
  assert.deepEqual(await run.completeWith('unknown'), ['undo a'])
  assert.deepEqual(await run.completeWith('ok'), ['pivot'])
  assert.deepEqual(await run.completeWith('refused'), [])
  assert.deepEqual([run.plan.isFinished, refusals], [true, 1])
})

test('P6: a workflow that is canceled after onRefused still sends the compensation', async () => {
  const run = await begin((steps) =>
    steps.call('a', rooms.reserve, { ...reserve, onRefused: () => undefined }),
  )
  run.cancelReason = 'canceled'
  await run.completeWith('refused')

  assert.deepEqual(await run.succeed(), ['undo a'])
})

test('a separate compensation waits until the outcome of its call is known', async () => {
  for (const [outcome, expected] of [
    ['ok', ['undo c']],
    ['refused', []],
  ] as const) {
    const run = await begin((steps) => steps.call('c', rooms.charge, charge))
    run.cancelReason = 'canceled'

    assert.deepEqual(await run.completeWith('unknown'), ['c'])
    assert.deepEqual(await run.completeWith('failed'), ['c'])
    assert.deepEqual(await run.completeWith(outcome), expected)
  }
})

for (const [problem, save, item] of [
  ['throws', () => assert.fail('a bug'), 'c1 undefined'],
  ['returns an invalid state', () => ({ note: 'unsaved', n: Number.NaN }), 'c1 unsaved'],
] as const) {
  test(`a separate compensation is sent although save always ${problem}`, async () => {
    const run = await begin(
      (steps) =>
        steps.call('c', rooms.charge, {
          input,
          save,
          compensate: {
            call: rooms.refund,
            input: ({ output, state }) => ({ item: `${output.receipt} ${state.note}` }),
          },
        }),
      { retry: { maxAttempts: 2 } },
    )

    assert.deepEqual(await run.completeWith('ok'), ['c'])
    assert.deepEqual(await run.completeWith('ok'), ['undo c'])
    assert.deepEqual(run.progress.steps[0]?.compensationInput?.json, { item })
  })
}

test('P4: an unknown pivot is repeated after a timeout and a cancellation', async () => {
  for (const [outcome, expected] of [
    ['ok', ['after']],
    ['refused', ['undo b', 'undo a']],
  ] as const) {
    const run = await beginAtPivot({ retry: { maxAttempts: 1 } })
    await run.completeWith('unknown')
    run.cancelReason = 'canceled'
    run.nowMs = 25 * HOUR_MS

    assert.deepEqual(await run.completeWith('failed'), ['pivot'])
    await run.completeWith(outcome)
    assert.deepEqual(await run.succeed(), expected)
  }
})

test('a pivot that had no effect can still be canceled', async () => {
  const run = await beginAtPivot()
  run.cancelReason = 'canceled'

  assert.deepEqual(await run.completeWith('failed'), ['undo b'])
})

test('a 400 from a provider makes a workflow stuck at once, but a 401 does not', async () => {
  const [invalid, unauthorized] = [await begin(twoAndPivot), await begin(twoAndPivot)]

  await invalid.completeWith(400)
  await unauthorized.completeWith(401)

  assert.match(invalid.stuckReason, /failed once and is being retried/)
  assert.equal(unauthorized.stuckReason, '')
})

test('P4: a business error after the pivot needs an operator', async () => {
  const run = await beginAtPivot()
  await run.completeWith('ok')
  await run.completeWith('refused')

  assert.deepEqual(await run.claim(100 * HOUR_MS), [])
  assert.match(run.stuckReason, /'after' has failed once and needs an operator: .* refused: full/)
  assert.equal(run.progress.failure, undefined)
})

test('P4: a step that a release moves ahead of an unknown pivot waits for its outcome', async () => {
  const run = await begin((steps) =>
    steps.pivot('pivot', rooms.charge, { input }).call('moved', rooms.reserve, { input }),
  )
  run.workflow = declare((steps) =>
    steps.call('moved', rooms.reserve, reserve).pivot('pivot', rooms.charge, { input }),
  )

  assert.deepEqual(await run.claim(), ['pivot'])
  assert.deepEqual(await run.completeWith('ok'), ['moved'])
})

test('the retry delay doubles from 1 second to maxDelay', async () => {
  const run = await begin(twoAndPivot, { retry: { maxDelay: '5s' } })
  const times: number[] = []
  for (let attempt = 0; attempt < 5; attempt += 1) {
    await run.completeWith('failed')
    times.push(run.nowMs)
  }

  assert.deepEqual(times, [1_000, 3_000, 7_000, 12_000, 17_000])
})

test('a compensation that always fails is reported, and after maxDuration needs an operator', async () => {
  const run = await beginAtPivot({ retry: { maxAttempts: 1, maxDelay: '1s' } })
  await run.completeWith('refused')
  for (let attempt = 0; attempt < 8; attempt += 1) await run.completeWith('failed')
  assert.match(run.stuckReason, /compensation of step 'b' has failed 8 times and is being retried/)

  run.nowMs += 7 * 24 * HOUR_MS
  assert.deepEqual(await run.completeWith('failed'), [])
  assert.match(run.stuckReason, /needs an operator: HF_CONNECTION_LOST/)
  assert.equal(run.plan.isFinished, false)
})

test('no call is repeated once the callee may have forgotten its key', async () => {
  const forward = await beginAtPivot()
  const declared = await begin((steps) => steps.call('a', rooms.reserve, reserve))
  const separate = await begin((steps) => steps.call('c', rooms.charge, charge))
  separate.cancelReason = 'canceled'
  assert.deepEqual(await separate.completeWith('ok'), ['undo c'])

  for (const run of [forward, declared, separate]) {
    assert.deepEqual(await run.claim(367 * 24 * HOUR_MS), [])
    assert.match(run.stuckReason, /may no longer retain the idempotency key/)
  }
})

test('every attempt repeats the stored input', async () => {
  let count = 0
  const run = await begin((steps) =>
    steps.call('a', rooms.reserve, { ...reserve, input: () => ({ item: `${(count += 1)}` }) }),
  )
  await run.completeWith('unknown')
  await run.claim(HOUR_MS)

  assert.deepEqual(run.progress.steps[0]?.input, { json: { item: '1' } })
})

test('a call is repeated with the same input if onRefused throws', async () => {
  let count = 0
  const run = await begin((steps) =>
    steps.call('a', rooms.reserve, {
      ...reserve,
      input: () => ({ item: `${(count += 1)}` }),
      onRefused: () => assert.fail('a bug'),
    }),
  )

  assert.deepEqual(await run.completeWith('refused'), ['a'])
  assert.deepEqual(run.progress.steps[0]?.input, { json: { item: '1' } })
})

test('a sleeping workflow wakes for its timeout, and is compensated', async () => {
  const run = await begin(
    (steps) => steps.call('a', rooms.reserve, reserve).sleep('rest', () => new Date(48 * HOUR_MS)),
    { onCompensated: nothing },
  )
  await run.completeWith('ok')
  assert.equal(run.plan.wakeAtMs, 24 * HOUR_MS)
  await run.claim(24 * HOUR_MS)

  assert.deepEqual(await run.succeed(), ['undo a', '(onCompensated)'])
  assert.equal(run.progress.failure?.reason, 'timeout')
})

test('a sleep does not end early, and keeps its end when the workflow is woken', async () => {
  const run = await begin((steps) => steps.sleep('rest', '2h').local('next', nothing))

  assert.deepEqual(await run.claim(2 * HOUR_MS - 1), [])
  assert.deepEqual(await run.claim(2 * HOUR_MS), ['next'])
})

test('a wait that times out compensates, unless onTimeout handles it', async () => {
  const wait = { id: forTrip, timeout: '1h' } as const
  const plain = await begin((steps) => steps.waitFor('w', hotel.approved, wait))
  const handled = await begin((steps) =>
    steps.waitFor('w', hotel.approved, { ...wait, onTimeout: () => ({ note: 'late' }) }),
  )
  await plain.claim(HOUR_MS)
  await handled.claim(HOUR_MS)

  assert.deepEqual([plain.progress.failure?.reason, plain.progress.failure?.step], ['timeout', 'w'])
  assert.equal(handled.progress.failure, undefined)
  assert.deepEqual(handled.progress.state, { id: 't1', n: 0, note: 'late' })
})

test('each event ends one wait, and a parallel step waits for all', async () => {
  const wait = { id: forTrip, timeout: '1h' } as const
  const run = await begin((steps) =>
    steps.parallel('all', [
      (branch) => branch.waitFor('one', hotel.approved, wait),
      (branch) => branch.waitFor('two', hotel.approved, wait),
    ]),
  )
  run.signal('approved', 'ann')
  await run.claim()
  assert.equal(run.plan.isFinished, false)

  run.signal('approved', 'bob')
  await run.claim()
  assert.deepEqual([run.plan.isFinished, run.signals], [true, []])
})

const from = (by: string) =>
  ({
    id: (event: { tripId: string; by: string }) => (event.by === by ? event.tripId : undefined),
    timeout: '1h',
  }) as const

test("a wait does not consume an event that only another wait's id selects", async () => {
  const run = await begin((steps) =>
    steps
      .waitFor('manager', hotel.approved, from('manager'))
      .local('pay', nothing)
      .waitFor('auditor', hotel.approved, from('auditor')),
  )
  run.signal('approved', 'auditor')
  assert.deepEqual(await run.claim(), [])

  run.signal('approved', 'manager')
  assert.deepEqual(await run.claim(), ['pay'])
  await run.completeWith('ok')
  assert.ok(run.plan.isFinished)
})

test('parallel calls are sent together, and one refusal compensates the others', async () => {
  const run = await begin((steps) =>
    steps.parallel(
      'all',
      ['a', 'b', 'c'].map((name) => (branch) => branch.call(name, rooms.reserve, reserve)),
    ),
  )
  await run.completeWith('ok', 'refused', 'unknown')

  assert.deepEqual(await run.succeed(), ['undo c', 'undo b', 'undo a'])
})

test('conditions skip steps and groups, and onRefused continues', async () => {
  const run = await begin((steps) =>
    steps
      .call('a', rooms.reserve, {
        ...reserve,
        onRefused: ({ refusal }) => ({ note: refusal.code }),
      })
      .group('no', { if: ({ state }) => state.note !== 'full' }, (group) =>
        group.local('x', nothing),
      )
      .group('yes', { if: () => true }, (group) => group.local('y', nothing)),
  )
  await run.completeWith('refused')

  assert.deepEqual(await run.succeed(), ['undo a', 'y'])
})

test('the compensation of a step in nested loops receives its item', async () => {
  const run = await begin((steps) =>
    steps.each('outer', { items: () => ['x', 'y'], max: 2 }, (outer) =>
      outer.repeat('inner', { until: () => true, max: 2 }, (inner) =>
        inner.local('a', nothing, { compensate: nothing }),
      ),
    ),
  )
  await run.completeWith('ok')
  run.cancelReason = 'canceled'

  assert.deepEqual(
    [await run.completeWith('ok'), run.plan.actions[0]?.item],
    [['undo a[1][0]'], 'y'],
  )
  assert.deepEqual(
    [await run.completeWith('ok'), run.plan.actions[0]?.item],
    [['undo a[0][0]'], 'x'],
  )
})

test('a loop that exceeds its max fails the workflow', async () => {
  const each = await begin((steps) =>
    steps.each('loop', { items: () => [1, 2, 3], max: 2 }, (loop) => loop.local('a', nothing)),
  )
  const repeat = await begin((steps) =>
    steps.repeat('loop', { until: () => false, max: 2 }, (loop) => loop.local('a', nothing)),
  )

  assert.deepEqual([await each.succeed(), await repeat.succeed()], [[], ['a[0]', 'a[1]']])
  assert.match(each.progress.failure?.message ?? '', /has 3 items, but max is 2/)
  assert.match(repeat.progress.failure?.message ?? '', /reached its max of 2/)
})

const saving =
  (value: unknown): Options['steps'] =>
  (steps) =>
    steps.call('a', rooms.reserve, { ...reserve, save: () => value as never })

for (const [result, reason] of [
  [{ n: 'one' }, /the state of 'trip' is invalid/],
  [{ other: 1 }, /'other', which is not a field/],
  [{ note: 'x'.repeat(300_000) }, /the limit is 262144/],
  [Promise.resolve({}), /only the handlers of local steps can be asynchronous/],
] as const) {
  test(`an invalid result is reported (${reason.source}), and corrected code continues`, async () => {
    const run = await begin(saving(result))
    assert.deepEqual(await run.completeWith('ok'), ['a'])
    assert.match(run.stuckReason, reason)

    run.workflow = declare(saving({ n: 1 }))
    await run.claim()
    await run.claim(run.plan.wakeAtMs)
    await run.completeWith('ok')
    assert.deepEqual([run.plan.isFinished, run.progress.state], [true, { id: 't1', n: 1 }])
  })
}

const inOrder =
  (...names: string[]): Options['steps'] =>
  (steps) => {
    for (const name of names) steps.local(name, nothing)
  }

test('P1: after steps are reordered, the remaining ones run in the new order', async () => {
  const run = await begin(inOrder('a', 'b', 'c'))
  await run.completeWith('ok')
  run.workflow = declare(inOrder('c', 'b', 'a'))
  await run.claim()

  assert.deepEqual(await run.succeed(), ['c', 'b'])
})

type Steps = Parameters<Options['steps']>[0]

/**
 * Declares local steps from a text such as `a? g( b c ) p!`. `?` marks a step whose condition is
 * false, and `!` the pivot. `g(` begins a group, `loop(` two iterations, and `both(` two branches.
 */
function parse(text: string) {
  const add = (steps: Steps, words: string[]): void => {
    for (let word = words.shift(); word && word !== ')' && word !== '|'; word = words.shift()) {
      const name = word.replace(/\W+$/, '')
      const options = word.includes('?') ? { if: () => false } : {}
      // The nested builders lack only the pivot.
      const nested = (inner: unknown): void => add(inner as Steps, words)
      if (name === 'loop') steps.each(name, { items: () => [1, 2], max: 2 }, nested)
      else if (name === 'both') steps.parallel(name, [nested, nested])
      else if (word.endsWith('(')) steps.group(name, { if: () => true, ...options }, nested)
      else if (word.endsWith('!')) steps.localPivot(name, nothing)
      else steps.local(name, nothing, options)
    }
  }
  return declare((steps) => add(steps, text.split(' ')))
}

for (const [before, at, after, expected] of [
  ['a w b', 'w', 'x a y w z b', 'w z b'],
  ['a? w p! b', 'w', 'w q! a? b', 'w q b'],
  ['a w p!', 'w', 'w x a p!', 'w x p'],
  ['a? w p!', 'w', 'w a!', 'w a'],
  ['a? w', 'w', 'w g( a )', 'w a'],
  ['a? w', 'w', 'x a w', 'w'],
  ['a w b', 'w', 'x b y a w', 'x b y w'],
  ['a w b', 'w', 'g( b ) a w', 'b w'],
  ['a w b', 'w', 'x a w c', 'w c'],
  ['g?( a ) w', 'w', 'h( a ) w', 'w'],
  ['g?( a ) w b', 'w', 'g( a b ) w', 'a b w'],
  ['g( a w ) b', 'w', 'x g( y w z a ) b', 'w z b'],
  ['both( a w | b? )', 'w', 'both( x w y a | b? )', 'w y'],
  ['loop( a w )', 'w[0]', 'loop( x w y a )', 'w[0] y[0] x[1] w[1] y[1] a[1]'],
  ['loop( a? w )', 'w[1]', 'loop( b? x w y )', 'w[1] y[1]'],
  ['a w b', 'w', 'a c w', /'b' was removed, or renamed to 'c'/],
  ['g( a ) w b', 'w', 'g( a c ) w', /'b' was removed, or renamed to 'c'/],
  ['g( a ) w b', 'w', 'g( a b ) w', /'b' was moved into 'g'/],
  ['g( a ) w', 'w', 'w g( a x )', /'x' was added to 'g'/],
  ['loop( w ) b', 'w[1]', 'loop( w b )', /'b' was moved into 'loop'/],
] as const) {
  test(`a workflow at ${at} of "${before}" continues on "${after}" with ${String(expected)}`, async () => {
    const run = new PlannedWorkflow(parse(before))
    await run.claim()
    while (run.actions[0] !== at) await run.completeWith('ok')

    const problem = await run.deploy(parse(after))

    if (typeof expected === 'string')
      assert.equal(problem ?? (await run.succeed()).join(' '), expected)
    else assert.match(problem ?? '', expected)
  })
}

test('a longer timeout applies to a running workflow, and outlasts a rollback', async () => {
  const run = await begin(inOrder('a'), { timeout: '1h' })
  const first = run.workflow
  await run.deploy(declare(inOrder('a'), { timeout: '3h' }))
  await run.deploy(first)

  assert.deepEqual(await run.claim(2 * HOUR_MS), ['a'])
  await run.claim(3 * HOUR_MS)
  assert.match(run.progress.failure?.message ?? '', /is 10800000 ms/)
})

const mixed = declare(
  (steps) =>
    steps
      .local('open', nothing, { compensate: nothing })
      .parallel('both', [
        (branch) => branch.call('a', rooms.reserve, reserve).sleep('rest', '1h'),
        (branch) =>
          branch.each('loop', { items: () => [1, 2], max: 2 }, (loop) =>
            loop.call('c', rooms.charge, charge),
          ),
      ])
      .pivot('pivot', rooms.charge, { input })
      .call('after', rooms.confirm, { input }),
  { retry: { maxAttempts: 3 } },
)

/** Runs `mixed` with random faults. Returns the steps that may still have an effect at the end. */
async function runWithFaults(run: PlannedWorkflow, random: (below: number) => number) {
  const effects = new Set<string>()
  await run.claim()
  while (!run.plan.isFinished) {
    if (random(25) === 0) run.cancelReason = 'canceled'
    if (random(40) === 0) run.nowMs += 24 * HOUR_MS
    const isCrash = run.actions.length === 0 || random(8) === 0
    const outcomes = run.plan.actions.map(({ step, path, isCompensation }): Outcome => {
      assert.ok(!(isCompensation && effects.has('pivot')), 'P4: the pivot may have taken effect')
      const drawn = (['refused', 'failed', 'unknown', 'unknown'] as const)[random(12)] ?? 'ok'
      const outcome = drawn === 'refused' && (isCompensation || path === 'after') ? 'ok' : drawn
      const mayApply = step.kind === 'call' && (isCrash || outcome === 'unknown')
      if (!isCompensation && (mayApply || (!isCrash && outcome === 'ok'))) effects.add(path)
      if (!isCrash && outcome === (isCompensation ? 'ok' : 'refused')) effects.delete(path)
      return outcome
    })
    await (isCrash
      ? run.claim(Math.max(run.nowMs, run.plan.wakeAtMs))
      : run.completeWith(...outcomes))
  }
  return [...effects].toSorted()
}

test('with random faults, either every step takes effect or none remains in effect', async () => {
  let seed = 1
  const random = (below: number): number => (seed = (seed * 48_271) % 2_147_483_647) % below
  const endings = new Set<string>()
  for (let runs = 0; runs < 500; runs += 1) {
    const run = new PlannedWorkflow(mixed)
    const effects = await runWithFaults(run, random)
    const { failure } = run.progress
    assert.deepEqual(effects, failure ? [] : ['a', 'after', 'c[0]', 'c[1]', 'open', 'pivot'])
    endings.add(failure?.reason ?? 'completed')
  }

  assert.deepEqual([...endings].toSorted(), [
    'canceled',
    'completed',
    'failed',
    'refused',
    'timeout',
  ])
})
