/**
 * What `retry` and `abandon` do with each kind of step, as seen in a vendor's ledger.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { job, type Risk, type Workflow, workflow, type WorkflowSteps } from 'holdfast'
import { z } from 'zod'
import { showRun } from '../../../../src/core/operate/workflows/show-runs.ts'
import { abandonRun, cancelSelectedRun } from '../../../../src/core/operate/workflows/end-run.ts'
import { retryRun } from '../../../../src/core/operate/repairs/retry-run.ts'
import { postgres } from '../../../support/databases.ts'
import { database, Gate, JobRig, media } from '../../jobs/rig.ts'
import { operatorStore } from '../../../../src/core/jobs/store.ts'
import { changeJobs } from '../../../../src/core/operate/jobs/changes.ts'
import { JOBS } from '../../../../src/core/operate/search/job-snapshots.ts'
import { RUNS } from '../../../../src/core/operate/search/run-snapshots.ts'
import { quick, Vendor } from './rig.ts'

type Body = (w: WorkflowSteps, note: string) => Promise<unknown>
type Options = Partial<Parameters<typeof retryRun>[1]>

/** The tests share one worker. The part of an ID before its dot selects the test's functions. */
const scripts = new Map<string, { main: Body; item?: Body; vendor: Vendor }>()
const scriptOf = (id: string) => scripts.get(id.split('.')[0] ?? '') ?? assert.fail(id)

function declare(name: string, role: 'main' | 'item', more = {}) {
  return workflow(media, database, {
    name,
    input: z.object({ id: z.string(), note: z.string().optional() }),
    id: ({ id }) => id,
    retry: quick.retry,
    events: { approved: z.null() },
    ...more,
    run: async (w, { id, note = '' }) => void (await scriptOf(id)[role]?.(w as never, note)),
  })
}

const [main, item] = [declare('main', 'main'), declare('item', 'item')]
const hooked = declare('hooked', 'main', {
  onCompensated: ({ id }: { id: string }) => void scriptOf(id).vendor.effects.push('rejected'),
})
const timed = declare('timed', 'main', { deadline: '5s' })
const wire = job(media, database, {
  name: 'wire',
  input: z.string(),
  retry: { maxAttempts: 1 },
  run({ input }) {
    if (scriptOf(input).vendor.effects.push('wire') === 1) throw new Error('504 Gateway Timeout')
  },
})

const mail = job(media, database, {
  name: 'mail',
  input: z.string(),
  run({ input, fail, retryAfter }) {
    const { vendor } = scriptOf(input)
    if (vendor.down === undefined) return void vendor.effects.push(input.slice(-1))
    return vendor.down.test(input) ? fail('503') : retryAfter('1h')
  },
})

const flaky = job(media, database, {
  name: 'flaky',
  input: z.string(),
  retry: quick.retry,
  run: (context) => scriptOf(context.input).vendor.apply('flaky')(context),
})

const unanswered = job(media, database, {
  name: 'unanswered',
  input: z.string(),
  retry: quick.retry,
  run: (context) => scriptOf(context.input).vendor.applyUnanswered('pay')(context),
})

const ANN = { actor: 'ann' }
const BULK = { filter: { kind: RUNS, bucketSql: 'true', error: '' } }
const PIVOT = { pivot: true } as const
let rig: JobRig

before(
  async () =>
    void (rig = await JobRig.open(postgres, {
      workflows: [main, item, hooked, timed],
      jobs: [wire, mail, flaky, unanswered],
    })),
)
after(() => rig[Symbol.asyncDispose]())

