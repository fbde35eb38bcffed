/**
 * Tests the `holdfast workflows` commands and the functions behind them, while an instance is running.
 */
import assert from 'node:assert/strict'
import { userInfo } from 'node:os'
import { describe, test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { formatDetails } from '../../../packages/holdfast/src/cli/workflows/format-workflow.ts'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import { workflow } from '../../../packages/holdfast/src/model/index.ts'
import {
  retryWorkflow,
  setWorkflowPaused,
  showWorkflow,
} from '../../../packages/holdfast/src/features/workflows/index.ts'
import { runCli } from '../../support/command-line.ts'
import { postgres } from '../../support/databases.ts'
import { database, defaults, eventually, hotel, rooms, WorkflowRig, trips } from './rig.ts'

const input = ({ id }: { readonly id: string }) => ({ item: id })
const operator = { actor: 'ann' }
const target = { name: 'trip', id: 't1' }

/** A step that cannot be compensated needs an operator after its first failure. */
function declare(confirmed: () => string = () => 'trip') {
  return workflow(trips, database, {
    ...defaults,
    retry: { maxDuration: '1ms' },
    steps: (steps) =>
      steps
        .call('reserve', rooms.reserve, { input, compensate: rooms.release })
        .waitFor('review', hotel.approved, {
          if: ({ state }) => state.n > 0,
          id: (event) => event.tripId,
          timeout: '1h',
        })
        .pivot('charge', rooms.charge, { input: ({ state }) => ({ item: state.note ?? state.id }) })
        .call('confirm', rooms.confirm, { input: () => ({ item: confirmed() }) }),
  })
}

const booking = declare()

function loseRequests(rig: WorkflowRig, lost: string): void {
  rig.intercept = (operation, send) =>
    operation === lost
      ? Promise.reject(new HoldfastError('HF_CONNECTION_LOST', { detail: 'no response' }))
      : send()
}

async function untilStuck(rig: WorkflowRig, id: string): Promise<void> {
  await rig.until(booking, id, ({ stuckReason }) => stuckReason !== undefined)
}

async function show(rig: WorkflowRig, id: string): Promise<string> {
  const details = await showWorkflow(rig.trips, 'trip', id)
  return stripVTControlCharacters(formatDetails({ service: 'trips', ...details }))
}

function cli(rig: WorkflowRig, ...args: string[]) {
  return runCli(['workflows', ...args, 'test/features/workflows/release'], {
    DATABASE_URL_TRIPS: rig.url ?? '',
  })
}

describe('holdfast workflows', { concurrency: 3 }, () => {
  test('a compensation that always fails is listed, explained and retried', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    const id = 't\u001B[2J\nforged'
    loseRequests(rig, 'release')
    await rig.start(booking, { id, note: 'full\u009B\u202E' })
    await rig.start(booking, { id: 'waits', n: 1 })
    await untilStuck(rig, id)

    const list = await cli(rig, 'list', '--status', 'stuck')
    assert.equal(list.code, 1)
    assert.match(list.out, /^trips:trip {2}t\\u001b\[2J\\nforged {2}compensating {2}at reserve/i)
    assert.match(list.out, /stuck {2}The compensation of step 'reserve' .* needs an operator/)
    assert.doesNotMatch(list.out, /waits/)

    loseRequests(rig, 'nothing')
    assert.equal((await cli(rig, 'retry', 'trips:trip', id, '--reason', 'hotel\nis back')).code, 0)
    await rig.until(booking, id)
    const { out } = await cli(rig, 'show', 'trip', id)
    assert.match(
      out,
      /done +reserve\n.*skipped +review\n.*failed +charge .*\n.*compensated +reserve/,
    )
    assert.ok(out.includes(`${userInfo().username}  retry  hotel\\nis back`), out)
    for (const unsafe of ['\u001B', '\u009B', '\u202E', '\nforged'])
      assert.ok(!out.includes(unsafe))
  })

  test('list prints the error and the number of attempts from the first failure', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      steps: (steps) => steps.pivot('charge', rooms.charge, { input }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    loseRequests(rig, 'charge')
    using first = rig.hold('charge')
    await rig.start(declared, { id: 't1' })
    await first.reached
    assert.deepEqual((await showWorkflow(rig.trips, 'trip', 't1')).failingSteps, [])
    // The pause prevents a second attempt.
    await setWorkflowPaused(rig.trips, target, { isPaused: true }, operator)
    first.open()
    await rig.untilWaiting('t1', 'charge')

    const { code, out } = await cli(rig, 'list')
    assert.equal(code, 0)
    assert.match(out, /\n {4}failing {2}Step 'charge' has failed once: .*no response/)
    assert.partialDeepStrictEqual(JSON.parse((await cli(rig, 'list', '--json')).out).workflows, [
      { stuckReason: null, failingSteps: [{ path: 'charge', isCompensation: false, attempts: 1 }] },
    ])
  })

  test('show and --assume distinguish a compensation from its step', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    loseRequests(rig, 'release')
    await rig.start(booking, { id: 't1', note: 'full' })
    await untilStuck(rig, 't1')
    const assume = (outcome: string) =>
      cli(rig, 'retry', 'trip', 't1', '--assume', outcome, '--reason=checked')

    const before = await show(rig, 't1')
    assert.match(before, /done +reserve\n[^]*compensating +reserve {2}\(\d+ failed attempt/)
    assert.doesNotMatch(before, /failing {2}/, 'the stuck reason is not repeated')
    assert.match((await assume('failed')).errors, /is compensating step 'reserve'[^]*undo the step/)
    assert.match(
      (await assume('succeeded')).out,
      /compensation of reserve is recorded as succeeded/,
    )
    await rig.until(booking, 't1')

    const out = await show(rig, 't1')
    assert.match(out, /done +reserve\n[^]*compensated +reserve {2}\(An operator .* was undone\)/)
    assert.match(out, /assume that the compensation of 'reserve' succeeded/)
    const help = await runCli(['workflows', 'retry', '--help'])
    assert.match(help.out.replaceAll(/\s+/g, ' '), /being compensated, .* has been undone/)
  })

  test('list pages, and finds events that no workflow has consumed', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    await rig.start(booking, { id: 'b' })
    await rig.until(booking, 'b')
    for (const id of ['a', 'b', 'c']) await rig.deliver('approved', id)

    const filter = ['--status=unmatched', '--name=trip', '--after=a', '--limit=1', '--json']
    const { code, out } = await cli(rig, 'list', ...filter)

    const { workflows, hasMore } = JSON.parse(out)
    assert.deepEqual([code, hasMore, workflows.length], [0, true, 1])
    assert.partialDeepStrictEqual(workflows[0], {
      id: 'b',
      status: 'completed',
      unconsumedEvents: 1,
    })
  })

  test('workflows can be paused, resumed and canceled with the code of a refused release', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    await rig.start(booking, { id: 't1', n: 1 })
    await rig.untilWaiting('t1', 'review')
    await assert.rejects(rig.addInstance([]), { code: 'HF_WORKFLOW_RELEASE_REFUSED' })
    const doctor = await runCli(['doctor', '--json', 'test/features/workflows/release'], {
      DATABASE_URL_TRIPS: rig.url ?? '',
    })
    assert.match(doctor.out, /"check":"workflows",[^}]*"fail",[^}]*does not declare it/)

    assert.match((await cli(rig, 'pause', 'trip', '--all')).out, /all workflows are paused/)
    await rig.addInstance([])
    assert.match((await cli(rig, 'resume', 'trip', '--all', '--concurrency=2')).out, /at most 2/)
    await cli(rig, 'pause', 'trip', 't1')
    const canceled = await cli(rig, 'cancel', 'trip', 't1', '--by=bob', '--reason=fraud', '--json')

    assert.equal(JSON.parse(canceled.out).result, 'canceled')
    assert.equal((await rig.until(booking, 't1')).failure?.message, 'Canceled by bob: fraud')
    const { audit } = await showWorkflow(rig.trips, 'trip', 't1')
    assert.deepEqual(
      audit.map(({ id, action }) => `${id} ${action}`),
      ['null pause', 'null resume with concurrency 2', 't1 pause', 't1 cancel'],
    )
  })

  test('cancel says if it has no effect yet, or comes after the compensation', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    await rig.start(booking, { id: 't1', n: 1 })
    await rig.untilWaiting('t1', 'review')
    await cli(rig, 'pause', 'trip', '--all')

    assert.match((await cli(rig, 'cancel', 'trip', 't1')).out, /recorded, but has no effect/)
    await cli(rig, 'resume', 'trip', '--all')
    await rig.until(booking, 't1')
    assert.match((await cli(rig, 'cancel', 'trip', 't1')).out, /has already been compensated/)
  })

  test('incorrect usage exits with 2 and changes nothing', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    await rig.start(booking, { id: 't1' })
    await rig.until(booking, 't1')

    for (const [args, message] of [
      [['pause', 'trp', '--all'], /unknown workflow 'trp'. Known workflows: trips:trip/],
      [['resume', 'trip', 't1', '--concurrency=2'], /--concurrency needs --all/],
      [['retry', 'trip', 't1', '--assume=failed'], /--assume needs --reason/],
      [['cancel', 'trip', 't1'], /has passed its pivot or completed/],
    ] as const) {
      const { code, errors } = await cli(rig, ...args)
      assert.equal(code, 2)
      assert.match(errors, message)
    }
    assert.deepEqual((await showWorkflow(rig.trips, 'trip', 't1')).audit, [])
  })
})

