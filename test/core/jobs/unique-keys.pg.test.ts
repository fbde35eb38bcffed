/**
 * Tests the table of unique keys in `docs/library/jobs.md`: each mode, for each state of the earlier job.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Item } from '../../conformance/work-queue/driver.ts'
import { HOUR, log, readLog, SECOND, WorkRig } from '../../conformance/work-queue/rig.ts'
import { engines } from '../../support/databases.ts'
import { jobDriver } from './driver.ts'

const BROKEN = new Error('broken')

const unique = (label: string, options: Partial<Item> = {}): Item[] => [
  { label, uniqueKey: 'k', ...options },
]

interface Case {
  /** Brings the job `old` into the state. */
  readonly arrange: (rig: WorkRig) => Promise<unknown>
  /** What happens to `old` after `new` has been enqueued. */
  readonly proceed?: (rig: WorkRig) => Promise<unknown>
  /** The statuses of both jobs after the enqueue, or of the one that was joined, and the attempts from then on. */
  readonly ignore: readonly [statuses: string, attempts: string]
  readonly replace: Case['ignore']
}

const start = (rig: WorkRig) => rig.enqueue(unique('old'))
const startAnd = (change: Case['arrange']) => (rig: WorkRig) => start(rig).then(() => change(rig))
const inBoth = (...expected: Case['ignore']) => ({ ignore: expected, replace: expected })

const CASES: Readonly<Record<string, Case>> = {
  'is delayed': {
    arrange: (rig) => rig.enqueue(unique('old', { delay: '10m' })),
    ignore: ['scheduled', 'old'],
    replace: ['running', 'new'],
  },
  'is ready': {
    arrange: (rig) => rig.override({ pause: true }).then(() => start(rig)),
    ignore: ['ready', 'old'],
    replace: ['ready', 'new'],
  },
  'is blocked': {
    arrange: (rig) => rig.enqueue(unique('first')).then(() => start(rig)),
    ignore: ['blocked', 'old'],
    replace: ['blocked', 'new'],
  },
  'is running, and completes': { arrange: start, ...inBoth('running blocked', 'new') },
  'is running, and throws': {
    arrange: start,
    proceed: (rig) => rig.end('old', BROKEN),
    ignore: ['running blocked', 'old new'],
    replace: ['running blocked', 'new'],
  },
  'is running, and crashes': {
    arrange: start,
    proceed: (rig) => rig.crash(),
    ...inBoth('running blocked', 'old new'),
  },
  'waits for a retry': {
    arrange: startAnd((rig) => rig.end('old', BROKEN)),
    ignore: ['scheduled blocked', 'old new'],
    replace: ['canceled running', 'new'],
  },
  'is ready for a retry': {
    arrange: startAnd((rig) =>
      rig
        .override({ pause: true })
        .then(() => rig.end('old', BROKEN))
        .then(() => rig.retry('old')),
    ),
    ignore: ['ready ready', 'old new'],
    replace: ['canceled ready', 'new'],
  },
  'is parked, and an operator retries it': {
    arrange: startAnd((rig) =>
      rig.db.query('update hf.job set crashes = 5').then(() => rig.crash()),
    ),
    proceed: (rig) => rig.retry('old'),
    ignore: ['parked blocked', 'old new'],
    replace: ['canceled running', 'new'],
  },
  'has completed': {
    arrange: startAnd((rig) => rig.end('old')),
    ...inBoth('completed running', 'new'),
  },
  'has failed': {
    arrange: startAnd((rig) => rig.end('old', 'unstorable')),
    ...inBoth('failed running', 'new'),
  },
  'has failed, and an operator has retried it': {
    arrange: startAnd((rig) => rig.end('old', 'unstorable').then(() => rig.retry('old'))),
    ...inBoth('running blocked', 'new'),
  },
  'has failed, and an operator retries it later': {
    arrange: startAnd((rig) => rig.end('old', 'unstorable')),
    proceed: (rig) => rig.retry('old'),
    ...inBoth('failed running', 'new'),
  },
  'was canceled': {
    arrange: (rig) => rig.enqueue(unique('old', { delay: '10m' })).then(() => rig.cancel('old')),
    ...inBoth('canceled running', 'new'),
  },
  'was canceled, but is still running': {
    arrange: startAnd((rig) => rig.cancel('old')),
    ...inBoth('running blocked', 'new'),
  },
}

