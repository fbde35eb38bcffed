/**
 * Every operator action that changes something writes exactly one audit entry, by every route.
 */
import assert from 'node:assert/strict'
import { userInfo } from 'node:os'
import { test } from 'node:test'
import { registerOperations } from '../../../src/core/operate/registry.ts'
import { eventually } from '../../support/eventually.ts'
import { isFull } from '../../support/level.ts'
import { PARK_OUTBOX_SQL } from '../../support/park-outbox.ts'
import { assertAuditedOnce, byCommand, CHANGES, type Request } from './changes.ts'
import { startOffice, TOKENS } from './rig.ts'
import { SERVICE_OPERATIONS } from '../../../src/serve/extensions.ts'

const OPERATIONS = [...registerOperations(SERVICE_OPERATIONS)]
const CHANGING = OPERATIONS.flatMap(([name, { isChange }]) => (isChange ? name : []))

test('every changing operation has a case', () => {
  // `kafka.resume` needs a broker, so test/chaos/kafka-topics.system.test.ts checks its entry.
  // Dismissals and the repairs of groups need failed work, so test/core/jobs/retention.pg.test.ts and
  // test/console/overview check theirs.
  assert.deepEqual(
    new Set([
      ...CHANGES.map(({ operation }) => operation),
      'kafka.resume',
      'jobs.retryGroup',
      'jobs.dismiss',
      'jobs.dismissGroup',
      'workflows.dismiss',
      'workflows.retryGroup',
    ]),
    new Set(CHANGING),
  )
})

for (const isSharded of [false, true]) {
  for (const route of ['command line', 'admin API']) {
    // A push checks the command line with shards, and a service without shards through the API.
    if (!isFull && isSharded !== (route === 'command line')) continue
    test(`the ${route} audits each change once, ${isSharded ? 'with' : 'without'} shards`, async (t) => {
      await using started = await startOffice(isSharded)
      const { office, databases } = started

      for (const change of CHANGES) {
        if (!isSharded && change.operation.startsWith('shards.')) continue
        const byApi = ({ parameters }: Request, reason: string) =>
          office.admin(change.operation, { ...parameters, actor: 'ann', reason })
        await t.test(change.operation, async () => {
          await change.arrange?.(databases)
          await assertAuditedOnce(
            office,
            change,
            route === 'admin API'
              ? { actor: 'ann (token ops)', apply: byApi }
              : { actor: 'ann', apply: byCommand(office) },
          )
        })
      }

      // With shards, the run's bucket has moved.
      const { audit } = await office.admin('workflows.show', { name: 'file', id: 'first' })
      assert.deepEqual(
        audit.map(({ action }) => action),
        ['retry', 'cancel'],
      )
    })
  }
}

test('the registry', async (t) => {
  await using started = await startOffice(false)
  const { office, databases } = started

  await t.test('lets a read-only token change nothing and read no keys or payloads', async () => {
    const token = TOKENS.HOLDFAST_ADMIN_READ_TOKEN
    for (const name of CHANGING) assert.equal((await office.send(name, {}, token)).status, 403)
    await office.open('secret', 'secret')
    await databases.onEachShard(PARK_OUTBOX_SQL)
    const { id } = (await office.admin('deadLetters.list')).dead[0] ?? assert.fail()
    const [scan] = await office.admin('jobs.list')
    for (const [name, parameters] of [
      ['jobs.list', {}],
      ['jobs.show', { name: 'scan', id: scan?.id }],
      ['deadLetters.list', {}],
      ['deadLetters.show', { id }],
    ] as const) {
      assert.match(JSON.stringify(await office.admin(name, parameters)), /secret/)
      assert.doesNotMatch(await (await office.send(name, parameters, token)).text(), /secret/)
    }
    const workflow = { name: 'file', id: 'secret' }
    assert.doesNotMatch(
      await (await office.send('workflows.show', workflow, token)).text(),
      /"key":\\?"secret|"input":"/,
    )
  })

  await t.test('audits no dry run, failure or action without effect', async () => {
    assert.equal((await office.cli('dead-letters', 'redrive')).code, 0)
    assert.equal((await office.cli('projections', 'rebuild', 'totals')).code, 0)
    assert.equal(
      (await office.send('workflows.cancel', { name: 'file', id: 'missing' })).status,
      400,
    )
    assert.equal((await office.send('deadLetters.redrive', {})).status, 400)
    assert.deepEqual(await office.admin('deadLetters.skip', { id: 'missing', reason: 'x' }), [0])
    assert.equal(await office.admin('projections.retry', { name: 'totals', version: 1 }), false)
    assert.deepEqual(await office.admin('audit.list'), [])
  })

  await t.test('audits a repeated cancellation of a run only once', async () => {
    const run = { name: 'file', id: 'repeated' }
    await office.open(run.id, run.id)

    await office.admin('workflows.cancel', run)
    await office.admin('workflows.cancel', run)

    assert.deepEqual(
      (await office.admin('audit.list')).map(({ action }) => action),
      ['cancel'],
    )
    await databases.onEachShard('delete from hf.audit')
  })

  await t.test('commits no change whose entry cannot be written', async () => {
    await databases.onEachShard(`alter table hf.audit add check (reason <> 'refused')`)
    const workflow = { name: 'file', id: 'secret' }
    assert.equal(
      (await office.send('workflows.abandon', { ...workflow, reason: 'refused' })).status,
      500,
    )
    assert.equal((await office.admin('workflows.show', workflow)).phase, 'running')
  })

  await t.test('deletes entries after 90 days', async () => {
    await office.admin('reconciliations.compare', { name: 'sales', reason: 'old' })
    await databases.onEachShard(`update hf.audit set at = at - interval '91 days'`)
    await office.admin('reconciliations.compare', { name: 'sales', reason: 'new' })
    assert.deepEqual(
      (await office.admin('audit.list')).map(({ kind, reason }) => `${kind} ${reason}`),
      ['reconciliation new'],
    )
  })

  await t.test("returns nothing or a usage error if a feature's tables are absent", async () => {
    for (const [name, { tables, withoutTables }] of OPERATIONS) {
      if (tables === undefined) continue
      const response = await office.send(name, { service: 'books' })
      if (withoutTables === undefined) assert.match(await response.text(), /has never run with/)
      else assert.deepEqual(await response.json(), withoutTables)
    }
    assert.deepEqual(await office.admin('audit.list', { service: 'books' }), [])
    for (const command of [
      'workflows list',
      'schedules list',
      'projections status',
      'reconcile list',
    ])
      assert.equal((await office.cli(...command.split(' '))).errors, '')
  })

  await t.test('points to `holdfast migrate` if a declared feature has no tables yet', async () => {
    await databases.onEachShard(`delete from hf.migration where scope = 'hf:jobs'`)

    assert.match((await office.cli('schedules', 'list')).errors, /Run `holdfast migrate`/)
  })
})