function control(name: string, id: string) {
  const target = { name, id: `@acme/${id}` }
  const retry = (options: Options = {}) =>
    rig.time.advanceUntil(() =>
      retryRun(operatorStore(rig.db), { ...target, ...options }, ANN).catch((error: unknown) => {
        if (String(error).includes('in flight')) return undefined
        throw error
      }),
    )
  return {
    target,
    retry,
    /** Checks that a repair needs each of the risks, by ID and by filter, and then applies it. */
    async retryAllowing(allow: readonly Risk[], options: Options = {}) {
      for (const risk of allow)
        for (const way of [{}, { filter: { ...BULK.filter, error: undefined } }]) {
          const others = allow.filter((each) => each !== risk)
          const fix = new RegExp(`pass \`--allow ${risk}\``)
          await assert.rejects(retry({ ...options, ...way, allow: others }), { fix })
        }
      return retry({ ...options, allow })
    },
    child: (n: number) => control('item', `${id}.${n}`),
    until: (status: string) =>
      rig.time.advanceUntil(async () => {
        const run = await showRun(rig.db, target).catch(() => undefined)
        return run?.status === status && run
      }),
  }
}

async function start(
  vendor: Vendor,
  bodies: { main: Body; item?: Body },
  flow: Workflow<{ id: string }> = main,
) {
  const id = `r${scripts.size}`
  scripts.set(id, { ...bodies, vendor })
  await rig.handle(({ workflows }) => workflows.start(flow, { id }), 'acme')
  return control(flow.name, id)
}

/** Starts a run, and ends the vendor's outage once the run has the status. */
async function afterOutage(status: string, ...[vendor, ...rest]: Parameters<typeof start>) {
  const run = await start(vendor, ...rest)
  await run.until(status)
  vendor.down = undefined
  return run
}

const itemsOf = ({ id }: WorkflowSteps) =>
  [1, 2, 3].map((n) => ({ id: `${id}.${n}`, note: `${n}` }))
const correct = (step: string, result: string) =>
  ({ assumption: { outcome: 'corrected', step, result } }) as const

