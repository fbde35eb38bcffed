/**
 * One scenario for each row of the migration guide. It runs once for each cell of its row, and expects the same of
 * every queue, except where the guide states a difference.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../../support/eventually.ts'
import { ROWS } from './guide.ts'
import type { Trial } from './trial.ts'

/** `start` begins another trial on the same kind of queue, with other options. */
type Scenario = (trial: Trial, start: (code: string) => Promise<Trial>) => Promise<unknown>

const HOUR_MS = 3_600_000

/** Returns the code of another row for the same queue. */
function codeOf(title: string, { queueName }: Trial): string {
  const { cells = [] } = ROWS.find((row) => row.title === title) ?? {}
  return (
    cells.find(({ queue }) => queue === queueName)?.code ?? assert.fail(`No cell in '${title}'.`)
  )
}

/** Runs a job that throws until it has failed for good, and returns its ID. */
async function exhaust(trial: Trial, attempts: number): Promise<string> {
  const id = await trial.add('throws')
  await trial.work()
  await trial.finish(id)
  assert.equal(trial.seen.started.length, attempts)
  return id
}

async function runDue(trial: Trial): Promise<string[]> {
  await trial.work()
  await trial.settle()
  return trial.seen.started
}

async function assertDueAfterAnHour(trial: Trial, id: string, beforeMs: number): Promise<void> {
  const startMs = (await trial.dueMs(id)) - HOUR_MS
  // The queues round their times.
  assert.ok(beforeMs - 1000 <= startMs && startMs <= Date.now() + 1000)
}

/** Holds a job for each of the keys, and checks how many of them run at once. */
async function assertRunningMax(trial: Trial, max: number, keys: string): Promise<void> {
  const release = trial.hold()
  for (const key of keys) await trial.add(key, { key })
  await eventually(() => trial.seen.running >= max)
  // A queue that ignored the limit would now start another job. A slow machine can only hide that, and not fail here.
  await sleep(600)
  release()
  await eventually(() => trial.seen.started.length === keys.length)
  assert.equal(trial.seen.runningMax, max)
}

/** Enqueues a job, and a duplicate in each phase of its life. Returns those that have run. */
export async function runDuplicates(trial: Trial): Promise<string[]> {
  const extra = trial.queueName === 'Holdfast' ? { uniqueKey: 'key' } : {}
  const delayed = `${trial.code}, ${codeOf('Delay', trial)}`
  const add = (label: string, options = trial.code) =>
    trial.isCall ? trial.call({ label }) : trial.add(label, { options, extra })
  await add('first', delayed)
  await add('waiting', delayed)
  const release = trial.hold()
  await trial.skipDelays()
  await trial.work()
  await eventually(() => trial.seen.running > 0)
  await add('running')
  release()
  await trial.settle()
  await add('ended')
  await trial.settle()
  return trial.seen.started
}

async function assertCancelsWaiting(trial: Trial): Promise<void> {
  await trial.call({ id: await trial.add('canceled') })
  await trial.add('kept')
  assert.deepEqual(await runDue(trial), ['kept'])
}

/** Makes the call while a job is running that then throws. Returns true if the job is not retried. */
async function cancelRunning(trial: Trial): Promise<boolean> {
  const release = trial.hold()
  const options = trial.queueName === 'BullMQ' ? 'attempts: 2' : ''
  const id = await trial.add('throws', { options })
  await eventually(() => trial.seen.running > 0)
  await trial.call({ id }).catch((error: Error) => assert.match(error.message, /locked/))
  release()
  const isRetried = () => trial.seen.started.filter((label) => label === 'throws').length > 1
  await eventually(async () => {
    await trial.skipDelays()
    return isRetried() || trial.hasEnded(id)
  })
  return !isRetried()
}

