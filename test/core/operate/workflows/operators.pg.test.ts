/**
 * Tests the `holdfast workflows` commands and the functions behind them, while an instance is running.
 */
import assert from 'node:assert/strict'
import { userInfo } from 'node:os'
import { describe, test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { HoldfastError } from '../../../../src/core/base/errors/error.ts'
import { formatDetails } from '../../../../src/cli/workflows/format-workflow.ts'
import { showRun } from '../../../../src/core/operate/workflows/show-runs.ts'
import { retryRun } from '../../../../src/core/operate/repairs/retry-run.ts'
import { assertResultFits } from '../../../../src/core/operate/workflows/operator-results.ts'
import { serviceContextOf } from '../../../../src/services/host/host.ts'
import type { Assumption } from '../../../../src/core/operate/repairs/repair-request.ts'
import { on, workflow } from '../../../../src/core/model/workflows/workflow.ts'
import { runCli } from '../../../support/command-line.ts'
import { postgres } from '../../../support/databases.ts'
import { operatorStore } from '../../../../src/core/jobs/store.ts'
import { database, defaults, hotel, rooms, trips, WorkflowRig } from '../../workflows/rig.ts'
import { withVirtualClock } from '../../../conformance/work-queue/virtual-time.ts'

/** A step that cannot be compensated needs an operator after its first failure. */
const options = { ...defaults, retry: { maxDuration: '1ms' } } as const

const booking = workflow(trips, database, {
  ...options,
  events: { approved: on(hotel.approved, ({ tripId }) => tripId) },
  async run(w, { id, n, note = id }) {
    await w.call('reserve', rooms.reserve, { item: id }, { compensate: rooms.release })
    if (n > 0) await w.wait('review', 'approved', { timeout: '1h' })
    const { receipt } = await w.call('charge', rooms.charge, { item: note }, { pivot: true })
    await w.call('confirm', rooms.confirm, { item: receipt }, { compensate: false })
  },
})

function loseRequests(rig: WorkflowRig, lost: string): void {
  rig.intercept = (operation, send) =>
    operation === lost
      ? Promise.reject(new HoldfastError('HF_CONNECTION_LOST', { detail: 'no response' }))
      : send()
}

const details = (rig: WorkflowRig, id = 't1') => showRun(rig.trips, { name: 'trip', id })

async function untilParked(rig: WorkflowRig, id = 't1'): Promise<void> {
  await rig.time.advanceUntil(async () => (await details(rig, id)).status === 'parked')
}

async function show(rig: WorkflowRig, id = 't1'): Promise<string> {
  return stripVTControlCharacters(
    formatDetails({
      waitsFor: [],
      canDismiss: false,
      isDismissed: false,
      service: 'trips',
      ...(await details(rig, id)),
    }),
  )
}

function retry(rig: WorkflowRig, outcome?: Assumption['outcome'], result?: string) {
  const assumption = outcome && { outcome, result, step: undefined }
  return retryRun(
    operatorStore(rig.trips),
    { name: 'trip', id: 't1', assumption },
    { actor: 'ann' },
  )
}

function cli(rig: WorkflowRig, ...args: string[]) {
  return runCli(['workflows', ...args, 'test/core/workflows/release'], {
    DATABASE_URL_TRIPS: withVirtualClock(rig.url ?? ''),
  })
}

describe('holdfast workflows', () => {
  test('a compensation that always fails is listed, explained and retried', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    const id = 't\u001B[2J\nforged'
    loseRequests(rig, 'release')
    await rig.start(booking, { id, note: 'full\u009B\u202E' })
    await rig.start(booking, { id: 'waits', n: 1 })
    await untilParked(rig, id)

    const list = await cli(rig, 'list', '--status', 'parked')
    assert.equal(list.code, 1)
    assert.match(list.out, /^trips:trip {2}t\\u001b\[2J\\nforged {2}parked {2}at reserve/i)
    assert.match(list.out, /error {2}The compensation of step 'reserve' .*needs an operator/)
    assert.doesNotMatch(list.out, /waits/)

    loseRequests(rig, 'nothing')
    assert.equal((await cli(rig, 'retry', 'trips:trip', id, '--reason', 'hotel\nis back')).code, 0)
    await rig.until(booking, id)
    assert.match((await cli(rig, 'list', '--status', 'all')).out, /compensated .*\n +cause {2}\S/)
    const { out } = await cli(rig, 'show', 'trip', id)
    assert.match(
      out,
      /done +reserve .*\n +result +{"room":.*\n.*failed +charge .*\n.*compensated +reserve +hotel.release/,
    )
    assert.ok(out.includes(`${userInfo().username}  retry  hotel\\nis back`), out)
    for (const unsafe of ['\u001B', '\u009B', '\u202E', '\nforged'])
      assert.ok(!out.includes(unsafe))
  })

  test('list prints the error from the first failure', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      retry: ['1h'],
      run: (w) => w.call('charge', rooms.charge, { item: 't1' }, { pivot: true }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    loseRequests(rig, 'charge')
    await rig.start(declared, { id: 't1' })
    await rig.untilWaiting('t1', 'charge')

    const { code, out } = await cli(rig, 'list')
    assert.equal(code, 0)
    assert.match(out, /retrying.*\n {4}error {2}.*'charge'.*no response/)
    assert.match(await show(rig), /retrying +charge .*\(1 failed attempt, next at/)
  })

  test('show and --assume distinguish a compensation from its step', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    loseRequests(rig, 'release')
    await rig.start(booking, { id: 't1', note: 'full' })
    await untilParked(rig)
    const assume = (outcome: string) =>
      cli(rig, 'retry', 'trip', 't1', '--assume', outcome, '--reason=checked')

    assert.match(await show(rig), /done +reserve [^]*parked +reserve .*\(\d+ failed attempt/)
    assert.match((await assume('failed')).errors, /is already being compensated[^]*by hand/)
    assert.match(
      (await assume('succeeded')).out,
      /compensation of reserve is recorded as succeeded/,
    )
    await rig.until(booking, 't1')

    const out = await show(rig)
    assert.match(out, /done +reserve [^]*compensated +reserve .*\(An operator .* was undone\)/)
    assert.match(out, /assume that the compensation of 'reserve' succeeded/)
  })

  test('the function receives the result of a pivot that is assumed to have succeeded', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    loseRequests(rig, 'charge')
    await rig.start(booking, { id: 't1' })
    await untilParked(rig)
    const assume = (...args: string[]) =>
      cli(rig, 'retry', 'trip', 't1', '--assume=succeeded', '--reason=checked', ...args)

    await assert.rejects(retry(rig, 'succeeded'), /needs the result of step 'charge'/)
    assert.match((await assume('--step=reserve', '--result=null')).errors, /no such failing step/)
    await assert.rejects(
      assertResultFits(
        rig.trips,
        serviceContextOf(rig.firstInstance),
        { name: 'trip', id: 't1' },
        { outcome: 'succeeded', result: '{"reciept":"r7"}', step: undefined },
      ),
      /step 'charge': the operator's result does not match the output of .*receipt/,
    )
    assert.equal(
      (
        await assume(
          '--step=charge',
          '--result={"receipt":"r7","at":{"~date":"2030-01-31T12:00:00Z"}}',
        )
      ).code,
      0,
    )
    const charge = (await details(rig)).entries.find(({ name }) => name === 'charge')
    assert.match(
      charge?.step.state === 'succeeded' ? charge.step.output : '',
      /{"~date":"2030-01-31T12:00:00.000Z"}/,
    )

    assert.equal((await rig.until(booking, 't1')).status, 'completed')
    assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'confirm r7'])
    assert.equal((await details(rig)).pivot, 'passed')
  })

  test('list pages, and finds events that no run has consumed', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    await rig.deliver('approved', 'a')
    await rig.deliver('approved', 'b')
    await rig.start(booking, { id: 'b' })
    await rig.until(booking, 'b')
    await rig.deliver('approved', 'c')

    const filter = ['--status=unmatched', '--name=trip', '--after=c', '--limit=1', '--json']
    const { code, out } = await cli(rig, 'list', ...filter)

    const { runs, hasMore } = JSON.parse(out)
    assert.deepEqual([code, hasMore, runs.length], [0, true, 1])
    assert.partialDeepStrictEqual(runs[0], { id: 'b', status: 'completed', events: 1 })
  })

  test('runs can be checked and canceled with the code of a release that does not fit', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    await rig.start(booking, { id: 't1', n: 1 })
    await rig.untilWaiting('t1', 'review')
    const unfit = await cli(rig, 'check')
    assert.equal(unfit.code, 1)
    assert.match(
      unfit.out,
      /^trips:trip {2}t1\n.*not in this code's `workflows`.*storedName: 'trip'`.*--other trip`\nChecked 1 run/,
    )
    const doctor = await runCli(['doctor', '--json', 'test/core/workflows/release'], {
      DATABASE_URL_TRIPS: withVirtualClock(rig.url ?? ''),
    })
    // The release would start, and would leave the run alone.
    assert.match(doctor.out, /"check":"workflows",[^}]*"pass"/)

    const canceled = await cli(rig, 'cancel', 'trip', 't1', '--by=bob', '--reason=fraud', '--json')

    assert.equal(JSON.parse(canceled.out).result, 'canceled')
    assert.equal((await rig.until(booking, 't1')).failure?.message, 'Canceled by bob: fraud')
    assert.match((await cli(rig, 'cancel', 'trip', 't1')).out, /has already been compensated/)
    assert.deepEqual(
      (await details(rig)).audit.map(({ action }) => action),
      ['cancel'],
    )
    assert.equal((await cli(rig, 'check')).code, 0)
  })

  test('incorrect usage exits with 2 and changes nothing', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    await rig.start(booking, { id: 't1' })
    await rig.until(booking, 't1')

    for (const [args, message] of [
      [['cancel', 'trp', '--all'], /unknown workflow 'trp'/],
      [['retry', 'trip', 't1', '--assume=failed'], /--assume needs --reason/],
      [['retry', 'trip', 't1', '--result=1'], /--result needs --assume succeeded/],
      [['abandon', 'trip', 't1'], /needs --reason/],
      [['cancel', 'trip', 't1'], /has already ended as completed/],
    ] as const) {
      const { code, errors } = await cli(rig, ...args)
      assert.equal(code, 2)
      assert.match(errors, message)
    }
    assert.deepEqual((await details(rig)).audit, [])
  })
})

