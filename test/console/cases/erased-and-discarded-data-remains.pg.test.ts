/**
 * The payload of a skipped dead letter, the hash of a unique key and an operator's filter outlived `erase`.
 *
 * The tables come from the catalog, so a new table or column is searched too. `console-access.system.test.ts` searches
 * the responses of all routes for the same secrets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  fixedMailing,
  letter,
  plantWork,
  SECRET,
  SECRET_KINDS,
  SECRET_NUMBER,
} from '../../chaos/console-work.ts'
import { callConsole, openRig } from '../overview/rig.ts'

const service = 'worker'

test('erasing work and deciding on its events leaves no payload in any table', async (t) => {
  const { url, sql, start } = await openRig(t)
  /** Returns each secret with the column that has it, such as `job.input swordfish-input`. */
  async function findSecrets(): Promise<string[]> {
    const tables = await sql<{ name: string }>(
      `select tablename as name from pg_tables where schemaname = 'hf'`,
    )
    const scans = tables.map(
      ({ name }) => `
        select '${name}.' || field.key || ' ' || found[1] as place
        from hf.${name} as stored_row,
          json_each_text(to_json(stored_row)) as field,
          regexp_matches(field.value, '${SECRET}[a-z_-]*|${SECRET_NUMBER}', 'gi') as found`,
    )
    return (await sql<{ place: string }>(scans.join(' union '))).map(({ place }) => place)
  }
  const isFoundByUniqueKey = async () =>
    (await callConsole(url, 'GET /api/search', { q: `${SECRET}-key-succeed` })).jobs.length > 0

  const { event } = await plantWork(url)
  const planted = await findSecrets()
  assert.deepEqual(
    SECRET_KINDS.filter((kind) => !planted.some((each) => each.endsWith(` ${SECRET}-${kind}`))),
    [],
  )
  assert.ok(await isFoundByUniqueKey())

  // An operator selects by payloads, supplies a result, and skips or redrives each event.
  for (const verb of ['retry', 'cancel'] as const) {
    const filter = { service, name: 'letter', all: true, error: `${SECRET}-error` }
    const { revision } = await callConsole(url, `POST /api/jobs/${verb}`, {
      ...filter,
      dryRun: true,
    })
    await callConsole(url, `POST /api/jobs/${verb}`, { ...filter, revision })
  }
  const reason = 'The account is closed.'
  const result = JSON.stringify(`${SECRET}-assumed`)
  const repair = {
    service,
    name: 'order',
    id: 'retry',
    assume: 'succeeded',
    step: 'pay',
    result,
    reason,
  }
  const { revision } = await callConsole(url, 'POST /api/workflow/retry', {
    ...repair,
    dryRun: true,
  })
  await callConsole(url, 'POST /api/workflow/retry', { ...repair, revision })
  for (const id of ['retry', 'fail', 'cancel'])
    await callConsole(url, 'POST /api/workflow/abandon', { service, name: 'order', id, reason })
  await callConsole(url, 'POST /api/dead-letters/skip', {
    service,
    edge: 'orders>billing',
    id: event,
    reason,
  })
  for (const { edge, cause } of (await callConsole(url, 'GET /api/dead-letters')).groups)
    await callConsole(url, 'POST /api/dead-letters/redrive', { service, edge, cause })
  const worker = await start({ subscriptions: [fixedMailing] })
  await worker.settle()

  const all = { createdAfter: new Date(0) }
  await worker.jobs.unschedule(letter, 'yearly')
  await worker.jobs.cancel('*', all, { force: true })
  await worker.workflows.erase('*', { id: 'unstarted' })
  assert.equal((await worker.workflows.erase('*', all)).skipped, 0)
  assert.equal((await worker.jobs.erase('*', all)).skipped, 0)

  assert.deepEqual(await findSecrets(), [])
  assert.ok(!(await isFoundByUniqueKey()))
})