/** Completes all jobs, and checks that they run one at a time. */
async function finishAll(rig: WorkRig): Promise<void> {
  for (let round = 0; round < 5; round += 1) {
    await rig.time.advance(SECOND)
    const [label, ...others] = rig.running.keys()
    assert.deepEqual(others, [])
    if (label !== undefined) await rig.end(label)
    if ((await rig.db.query('select from hf.job where expires_at is null')).rowCount === 0) return
    await rig.time.advance(HOUR)
  }
  assert.fail('a job has not ended')
}

for (const engine of engines)
  for (const mode of ['ignore', 'replace'] as const)
    suite(`unique keys with '${mode}' on ${engine.name}`, () => {
      const driver = jobDriver(mode)
      const open = () => WorkRig.open(engine, driver, { retry: ['10m'] })

      for (const [state, { arrange, proceed, [mode]: expected }] of Object.entries(CASES))
        test(`the earlier job ${state}`, async () => {
          await using rig = await open()
          await arrange(rig)
          rig.takeStarted()
          await rig.enqueue(unique('new'))
          const labels = rig.idOf('old') === rig.idOf('new') ? ['old'] : ['old', 'new']
          const rows = await Promise.all(labels.map((label) => rig.read(label)))
          assert.equal(rows.map(({ status }) => status).join(' '), expected[0])
          await proceed?.(rig)
          await finishAll(rig)
          rig.assertStarted(expected[1])
        })

      test('a batch is merged, and a job can enqueue its successor in `complete`', async () => {
        await using rig = await open()
        await rig.enqueue([...unique('first'), ...unique('last')])
        const kept = mode === 'ignore' ? 'first' : 'last'
        await rig.end(kept, { commit: (tx) => driver.enqueue(tx, unique('next')) })
        await rig.assertItem(kept, 'completed')
        rig.assertStarted(`${kept} next`)
      })

      test("an operator's retry of several failed jobs with one key runs only the latest", async () => {
        await using rig = await open()
        for (const label of ['old', 'new']) {
          await rig.enqueue(unique(label))
          await rig.end(label, 'unstorable')
        }
        await driver.retry(rig.db)
        await finishAll(rig)
        rig.assertStarted('old new new')
      })

      test('an operator cannot undo a later job by retrying a failed one', async () => {
        await using rig = await open()
        await start(rig)
        await rig.end('old', 'unstorable')
        await rig.enqueue(unique('new'))
        await finishAll(rig)
        await driver.retry(rig.db)
        await finishAll(rig)
        rig.assertStarted('old new')
      })

      test('a job that is parked for its onFailed is followed, and still runs onFailed', async () => {
        let isBroken = true
        await using rig = await WorkRig.open(engine, driver, {
          onFailed: (tx, label) => (isBroken ? Promise.reject(BROKEN) : log(tx, label)),
        })
        await start(rig)
        await rig.end('old', 'unstorable')
        await rig.enqueue(unique('new'))
        await rig.assertItem('new', 'blocked')
        isBroken = false
        await finishAll(rig)
        rig.assertStarted('old new')
        assert.deepEqual(await readLog(rig.db), ['old'])
      })

      if (!engine.isConcurrent) return

      for (const end of ['commits', 'rolls back'])
        test(`a joined job does not start until the transaction ${end}`, async () => {
          await using rig = await WorkRig.open(engine, driver, {}, 0)
          await start(rig)
          await rig
            .whileOpen(
              (tx) => driver.enqueue(tx, unique('new')),
              async () => {
                await rig.addWorker()
                await rig.time.advance(2 * SECOND, 3)
                rig.assertStarted('')
                if (end === 'rolls back') throw BROKEN
              },
            )
            .catch((error: unknown) => assert.equal(error, BROKEN))
          await finishAll(rig)
          rig.assertStarted(mode === 'replace' && end === 'commits' ? 'new' : 'old')
        })

      for (const ending of ['done', BROKEN] as const)
        test(`a follow-up runs last if the earlier attempt ends during its transaction: ${String(ending)}`, async () => {
          await using rig = await open()
          await start(rig)
          await rig.whileOpen(
            (tx) => driver.enqueue(tx, unique('new')),
            async () => {
              await rig.end('old', ending)
              await rig.time.advance(2 * SECOND, 3)
            },
          )
          await finishAll(rig)
          const started = rig.takeStarted()
          assert.equal(started.at(-1), 'new')
          if (mode === 'replace') assert.deepEqual(started, ['old', 'new'])
        })
    })