test('a change by filter needs --yes, and reaches only what matches, on every shard', async () => {
  await using started = await startOffice(true)
  const { office } = started
  const run = async (command: string) => {
    const { out, errors } = await office.cli(...command.split(' '))
    return out + errors
  }
  for (const key of 'abcd') await office.open(key, key)
  const skip = 'dead-letters skip --all --subscription=desk>books --reason=x'
  await eventually(async () => assert.match(await run(skip), /discard 4 dead letters/))
  await eventually(async () =>
    assert.match(await run('workflows retry file --all --error=ink'), /retry 4 runs/),
  )

  assert.match(await run('jobs cancel scan --all'), /cancel 4 jobs/)
  assert.equal((await office.send('jobs.cancel', { name: 'scan' })).status, 400)
  assert.match(await run('jobs cancel scam --all'), /unknown job/)
  assert.match(
    await run('workflows cancel file a --tenant=other'),
    /'a' \(tenant other\) was not found/,
  )
  for (const filter of ['--error=paper', '--tenant=other'])
    assert.match(await run(`workflows cancel file --all --yes ${filter}`), /no runs match/)
  assert.match(await run(`${skip} --yes --tenant=other`), /0 skipped/)
  assert.deepEqual(await office.admin('audit.list'), [])

  assert.match(await run(`${skip} --yes`), /4 skipped, 0 remaining/)
  assert.equal((await run('workflows cancel file --all --yes')).match(/canceled/g)?.length, 4)
  const id = /--after (\S+)/.exec(await run('jobs list --limit=1'))?.[1]
  assert.equal((await run(`jobs list --after=${id}`)).match(/desk#scan/g)?.length, 3)
  assert.match(await run(`jobs cancel desk#scan ${id}`), /1 job canceled/)
  assert.match(await run(`jobs show scan ${id}`), /cancel.*input/s)
  assert.match(await run(`jobs retry scan ${id}`), /its status is canceled/)
})

test('a repair after a restore and a baseline are audited once, with shards', async () => {
  await using started = await startOffice(true)
  const { office, databases } = started
  await databases.onEachShard(`delete from hf.migration where scope = 'service'`)

  await office.cli('migrate', '--service=desk', '--baseline=0001_total.sql')
  await office.cli('restored', '--service=desk', '--yes')

  assert.deepEqual(
    (await office.admin('audit.list')).map(({ action }) => action),
    ['repair', 'baseline at 0001_total.sql'],
  )
})

test('a comparison that is requested on the command line is audited, with its limit', async () => {
  await using started = await startOffice(false)
  const { office } = started
  await eventually(async () =>
    assert.equal((await office.admin('schedules.list'))[0]?.status, 'waiting'),
  )

  await office.admin('reconciliations.compare', { name: 'sales', actor: 'console-user' })
  await office.cli('schedules', 'run', 'yearly')
  await office.cli('reconcile', 'run', 'sales', '--max-drift', '500')

  const { username } = userInfo()
  assert.deepEqual(
    (await office.admin('audit.list')).map(({ subject, action, actor }) => [
      subject,
      action,
      actor,
    ]),
    [
      ['sales', 'compare with max drift 500', username],
      ['yearly', 'run', username],
      ['sales', 'compare', 'console-user (token ops)'],
    ],
  )
})