describe('an operator', { concurrency: 4 }, () => {
  for (const [assume, status, last] of [
    ['succeeded', 'completed', 'confirm trip'],
    ['failed', 'compensated', 'release t1'],
  ] as const) {
    test(`can record that a pivot with an unknown outcome ${assume}`, async () => {
      await using rig = await WorkflowRig.open(postgres, booking)
      loseRequests(rig, 'charge')
      await rig.start(booking, { id: 't1' })
      await untilStuck(rig, 't1')

      await retryWorkflow(rig.trips, { ...target, assume }, operator)

      assert.equal((await rig.until(booking, 't1')).status, status)
      assert.deepEqual(await rig.lines('hotel'), ['reserve t1', last])
      const { progress } = await showWorkflow(rig.trips, 'trip', 't1')
      assert.equal(progress?.pivot, assume === 'succeeded' ? 'passed' : undefined)
    })
  }

  test('sees the outcome of each step that was compensated', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      retry: { maxAttempts: 1 },
      steps: (steps) =>
        steps
          .local('note', () => {}, { compensate: () => {} })
          .call('reserve', rooms.reserve, { input, compensate: rooms.release }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 'full' })
    await rig.until(declared, 'full')
    loseRequests(rig, 'reserve')
    await rig.start(declared, { id: 'lost' })
    await rig.until(declared, 'lost')

    assert.match(await show(rig, 'full'), /done +note\n[^]*failed +reserve[^]*compensated +reserve/)
    assert.match(await show(rig, 'lost'), /unknown +reserve[^]*compensated +reserve/)
  })

  test('can record that the compensation after a handled business error succeeded', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      steps: (steps) =>
        steps
          .call('reserve', rooms.reserve, {
            input,
            compensate: rooms.release,
            onRefused: () => ({ n: 1 }),
          })
          .pivot('confirm', rooms.confirm, { input: () => ({ item: 'trip' }) }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    loseRequests(rig, 'release')
    using release = rig.hold('release')
    await rig.start(declared, { id: 'full' })
    await release.reached
    const full = { name: 'trip', id: 'full' }
    await setWorkflowPaused(rig.trips, full, { isPaused: true }, operator)
    release.open()
    await rig.untilWaiting('full', 'reserve')
    assert.match(await show(rig, 'full'), /failed +reserve.*\n.*compensating +reserve/)

    await retryWorkflow(rig.trips, { ...full, assume: 'succeeded' }, operator)
    await setWorkflowPaused(rig.trips, full, { isPaused: false }, operator)

    assert.equal((await rig.until(declared, 'full')).status, 'completed')
    assert.match(await show(rig, 'full'), /failed +reserve.*\n.*compensated +reserve/)
  })

  test('cannot fail a step after the pivot, but can retry its business error', async () => {
    let item = 'full'
    const declared = declare(() => item)
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })
    await untilStuck(rig, 't1')

    await assert.rejects(
      retryWorkflow(rig.trips, { ...target, assume: 'failed' }, operator),
      /pivot/,
    )
    item = 'corrected'
    await retryWorkflow(rig.trips, target, operator)
    await rig.until(declared, 't1')

    assert.equal((await rig.lines('hotel')).at(-1), 'confirm corrected')
    await assert.rejects(retryWorkflow(rig.trips, target, operator), /already finished/)
  })

  test('can pause a workflow, which finishes its step and starts no other', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    using call = rig.hold('reserve')
    await rig.start(booking, { id: 't1' })
    await call.reached
    await setWorkflowPaused(rig.trips, target, { isPaused: true }, operator)
    call.open()
    await rig.untilWaiting('t1', 'charge')
    assert.deepEqual(await rig.lines('hotel'), ['reserve t1'])

    await setWorkflowPaused(rig.trips, target, { isPaused: false }, operator)
    assert.equal((await rig.until(booking, 't1')).status, 'completed')
  })

  test('sees a workflow that no instance runs as stuck', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await rig.insert(booking, { id: 't1' })
    await rig.trips.query(
      `update hf.workflow set is_ready = false, wake_at = now() - interval '6 minutes',
         updated_at = now() - interval '6 minutes'`,
    )

    assert.match(
      (await showWorkflow(rig.trips, 'trip', 't1')).stuckReason ?? '',
      /No instance runs it/,
    )
  })
})

// It runs alone, because its command must finish within the deadline of the held call.
test('abandon needs a reason, names the steps that may remain, and fences the worker', async () => {
  await using rig = await WorkflowRig.open(postgres, booking)
  assert.match((await cli(rig, 'abandon', 'trip', 't1')).errors, /needs --reason/)
  using call = rig.hold('charge')
  await rig.start(booking, { id: 't1' })
  await call.reached

  const { code, out, errors } = await cli(rig, 'abandon', 'trip', 't1', '--reason=refunded by hand')
  assert.equal(code, 0, errors)
  call.open()
  await eventually(() => rig.count('claim-lost') + rig.count('completed') > 0)

  assert.match(out, /abandoned\n.*were not undone: reserve, charge/)
  assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'charge t1'])
  assert.equal(await rig.cancel(booking, 't1'), 'too-late')
  const { status, audit } = await showWorkflow(rig.trips, 'trip', 't1')
  assert.deepEqual([status, audit.map(({ action }) => action)], ['abandoned', ['abandon']])
  await rig.addInstance([])
})
