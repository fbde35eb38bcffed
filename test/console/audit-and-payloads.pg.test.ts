/** The pages of the audit log, who sees a payload, what `erase` leaves of it, and the page for a visitor. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { createConsole } from 'holdfast/console'
import {
  fixedMailing,
  letter,
  plantWork,
  SECRET,
  SECRET_KINDS,
  SECRET_NUMBER,
} from '../chaos/console-work.ts'
import { callConsole, openRig } from './overview/rig.ts'

const mail = job({ name: 'mail', run() {} })

test('the audit log pages through entries with the same time, and its filter reads no payload', async (t) => {
  const rig = await openRig(t)
  await rig.start({ jobs: [mail] })
  await rig.sql(`
    insert into hf.audit (id, at, kind, name, action, count, actor, reason)
    select gen_random_uuid(), now(), 'job', 'mail', 'retry error="secret"', 1, 'operator' || n, ''
    from generate_series(1, 5) as n`)
  const read = (query: object) => callConsole(rig.url, 'GET /api/audit', query)

  const first = await read({ limit: 3 })
  const second = await read({ limit: 3, cursor: first.next })
  const actors = [...first.entries, ...second.entries].map(({ actor }) => actor)
  assert.deepEqual([actors.length, new Set(actors).size, second.next], [5, 5, null])
  assert.equal((await read({ text: 'OPERATOR2' })).entries.length, 1)
  assert.equal((await read({ text: 'retry' })).entries.length, 5)
  assert.deepEqual((await read({ text: 'secret' })).entries, [])
})

test('a user who may not read payloads sees that an outcome was recorded', async (t) => {
  const rig = await openRig(t)
  await rig.start({ jobs: [mail] })
  await rig.sql(`
    insert into hf.audit (id, at, kind, name, item, action, count, actor, reason)
    select gen_random_uuid(), now() - place * interval '1 second', kind, 'pay', 'a', action, 1, 'ada', 'checked'
    from (values
      (1, 'job', 'retry error="secret" assume="succeeded"'),
      (2, 'workflow', 'assume that ''charge'' failed, allowing canceled'),
      (3, 'job', 'retry error="secret"')
    ) as given(place, kind, action)`)

  const { entries } = await callConsole(rig.url, 'GET /api/audit', {}, false)

  assert.deepEqual(
    entries.map(({ message }) => message),
    [
      'Recorded as succeeded: 1 job named pay a: checked',
      "Recorded as failed: 'charge' of the workflow pay a: checked",
      "Requested 'retry' for 1 job named pay a: checked",
    ],
  )
})

test('a 64-bit number in an input is not rounded', async (t) => {
  const rig = await openRig(t)
  await (await rig.start({ jobs: [mail] })).drain()
  const id = crypto.randomUUID()
  await rig.sql(`
    insert into hf.job (name, tenant, id, status, wake_at, input)
    values ('mail', '', '${id}', 'ready', now(), '{"id": 9007199254740993}')`)
  const mounted = createConsole({
    environment: { DATABASE_URL: rig.url },
    user: () => ({ name: 'ada', canView: true, canReadPayloads: true }),
  })
  t.after(() => mounted.close())

  const response = await mounted.fetch(
    new Request(`http://app/?api=job&service=worker&name=mail&id=${id}`),
  )
  assert.match(await response.text(), /"input":{"id":9007199254740993}/)
})

test('a visitor without a session gets a page, and a script gets JSON', async () => {
  const mounted = createConsole({ user: (request) => request.staff })

  const page = await mounted.fetch(new Request('http://app/'))
  assert.deepEqual(
    [page.status, page.headers.get('content-type')],
    [401, 'text/html; charset=utf-8'],
  )
  assert.match(await page.text(), /<h1>You are not signed in/)
  const api = await mounted.fetch(new Request('http://app/?api=status'))
  assert.deepEqual([api.status, api.headers.get('content-type')], [401, 'application/json'])
})

const service = 'worker'

// The tables come from the catalog, so a new table or column is searched too. `console-access.system.test.ts` searches
// the responses of all routes for the same secrets.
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
