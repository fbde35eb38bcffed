/**
 * Tests which releases may start, and what becomes of parked runs and of renamed workflows.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { workflow } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../../support/command-line.ts'
import { openDeploys, withSteps } from './deploy-rig.ts'
import { renamed } from './renamed/jobs.ts'
import { eventually } from '../../support/eventually.ts'
import { quick, startRepairs } from '../operate/repairs/rig.ts'

const REFUSED = { code: 'HF_WORKFLOW_RELEASE_REFUSED' }
const [first, second] = [withSteps('a w'), withSteps('a b w')]

const cli = (url: string, ...words: string[]) =>
  runCli([...words, 'test/core/workflows/renamed'], { DATABASE_URL: url })

describe('starts', () => {
  test('a breaking change outside `run` is refused, unless no worker is left', async (t) => {
    const rig = await openDeploys(t)
    await rig.begin(first, 'r1')
    await rig.begin(first)

    for (const next of [second, withSteps('a w', { input: z.uuid() })])
      await assert.rejects(rig.start([next]), REFUSED)
    await rig.sql(`update hf.workflow_start set started_at = started_at - interval '1 minute'`)
    await assert.rejects(rig.start([second]), REFUSED)

    await rig.sql(`update hf.job_worker set seen_at = now() - interval '1 minute'`)
    await rig.start([second])
  })

  test('finished runs tell new code from that of the last week', async (t) => {
    const rig = await openDeploys(t)
    await rig.begin(first, 'r1')
    await rig.finish(first, 'r1')
    await rig.begin(first)
    await rig.sql(`update hf.workflow_start set started_at = started_at - interval '8 days'`)
    await rig.begin(first, 'r2')

    await assert.rejects(rig.start([second]), REFUSED)
    assert.equal((await rig.sql('table hf.workflow_start')).length, 2)
  })

  test('a known HOLDFAST_RELEASE starts even if its function is not deterministic', async (t) => {
    const rig = await openDeploys(t)
    await (await rig.start([first], 'v1')).workflows.start(first, 'r1')
    await rig.until('r1', 'scheduled')

    await assert.rejects(rig.start([second], 'v2'), REFUSED)
    await rig.start([second], 'v1')
  })

  test('checked-release-replays-nothing: a named release replays runs only after other code has started', async (t) => {
    const rig = await openDeploys(t)
    let executions = 0
    const input = z.string().refine(() => (executions += 1))
    const counted = withSteps('a w', { input })
    const replays = async (release: string): Promise<boolean> => {
      executions = 0
      await (await rig.start([counted], release)).drain()
      return executions > 0
    }
    await rig.begin(counted, 'r1')

    for (const [release, expected] of [
      ['v1', true],
      ['v1', false],
      ['v2', true],
      ['v1', true],
    ] as const)
      assert.equal(await replays(release), expected)
  })

  test('a breaking change outside `run` is also refused after a start that has replayed nothing', async (t) => {
    const rig = await openDeploys(t)
    await (await rig.start([first], 'v1')).workflows.start(first, 'r1')
    await rig.until('r1', 'scheduled')
    await rig.start([first], 'v1')

    await assert.rejects(rig.start([second], 'v2'), REFUSED)
  })

  test('one workflow is rolled back beside a new one, and only a lasting misfit is an error', async (t) => {
    const rig = await openDeploys(t)
    await rig.begin(first, 'r1')
    await rig.finish(first, 'r1')
    await rig.begin(second, 'r2')
    const reports = () => rig.logs.filter((line) => line.endsWith('workflow parked'))

    const { workflows } = await rig.start([first, withSteps('w', { name: 'other' })])
    assert.deepEqual(reports(), ['warn workflow parked'])

    await rig.sql(
      `update hf.job set retrying_since = now() - interval '11 minutes' where run_id = 'r2'`,
    )
    await workflows.send(first, 'r2', 'go', {})
    await eventually(() => reports().includes('error workflow parked'))
  })

  test('a parked run that is being offered stays parked, and fails no check', async (t) => {
    const rig = await openDeploys(t)
    const broken = withSteps('a a')
    const worker = await rig.start([broken])
    await worker.workflows.start(broken, 'r1')
    await rig.until('r1', 'parked')
    await worker.drain()
    await rig.sql(`update hf.job set status = 'ready', wake_at = now()`)

    const check = await cli(rig.url, 'workflows', 'check')
    assert.match(`${check.code} ${check.out}`, /^0 .*r1 {2}already parked/)
    assert.match(
      (await cli(rig.url, 'workflows', 'list', '--status=parked')).out,
      /r1.*used twice/s,
    )
    await (await rig.start([withSteps('', { run: async () => {} })])).drain()

    const { workflows } = await rig.start([first])
    await rig.until('r1', 'scheduled')
    assert.equal((await workflows.get(first, 'r1'))?.error, undefined)
  })

  test('the check prints a problem once for all runs that have it', async (t) => {
    const rig = await openDeploys(t)
    const old = withSteps('z w')
    const worker = await rig.start([old])
    for (const id of 'abcdefg') await worker.workflows.start(old, id)
    await worker.settle()
    await worker.drain()

    const { out } = await cli(rig.url, 'workflows', 'check')
    assert.match(out, /^\S+ {2}7 runs: (?:\w, ){5}\.{3}.*\n.*\nChecked 7 runs/)
  })

  test('a renamed parent and child keep their IDs, events and keys, also after a rollback', async (t) => {
    const rig = await openDeploys(t)
    const keys: string[] = []
    const declare = (suffix: string) => {
      const named = (name: string) => ({ name: name + suffix, storedName: name })
      const child = withSteps('w', named('leg'))
      const parent = workflow({
        ...named('trip'),
        input: z.string(),
        id: (id) => id,
        run: (w) =>
          Promise.all([
            w.child('leg', child, 'c1'),
            w.step('pay', ({ idempotencyKey, retryAfter }) => {
              keys.push(idempotencyKey)
              return suffix === '' ? retryAfter('1s') : undefined
            }),
          ]),
      })
      return [parent, child] as const
    }
    const [before, after] = [declare(''), declare('-v2')]
    const old = await rig.start(before)
    await old.workflows.start(before[0], 'p1')
    await rig.until('c1', 'scheduled')
    await old.drain()
    const attempts = keys.length

    const next = await rig.start(after)
    assert.equal((await next.workflows.start(after[0], 'p1')).isNew, false)
    await eventually(() => keys.length > attempts)
    await rig.start(before)
    await next.workflows.send(after[1], 'c1', 'go', {})
    await next.drain()

    await rig.until('p1', 'completed')
    assert.deepEqual([attempts > 0, new Set(keys).size], [true, 1])
    await assert.rejects(rig.start([...before, ...after]), /both use the name 'trip'/)
  })

  test('commands accept both names of a renamed workflow', async (t) => {
    const rig = await openDeploys(t)
    await rig.begin(withSteps('w'), 'r1')

    for (const name of [renamed.name, renamed.storedName])
      assert.match((await cli(rig.url, 'workflows', 'show', name, 'r1')).out, /\btransfer {2}r1/)
  })
})

const RELEASE = 'test/core/jobs/receipts'

test('`workflows check` fails for every name with open runs that the release lacks, unless `--other` has it', async () => {
  const payout = workflow({ ...quick, name: 'payout', run: (w) => w.sleep('month', '30d') })
  const parked = workflow({
    ...quick,
    name: 'parked',
    run: () => Promise.reject(new TypeError('a bug')),
  })
  const ended = workflow({ ...quick, name: 'ended', async run() {} })
  await using app = await startRepairs([payout, parked, ended])
  for (const each of [payout, parked, ended]) await app.worker.workflows.start(each, 'p1')
  await app.until(parked, 'p1', 'parked')
  await app.until(ended, 'p1', 'completed')
  const check = async (...others: string[]): Promise<string> => {
    const options = others.map((name) => `--other=${name}`)
    const { code, out } = await runCli(['workflows', 'check', RELEASE, ...options], {
      DATABASE_URL: app.url,
    })
    return `${code} ${out}`
  }

  assert.match(await check('parked'), /^1 payout {2}p1\n.*storedName: 'payout'.*--other payout/)
  assert.match(await check('payout'), /^1 parked {2}p1\n/)
  assert.match(await check('payout', 'parked'), /^0 /)
})
