/** The operator commands, in a folder that has no declarations. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { contract, serve, service, sql, system } from 'holdfast/services'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { digest, mail, trial } from './operated/jobs.ts'

const EMPTY_FOLDER = 'docs'

async function openDatabase() {
  const environment = { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_LOG_OUTPUT: 'none' }
  const run = (line: string, folder = EMPTY_FOLDER) => runCli(line.split(' '), environment, folder)
  const succeed = async (line: string, folder?: string): Promise<string> => {
    const { code, out, errors } = await run(line, folder)
    assert.equal(code, 0, `${line}: ${out}${errors}`)
    return out
  }
  const assertNeedsCode = async (
    line: string,
    message = /needs the application's code/,
  ): Promise<void> => {
    const { code, errors } = await run(line)
    assert.notEqual(code, 0, line)
    assert.match(errors, message, line)
  }
  return { environment, succeed, assertNeedsCode }
}

test("a worker's database is migrated, read and changed as with the code", async () => {
  const { environment, succeed, assertNeedsCode } = await openDatabase()
  assert.match(await succeed('migrate'), /workflows/)
  const worker = await startWorker({
    jobs: [mail],
    workflows: [trial],
    schedules: [digest],
    environment,
  })
  const input = { to: 'ada', password: 'not in the schema' }
  await worker.jobs.enqueue(mail, input, { delay: '1h' })
  await worker.workflows.start(trial, 'ada')
  await worker.settle()
  await worker.drain()
  const [row] = await queryOnce<{ id: string }>(
    environment.DATABASE_URL,
    `select id from hf.job where name = 'mail'`,
  )
  for (const target of ['worker#mail', 'worker:trial', 'worker@digest'])
    await succeed(`overrides set ${target} --pause --reason=test`)

  for (const line of [
    'jobs list',
    `jobs show mail ${row?.id} --json`,
    'workflows list',
    'workflows show trial ada --json',
    'schedules list',
    'overrides list',
    'dead-letters list',
    'migrate --dry-run',
  ])
    assert.equal(await succeed(line), await succeed(line, 'test/core/operate/operated'), line)

  assert.match(await succeed('jobs cancel mail --all --reason=test'), /Nothing was changed/)
  assert.match(await succeed('jobs cancel mail --all --reason=test --yes'), /1 job canceled/)
  await succeed('workflows cancel trial ada --reason=test')
  assert.match(await succeed('doctor'), /unknown +worker +workflows +this check needs/)
  await assertNeedsCode('workflows check', /no system.ts or jobs.ts.*dist\/jobs.js/s)
  await assertNeedsCode('schedules run digest')
})

test('a service is found in its own schema, and what only its code could judge is refused', async () => {
  const { environment, succeed, assertNeedsCode } = await openDatabase()
  const jobs = [job({ name: 'ship', run() {} })]
  const services = [
    service(contract('orders', {}), sql({ schemaName: 'shop' }), { jobs, handlers: {} }),
  ]
  const settings = { ...environment, PORT: '0', HOLDFAST_SHUTDOWN_DELAY_MS: '0', NODE_ENV: 'test' }
  await (await serve(system('shop', { services }), { environment: settings })).drain()
  await queryOnce(
    environment.DATABASE_URL,
    `insert into hf_shop.job (name, tenant, id, status, wake_at) values ('ship', '', gen_random_uuid(), 'scheduled', now())`,
  )

  assert.match(await succeed('jobs list'), /orders#ship/)
  await succeed('overrides set orders#ship --pause --reason=test')
  await succeed('dead-letters redrive --subscription=orders>billing')
  await assertNeedsCode('overrides set orders --pause --for=1m --reason=test')
  await assertNeedsCode('dead-letters purge orders>billing --reason=test --yes')
  await assertNeedsCode('migrate')
})