/** The scenarios, by the title of their row. */
export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'Default attempts': (trial) => exhaust(trial, Number(trial.code)),
  'Three attempts': (trial) => exhaust(trial, 3),
  async 'One retry after an hour'(trial) {
    const beforeMs = Date.now()
    const id = await trial.add('throws')
    assert.deepEqual(await runDue(trial), ['throws'])
    await assertDueAfterAnHour(trial, id, beforeMs)
    await trial.finish(id)
    assert.equal(trial.seen.started.length, 2)
  },
  async 'Time limit'(trial) {
    const id = await trial.add('hangs')
    await trial.work()
    await trial.finish(id)
    assert.equal(trial.seen.timeouts, 1)
    assert.ok(trial.seen.started.length > 1)
  },
  async Delay(trial) {
    const beforeMs = Date.now()
    const id = await trial.add('later')
    assert.deepEqual(await runDue(trial), [])
    await assertDueAfterAnHour(trial, id, beforeMs)
  },
  async 'Low priority'(trial) {
    await trial.add('low')
    await trial.add('normal', { options: '' })
    await trial.work({ isSerial: true })
    await trial.settle()
    assert.deepEqual(trial.seen.started, ['normal', 'low'])
  },
  async 'Two at once per process'(trial) {
    await trial.work()
    await assertRunningMax(trial, 2, 'aaa')
  },
  async 'One at a time overall'(trial) {
    if (trial.isCall) await trial.call()
    await Promise.all([trial.work(), trial.work()])
    await assertRunningMax(trial, 1, 'ab')
  },
  async 'One at a time per key'(trial) {
    await Promise.all([trial.work(), trial.work(), trial.work()])
    await assertRunningMax(trial, 2, 'baa')
  },
  async 'Rate limit'(trial) {
    for (const label of 'abc') await trial.add(label)
    assert.equal((await runDue(trial)).length, 2)
  },

  async 'Dropped until the job starts'(trial) {
    assert.deepEqual(await runDuplicates(trial), ['first', 'running', 'ended'])
  },
  async 'Dropped until the job ends'(trial) {
    assert.deepEqual(await runDuplicates(trial), ['first', 'ended'])
  },
  async 'Used instead of a delayed job'(trial) {
    const whileRunning = trial.queueName === 'BullMQ' ? [] : ['running']
    assert.deepEqual(await runDuplicates(trial), ['waiting', ...whileRunning, 'ended'])
  },

  async Retry(trial, start) {
    const failing = await start(codeOf('Three attempts', trial))
    await failing.call({ id: await exhaust(failing, 3), text: trial.code })
    await eventually(() => failing.seen.started.length > 3)
  },
  async 'End a delay'(trial) {
    await trial.call({ id: await trial.add('later', { options: codeOf('Delay', trial) }) })
    assert.deepEqual(await runDue(trial), ['later'])
  },
  async 'Cancel unless running'(trial) {
    await assertCancelsWaiting(trial)
    assert.equal(await cancelRunning(trial), false)
  },
  async Cancel(trial) {
    await assertCancelsWaiting(trial)
    assert.equal(await cancelRunning(trial), true)
  },
  async Pause(trial) {
    await trial.call()
    await trial.add('paused')
    assert.deepEqual(await runDue(trial), [])
  },
  async Resume(trial) {
    await trial.call({ text: codeOf('Pause', trial) })
    await trial.add('resumed')
    await trial.call()
    assert.deepEqual(await runDue(trial), ['resumed'])
  },
  async 'Change concurrency'(trial) {
    await trial.work()
    // An administrator may also choose the highest value, which is Holdfast's default.
    await trial.call({ text: trial.code.replace('2', '20') })
    await trial.call()
    await trial.settle()
    await assertRunningMax(trial, 2, 'aaa')
  },
  async Schedule(trial) {
    for (const cron of ['0 4 29 2 *', '0 3 29 2 *']) await trial.call({ cron })
    const times = (await trial.occurrencesMs()).map((ms) => new Date(ms))
    const isLocal = trial.queueName === 'BullMQ'
    assert.deepEqual(
      times.map((time) => (isLocal ? time.getHours() : time.getUTCHours())),
      [3],
    )
  },
  async Unschedule(trial) {
    await trial.call({ text: codeOf('Schedule', trial), cron: '0 3 29 2 *' })
    await trial.call()
    assert.deepEqual(await trial.occurrencesMs(), [])
  },
}