suite('a repair', () => {
  test('runs undone steps again, also from the archive, and needs a confirmation after `onCompensated`', async () => {
    const vendor = new Vendor(/pay/)
    const body: Body = async (w) => {
      await w.step('debit', (context) => vendor.apply('debit')(context).repeat(200), vendor.undo)
      if (w.since('mail')) await w.step('mail', () => vendor.effects.push('mail'))
      await w.step('pay', vendor.pay('pay'), PIVOT)
    }
    const run = await start(vendor, { main: body }, hooked)
    await run.until('compensated')
    await assert.rejects(run.retry(), /committed its `onCompensated`, and has undone step 'debit'/)
    await run.retryAllowing(['compensated', 'handled'])
    await run.until('compensated')
    vendor.down = undefined
    await run.retryAllowing(['compensated', 'handled'])
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['mail', 'rejected', 'rejected', 'debit', 'pay'])
  })

  test('parks a run whose standing step was renamed while it had ended, until the operator names it', async () => {
    const vendor = new Vendor(/ship/)
    const run = await afterOutage('compensated', vendor, {
      async main(w) {
        await w.step('hold', vendor.apply('hold'), vendor.undo)
        await w.step(vendor.down ? 'charge' : 'bill', vendor.apply('charge'))
        await w.step('ship', vendor.pay('ship'), PIVOT)
      },
    })
    await run.retryAllowing(['compensated', 'handled'])
    assert.match((await run.until('parked')).error ?? '', /'bill' instead of 'charge'/)
    assert.deepEqual(vendor.effects, ['charge', 'hold'])

    await run.retryAllowing(['duplicate', 'handled'], { repeat: ['charge'] })
    await run.until('completed')
  })

  test('applies a `since` that the run reaches for the first time', async () => {
    const vendor = new Vendor(/pay/)
    const run = await afterOutage('compensated', vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.step('pay', vendor.pay('pay'), PIVOT)
        if (w.since('audit')) await w.step('audit', vendor.apply('audit'))
      },
    })
    await run.retryAllowing(['compensated'])
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['debit', 'pay', 'audit'])
  })

  test('runs an undone step again that a later release has guarded with `since`', async () => {
    const vendor = new Vendor(/pay/)
    const run = await afterOutage('compensated', vendor, {
      async main(w) {
        await w.step('hold', vendor.apply('hold'), vendor.undo)
        if (vendor.down || w.since('debit'))
          await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.step('mail', vendor.apply('mail'))
        await w.step('pay', vendor.pay('pay'), PIVOT)
      },
    })
    await run.retryAllowing(['compensated', 'handled'])
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['mail', 'hold', 'debit', 'pay'])
  })

  test('keeps a long journal whose first step needs no save before it', async () => {
    const vendor = new Vendor(/pay/)
    const run = await afterOutage('failed', vendor, {
      async main(w) {
        await w.child('open', item, { id: `${w.id}.1` })
        await w.step('report', () => 'x'.repeat(7_000))
        await w.step('pay', vendor.pay('pay'), PIVOT)
      },
    })
    await run.retry()
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['pay'])
  })

  test('gives an ordinary step that has returned `fail` a new key only if it is named', async () => {
    const keys: string[] = []
    const run = await afterOutage('failed', new Vendor(), {
      main: (w) =>
        w.step(
          'charge',
          ({ idempotencyKey, fail }) => (keys.push(idempotencyKey), fail('declined')),
        ),
    })
    for (const repeat of [[], ['charge']])
      await run.retry({ repeat }).then(() => run.until('failed'))
    assert.deepEqual(
      keys.map((key) => keys.indexOf(key)),
      [0, 0, 2],
    )
  })

  test('keeps a failure whose fallback stands, and reopens one whose fallback was declined', async () => {
    const vendor = new Vendor(/first|pay/)
    const run = await afterOutage('failed', vendor, {
      async main(w) {
        await w
          .step('first', vendor.apply('first'))
          .catch(() => w.step('second', vendor.apply('second')))
        await w
          .step('a', vendor.pay('pay a'), PIVOT)
          .catch(() => w.step('b', vendor.pay('pay b'), PIVOT))
      },
    })
    await run.retry(BULK)
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['second', 'pay a'])
  })

  for (const pivot of [false, true])
    test(`notices a refund in a catch that has passed on the failure (pivot: ${pivot})`, async () => {
      const vendor = new Vendor(/pay/)
      const run = await afterOutage(pivot ? 'parked' : 'failed', vendor, {
        main: (w) =>
          w.step('pay', vendor.pay('pay'), PIVOT).catch(async (error: unknown) => {
            await w.step('refund', vendor.apply('refund'), pivot ? PIVOT : {})
            throw error
          }),
      })
      await assert.rejects(run.retry(), /ran step 'refund' after 'pay'/)
      await run.retryAllowing([pivot ? 'duplicate' : 'handled'])
      await run.until('completed')
    })

  test('sends a pivot whose key may have expired or that has succeeded only if that risk is named', async () => {
    const vendor = new Vendor(/pay|mail/)
    const run = await start(vendor, {
      async main(w) {
        await w.step('pay', vendor.apply('pay'), {
          ...PIVOT,
          keyRetention: vendor.down?.test('pay') ? '1ms' : '1h',
        })
        await w.step('mail', vendor.apply('mail'))
      },
    })
    await run.until('parked')
    vendor.down = /mail/
    await assert.rejects(run.retry(), /may have expired/)
    await run.retryAllowing(['duplicate'])
    assert.match((await run.until('parked')).error ?? '', /'mail'/)
    vendor.down = undefined
    await assert.rejects(run.retry({ ...BULK, repeat: ['pay'] }), /has completed step 'pay'/)
    await run.retry()
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['pay', 'mail'])
  })

  test('starts a sleep again that has raced with a failing step', async () => {
    const vendor = new Vendor(/book/)
    const run = await afterOutage('compensated', vendor, {
      async main(w) {
        const booking = w.step('book', vendor.apply('book'), { retry: ['1h'] })
        if (!(await Promise.race([booking, w.sleep('limit', vendor.down ? '50ms' : '1h')])))
          w.abort('slow')
      },
    })
    await assert.rejects(run.retry(), /was aborted/)
    await run.retryAllowing(['canceled'])
    await run.until('completed')
  })

  test('continues a run that version 0.2 has stored as compensated', async () => {
    const vendor = new Vendor(/pay/)
    const run = await afterOutage('failed', vendor, {
      main: (w) => w.step('pay', vendor.pay('pay'), PIVOT),
    })
    await rig.db.query(
      `update hf.job
       set checkpoint = replace((checkpoint::jsonb - 'hasUndone')::text, 'wasRefused', 'mayHaveEffect')::json
       where run_id = $1`,
      [run.target.id],
    )
    await run.until('compensated')
    assert.equal((await run.retry(BULK)).steps[0]?.change, 'renewed')
    await run.until('completed')
  })

  test('continues a step whose target version 0.3 has marked as repaired', async () => {
    const vendor = new Vendor(/pay/)
    const run = await afterOutage('failed', vendor, {
      main: (w) => w.step('pay', vendor.pay('pay'), PIVOT),
    })
    await rig.db.query(
      `update hf.job
       set checkpoint = jsonb_set(checkpoint::jsonb, '{entries,0,target}', '" (repaired)"')::json
       where run_id = $1`,
      [run.target.id],
    )
    await run.retry(BULK)
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['pay'])
  })

  test('corrects a result with an audit entry, until a pivot has used it', async () => {
    const vendor = new Vendor(/mail/)
    const run = await start(vendor, {
      async main(w) {
        const rate = await w.step('rate', () => 108)
        await w.step('log', () => {})
        await w.step('check', () => assert.ok(rate < 2))
        await w.step(`pay:${rate}`, vendor.pay(`pay ${rate}`), PIVOT)
        await w.step('mail', vendor.apply('mail'))
      },
    })
    await run.until('failed')
    await assert.rejects(run.retry(correct('rate', '1.08')), /in step 'log'/)
    await run.retryAllowing(['handled'], correct('rate', '1.08'))
    assert.equal(
      (await run.until('parked')).audit[0]?.action,
      "correct the result of 'rate', allowing handled",
    )
    await assert.rejects(
      run.retry({ ...correct('rate', '1'), allow: ['handled'] }),
      /cannot be taken back/,
    )
    await assert.rejects(run.retry({ repeat: ['rate'] }), /cannot be taken back/)
    await assert.rejects(
      run.retry({ filter: { ...BULK.filter, statuses: ['failed'] } }),
      /no longer matches/,
    )
    assert.deepEqual(vendor.effects, ['pay 1.08'])
  })

  test('runs a child only after the undone steps before it, and with their new results', async () => {
    const vendor = new Vendor(/pay/)
    let holds = 0
    const run = await start(vendor, {
      async main(w) {
        const note = await w.step(
          'debit',
          (context) => vendor.apply('debit')(context) && `${(holds += 1)}`,
          vendor.undo,
        )
        await w.child('item', item, { id: `${w.id}.1`, note })
      },
      item: (w, note) => w.step('pay', vendor.pay(`pay hold ${note}`), PIVOT),
    })
    await run.until('compensated')
    await assert.rejects(run.child(1).retry(), /belongs to the run of 'main'/)
    vendor.down = /debit/
    await run.retryAllowing(['compensated'])
    await run.until('compensated')
    vendor.down = undefined
    await run.retryAllowing(['compensated'])
    await run.until('completed')
    assert.deepEqual(vendor.effects, ['debit', 'pay hold 2'])
  })

  test('runs the undone children of a canceled run again, but not those that it had done without', async () => {
    const vendor = new Vendor(/book 2/)
    const run = await start(vendor, {
      async main(w) {
        await w.fanOut('all', item, { items: itemsOf(w), maxFailures: 1 })
        await w.step('mail', vendor.apply('mail'))
        if (vendor.down) await w.sleep('linger', '1h')
      },
      item: (w, n) => w.step('book', vendor.apply(`book ${n}`), vendor.undo),
    })
    await rig.time.advanceUntil(async () => (await run.until('waiting')).steps.includes('linger'))
    await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
    await run.until('compensated')
    vendor.down = undefined
    await assert.rejects(run.retry(), /was canceled/)
    await run.retryAllowing(['compensated', 'handled', 'canceled'])
    await run.until('completed')
    assert.deepEqual(vendor.effects.toSorted(), ['book 1', 'book 3', 'mail'])
  })

  for (const [maxFailures, status] of [
    [1, 'parked'],
    [3, 'completed'],
  ] as const)
    test(`pays only the failed items of a batch that is ${status}, and leaves an aborted one`, async () => {
      const vendor = new Vendor(/pay 2/)
      const run = await afterOutage(status, vendor, {
        async main(w) {
          await w.fanOut('pay', item, { items: itemsOf(w), maxFailures })
          await w.step('report', () => vendor.effects.push('report'), PIVOT)
        },
        async item(w, n) {
          await w.step('turn', () => rig.time.sleep(n === '1' ? 0 : 2_000))
          await w.step('debit', vendor.apply(`debit ${n}`), vendor.undo)
          if (n === '3' && vendor.down) w.abort('fraud')
          await w.step('pay', vendor.pay(`pay ${n}`), PIVOT)
        },
      })
      await assert.rejects(run.child(2).retry(), /does not wait for it/)
      if (status === 'parked')
        await assert.rejects(run.retry(), /child 'item' \S*3, which was aborted/)
      else await assert.rejects(run.retry({ repeat: ['pay'] }), /outcome of 'pay' in step 'report'/)
      const allow =
        status === 'parked' ? (['compensated'] as const) : (['compensated', 'duplicate'] as const)
      await run.retry({ repeat: ['pay'], allow })
      await run.until('completed')
      assert.deepEqual(vendor.effects.toSorted(), [
        'debit 1',
        'debit 2',
        'pay 1',
        'pay 2',
        'report',
      ])
    })

  test('reaches a child directly while its parent waits, but not while a worker holds the parent', async () => {
    const vendor = new Vendor(/pay 2/)
    using slow = new Gate()
    using last = new Gate()
    const run = await start(vendor, {
      async main(w) {
        const batch = w.fanOut('all', item, { items: itemsOf(w), maxFailures: 3 })
        const [{ failed }] = await Promise.all([batch, w.step('slow', () => slow.pass())])
        assert.equal(failed, 0)
      },
      async item(w, n) {
        await w.step('pay', vendor.pay(`pay ${n}`), PIVOT)
        if (n === '3') await w.step('last', () => last.pass())
      },
    })
    await run.child(2).until('failed')
    vendor.down = undefined
    await assert.rejects(retryRun(operatorStore(rig.db), run.child(2).target, ANN), /in flight/)
    slow.open()
    await run.child(2).retry(BULK)
    last.open()
    await run.until('completed')
  })

  test('undoes nothing while the only attempt of a child job has no outcome', async () => {
    const vendor = new Vendor()
    const run = await start(vendor, {
      async main(w) {
        const wired = w.child('wire', wire, w.id)
        await w.step('pause', () => rig.time.sleep(1_000))
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await wired
      },
    })
    await rig.time.advanceUntil(() => vendor.effects.length === 2)
    await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
    const isParked = `select from hf.job where name = 'wire' and status = 'parked' and cancel_reason is not null`
    await rig.time.advanceUntil(async () => (await rig.db.query(isParked)).rows.length > 0)
    await run.until('compensating')
    assert.deepEqual(vendor.effects, ['wire', 'debit'])

    await changeJobs(operatorStore(rig.db), 'cancel', {
      kind: JOBS,
      bucketSql: 'true',
      names: ['wire'],
    })
    await run.until('parked')
    await run.retry({ assumption: { outcome: 'failed', step: undefined, result: undefined } })
    await run.until('compensated')
    await run.retryAllowing(['duplicate', 'compensated', 'canceled'])
    await run.until('completed')
  })

  test('runs the jobs that their step has canceled, but not one that the application has', async () => {
    const vendor = new Vendor(/\.1$/)
    const run = await afterOutage('failed', vendor, {
      main: (w) => w.fanOut('all', mail, { items: itemsOf(w).map(({ id }) => id) }),
    })
    const input = `${run.target.id.replace('@acme/', '')}.3`
    await rig.handle(
      async ({ jobs }) => jobs.cancel(mail, (await jobs.list(mail, { input })).items[0]?.id ?? ''),
      'acme',
    )

    await assert.rejects(run.retry(), { fix: /--allow canceled/ })
    await run.retry({ repeat: ['all'] })
    await rig.time.advanceUntil(async () => (await run.until('failed')).audit.length > 0)
    assert.ok(!vendor.effects.includes('3'))
  })

  test('undoes nothing while the only attempt of a step has no outcome', async () => {
    const vendor = new Vendor(/wire/)
    const run = await afterOutage('parked', vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.step('wire', vendor.apply('wire'), { ...vendor.undo, retry: { maxAttempts: 1 } })
      },
    })
    await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
    await rig.time.advanceUntil(async () => (await run.until('parked')).phase === 'compensating')
    await assert.rejects(
      run.retry({ allow: ['duplicate', 'canceled'] }),
      /no longer needs step 'wire'/,
    )
    assert.deepEqual(vendor.effects, ['debit'])

    await run.retry({ assumption: { outcome: 'failed', step: undefined, result: undefined } })
    await run.until('compensated')
    assert.deepEqual(vendor.effects, [])
  })

  test('does not repeat a step that version 0.3 has failed after its only attempt', async () => {
    const run = await afterOutage('failed', new Vendor(), {
      main: (w) => w.step('wire', ({ fail }) => fail('504'), { retry: { maxAttempts: 1 } }),
    })
    await rig.db.query(
      `update hf.job
       set checkpoint = replace(checkpoint::text, 'HF_FAIL_REQUESTED', 'HF_HANDLER_FAILED')::json
       where run_id = $1`,
      [run.target.id],
    )
    await run.retryAllowing(['duplicate'])
  })

  test('gives a step whose outcome is unknown a new key only with the risk `duplicate`', async () => {
    const run = await afterOutage('parked', new Vendor(), {
      main: (w) =>
        w.step('pay', ({ fail, attempt }) => attempt > 1 || fail(new Error('reset')), PIVOT),
    })

    await run.retryAllowing(['duplicate'], { repeat: ['pay'] })
  })

  test('leaves the outcome unknown if an allowed duplicate is then declined', async () => {
    const vendor = new Vendor()
    const run = await afterOutage('parked', vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.step(
          'wire',
          ({ fail, attempt }) => (attempt > 1 ? fail('401') : assert.fail('504')),
          {
            retry: { maxAttempts: 1 },
          },
        )
      },
    })

    await run.retry({ allow: ['duplicate'] })

    await rig.time.advanceUntil(async () => (await run.until('parked')).error?.includes('401'))
    assert.deepEqual(vendor.effects, ['debit'])
  })

  test('keeps the parent of an abandoned child with an unknown outcome from being undone', async () => {
    const vendor = new Vendor(/wire/)
    const run = await start(vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.child('pay', item, { id: `${w.id}.1` })
      },
      item: (w) => w.step('wire', vendor.apply('wire'), { retry: { maxAttempts: 1 } }),
    })
    await run.child(1).until('parked')

    await abandonRun(operatorStore(rig.db), run.child(1).target, ANN)

    await run.until('parked')
    assert.deepEqual(vendor.effects, ['debit'])
  })

  test('undoes a canceled run around a step that has succeeded only if that is allowed', async () => {
    const vendor = new Vendor(/pay/)
    const run = await afterOutage('parked', vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.step('pay', vendor.apply('pay'))
      },
    })
    await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
    await rig.time.advanceUntil(async () => (await run.until('parked')).phase === 'compensating')
    await assert.rejects(run.retry(), /no longer needs step 'pay'/)

    const assumption = { outcome: 'succeeded', step: undefined, result: 'null' } as const
    await assert.rejects(run.retry({ assumption }), { fix: /--allow compensated/ })
    await run.retry({ assumption, allow: ['compensated'] })

    await run.until('compensated')
  })

  test('keeps a fallback that is recorded as succeeded, and does not repeat the step before it', async () => {
    const vendor = new Vendor(/pay|fallback/)
    const run = await afterOutage('parked', vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        const receipt = await w
          .step('pay', vendor.apply('pay'))
          .catch(() => w.step('fallback', vendor.apply('fallback')))
        await w.step('ship', vendor.apply(`ship ${receipt}`))
      },
    })
    await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
    await rig.time.advanceUntil(async () => (await run.until('parked')).phase === 'compensating')
    await run.retry({ assumption: { outcome: 'failed', step: 'pay', result: undefined } })
    await rig.time.advanceUntil(async () => (await run.until('parked')).error?.includes('fallback'))
    const assumption = { outcome: 'succeeded', step: 'fallback', result: undefined } as const
    await assert.rejects(run.retry({ assumption, allow: ['compensated'] }), /needs the result/)
    await run.retry({ assumption: { ...assumption, result: '"r7"' }, allow: ['compensated'] })
    await run.until('compensated')

    const allow = ['canceled', 'compensated', 'handled'] as const
    await assert.rejects(run.retry({ allow, repeat: ['fallback'] }), { fix: /--allow duplicate/ })
    await run.retry({ allow })

    await run.until('completed')
    assert.deepEqual(vendor.effects, ['debit', 'ship r7'])
  })

  const unansweredPayments = {
    step: (w, vendor) => w.step('pay', vendor.applyUnanswered('pay')),
    'child job': (w) => w.child('pay', unanswered, w.id),
    'child workflow': (w) => w.child('pay', item, { id: `${w.id}.1` }),
  } satisfies Record<string, (w: WorkflowSteps, vendor: Vendor) => unknown>

  for (const [kind, pay] of Object.entries(unansweredPayments))
    test(`runs no fallback for a failed ${kind} that is recorded as succeeded, although a later step stands`, async () => {
      const vendor = new Vendor(/pay/)
      const run = await start(vendor, {
        async main(w) {
          await w.step('debit', vendor.apply('debit'), vendor.undo)
          await pay(w, vendor).catch(() =>
            w.step('fallback', vendor.apply('fallback'), vendor.undo),
          )
          await w.step('mail', vendor.apply('mail'), { compensate: false })
          await w.sleep('settlement', '30s')
        },
        item: (w) => w.step('send', vendor.applyUnanswered('pay')),
      })
      await rig.time.advanceUntil(() => vendor.effects.includes('mail'))
      vendor.down = undefined
      await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
      await run.until('parked')
      const assumption = { outcome: 'succeeded', step: 'pay', result: '"r7"' } as const
      await run.retry({ assumption, allow: ['compensated'] })
      await run.until('compensated')
      assert.deepEqual(vendor.effects, ['pay', 'mail'])

      await run.retryAllowing(['canceled', 'compensated', 'handled'])

      await run.until('completed')
      assert.deepEqual(vendor.effects, ['pay', 'mail', 'debit'])
    })

  test('runs a child job again whose failure was withdrawn beside a step that stands', async () => {
    const vendor = new Vendor(/flaky/)
    const run = await afterOutage('parked', vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        const notice = w.step('notice', () => assert.equal(vendor.down, undefined), {
          retry: ['1h'],
          compensate: false,
        })
        await Promise.all([w.child('pay', flaky, w.id), notice])
      },
    })
    await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
    await rig.time.advanceUntil(async () => (await run.until('parked')).phase === 'compensating')
    await run.retry({ assumption: { outcome: 'failed', step: 'pay', result: undefined } })
    await run.until('compensated')

    await run.retry({ allow: ['canceled', 'compensated', 'handled'] })

    await run.until('completed')
    assert.ok(vendor.effects.includes('flaky'))
  })

  test('refunds nothing because the child job of a canceled run is recorded as succeeded', async () => {
    const vendor = new Vendor()
    const run = await start(vendor, {
      async main(w) {
        await w.step('debit', () => {}, { compensate: () => vendor.effects.push('refund') })
        await w.child('wire', wire, w.id)
      },
    })
    await rig.time.advanceUntil(() => vendor.effects.length === 1)
    await cancelSelectedRun(operatorStore(rig.db), run.target, ANN)
    const isParked = `select from hf.job where name = 'wire' and status = 'parked' and cancel_reason is not null`
    await rig.time.advanceUntil(async () => (await rig.db.query(isParked)).rows.length > 0)

    const selection = { kind: JOBS, bucketSql: 'true', names: ['wire'] }
    const proposal = { result: 'null', mayBeIncomplete: false }
    await changeJobs(operatorStore(rig.db), 'assumeSucceeded', selection, { proposal })

    await run.until('parked')
    assert.deepEqual(vendor.effects, ['wire'])
  })

  test('parks a run whose step visibly returns other fields than the operator has given', async () => {
    const run = await afterOutage('parked', new Vendor(), {
      async main(w) {
        const { cents } = await w.step(
          'pay',
          ({ fail, attempt }) => (attempt > 1 ? { cents: 5 } : fail(new Error('reset'))),
          PIVOT,
        )
        return cents
      },
    })

    await run.retry({
      assumption: { outcome: 'succeeded', step: undefined, result: '{"cnets":5}' },
    })

    await rig.time.advanceUntil(async () =>
      (await run.until('parked')).error?.includes('--correct pay'),
    )
  })

  test('voids the deadline if it records the late success of a single attempt', async () => {
    const vendor = new Vendor(/wire/)
    const body: Body = async (w) => {
      await w.step('debit', vendor.apply('debit'), vendor.undo)
      await w.step('wire', vendor.apply('wire'), { retry: { maxAttempts: 1 } })
      await w.sleep('settlement', '10s')
    }
    const run = await afterOutage('parked', vendor, { main: body }, timed)
    await rig.time.advance(6_000)

    await run.retry({ assumption: { outcome: 'succeeded', step: undefined, result: '"paid"' } })

    await run.until('completed')
  })

  test('repeats a single attempt that has lost, so that the timers go on', async () => {
    const vendor = new Vendor(/wire/)
    const run = await afterOutage('parked', vendor, {
      async main(w) {
        await Promise.any([
          w.step('wire', vendor.apply('wire'), { retry: { maxAttempts: 1 } }),
          w.step('mail', () => {}),
        ])
        await w.sleep('settlement', '1s')
      },
    })

    await run.retry({ allow: ['duplicate'] })

    await run.until('completed')
  })

  test('does not insist on a step that has failed without an effect', async () => {
    const vendor = new Vendor(/pay/)
    const run = await afterOutage('compensated', vendor, {
      async main(w) {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.step(vendor.down ? 'pay' : 'pay-elsewhere', vendor.pay('pay'))
      },
    })

    await run.retry({ allow: ['compensated'] })

    await run.until('completed')
    assert.deepEqual(vendor.effects, ['debit', 'pay'])
  })

  test('lets a helper that has lost a race return to its step whose effect stands', async () => {
    const vendor = new Vendor(/pay/)
    const body: Body = async (w) => {
      const helper = async (): Promise<void> => {
        await w.step('debit', vendor.apply('debit'), vendor.undo)
        await w.step('fee', vendor.apply('fee'))
        await w.sleep('linger', '1h')
      }
      await Promise.race([helper(), w.sleep('limit', '1s')])
      await w.step('pay', vendor.pay('pay'), PIVOT)
      await w.step('receipt', vendor.apply('receipt'))
    }
    const run = await afterOutage('compensated', vendor, { main: body })
    await run.retry({ allow: ['compensated', 'handled'] })
    await run.until('completed')
    assert.deepEqual(vendor.effects.toSorted(), ['debit', 'fee', 'pay', 'receipt'])
  })

  test('is refused after `abandon`, which ends the whole tree', async () => {
    const vendor = new Vendor()
    const descend: Body = async (w) => {
      await w.step('book', vendor.apply(w.id), vendor.undo)
      await (w.id.endsWith('.1.1')
        ? w.sleep('linger', '1h')
        : w.child('next', item, { id: `${w.id}.1` }))
    }
    const run = await start(vendor, { main: descend, item: descend })
    await rig.time.advanceUntil(() => vendor.effects.length === 3)
    assert.equal((await abandonRun(operatorStore(rig.db), run.target, ANN)).children, 2)
    await run.child(1).child(1).until('abandoned')
    await assert.rejects(run.retry(), /abandoned/)
    assert.equal(vendor.effects.length, 3)
  })
})