describe('an operator', () => {
  test('can record that a pivot with an unknown outcome failed', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    loseRequests(rig, 'charge')
    await rig.start(booking, { id: 't1' })
    await untilParked(rig)

    await retry(rig, 'failed')

    assert.equal((await rig.until(booking, 't1')).status, 'compensated')
    assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'release t1'])
    assert.equal((await details(rig)).pivot, undefined)
  })

  test('sees the outcome of each step that was compensated', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      retry: { maxAttempts: 1 },
      async run(w, { id }) {
        await w.transaction('note', () => {}, { compensate: () => {} })
        await w.call('reserve', rooms.reserve, { item: id }, { compensate: rooms.release })
      },
      onCompensated() {},
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 'full' })
    await rig.until(declared, 'full')
    loseRequests(rig, 'reserve')
    await rig.start(declared, { id: 'lost' })
    await rig.until(declared, 'lost')

    assert.match(
      await show(rig, 'full'),
      /done +note .*\n.*failed +reserve.*\n.*compensated +reserve.*\n.*compensated +note.*\n.*compensated +\(onCompensated\)/,
    )
    assert.match(await show(rig, 'lost'), /unknown +reserve[^]*compensated +reserve/)
  })

  test('can record that the compensation after a handled business error succeeded', async () => {
    const declared = workflow(trips, database, {
      ...options,
      async run(w) {
        await w
          .call('reserve', rooms.reserve, { item: 'full' }, { compensate: rooms.release })
          .catch(() => {})
        await w.call('confirm', rooms.confirm, { item: 'trip' }, { pivot: true })
      },
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    loseRequests(rig, 'release')
    await rig.start(declared, { id: 't1' })
    await untilParked(rig)
    assert.match(await show(rig), /failed +reserve.*\n.*parked +reserve/)

    await retry(rig, 'succeeded')

    assert.equal((await rig.until(declared, 't1')).status, 'completed')
    assert.match(await show(rig), /failed +reserve[^]*compensated +reserve/)
  })

  test('undoes nothing by failing a step after the pivot, and can retry its business error', async () => {
    let item = 'full'
    const declared = workflow(trips, database, {
      ...options,
      async run(w) {
        await w.call('charge', rooms.charge, { item: 't1' }, { pivot: true })
        // Changing `item` stands for a deploy that corrects the input.
        await w.call('confirm', rooms.confirm, { item }, { compensate: false })
      },
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })
    await untilParked(rig)

    await retry(rig, 'failed')
    await untilParked(rig)
    item = 'corrected'
    await retry(rig)
    await rig.until(declared, 't1')

    assert.equal((await rig.lines('hotel')).at(-1), 'confirm corrected')
    await assert.rejects(retry(rig), /already ended/)
  })
})

test('abandon names the steps that may remain, and fences the worker', async () => {
  await using rig = await WorkflowRig.open(postgres, booking)
  using call = rig.hold('charge')
  await rig.start(booking, { id: 't1' })
  await rig.time.advanceThrough(call.reached)

  const { code, out, errors } = await cli(rig, 'abandon', 'trip', 't1', '--reason=refunded by hand')
  assert.equal(code, 0, errors)
  call.open()
  const ended = `select from hf.job where run_id = 't1' and expires_at is not null`
  await rig.time.advanceUntil(async () => (await rig.trips.query(ended)).rowCount === 1)
  await rig.time.advanceUntil(async () => (await rig.lines('hotel')).length > 1)

  assert.match(out, /abandoned\n.*were not undone: reserve, charge/)
  assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'charge t1'])
  assert.equal(await rig.cancel(booking, 't1'), 'too-late')
  const { status, audit } = await details(rig)
  assert.deepEqual([status, audit.map(({ action }) => action)], ['abandoned', ['abandon']])
})
