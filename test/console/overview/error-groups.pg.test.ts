/** What the first page says is wrong, the groups of errors, and their repair. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, events, job, subscribe, workflow } from 'holdfast'
import { z } from 'zod'
import type { EndingContext } from '../../../src/core/model/attempt-ending.ts'
import { eventually } from '../../support/eventually.ts'
import { convertOldRows } from '../../support/old-rows.ts'
import { callConsole, openRig } from './rig.ts'

const ONCE = { maxAttempts: 1 }
const BY_ID = { input: z.string(), id: (id: string) => id }

/** A vendor that is down until the test says otherwise. */
function createVendor() {
  const vendor = {
    isUp: false,
    calls: [] as string[],
    call(this: void, subject: string): void {
      vendor.calls.push(subject)
      if (!vendor.isUp) throw new Error(`request ${crypto.randomUUID()} got 503`)
    },
    /** Fails the work at once. */
    callOrFail(this: void, subject: string, { fail }: Pick<EndingContext, 'fail'>) {
      vendor.calls.push(subject)
      return vendor.isUp ? undefined : fail(`request ${crypto.randomUUID()} got 503`)
    },
  }
  const send = job({
    name: 'send',
    input: z.string(),
    run: (context) => vendor.callOrFail(context.input, context),
  })
  return { vendor, send }
}

const insertFailed = (name: string, count: number, error: string, age = '1 minute') => `
  insert into hf.job (name, tenant, id, status, input, error, error_pattern, retention_ms, expires_at)
  select '${name}', '', gen_random_uuid(), 'failed', to_json(n::text), ${error}, hf.error_pattern(${error}), 86400000,
    now() + interval '24 hours' - interval '${age}'
  from generate_series(1, ${count}) as n;`

test('texts that differ only in IDs and numbers have one pattern, and others do not', async (t) => {
  const { sql } = await openRig(t)
  const families = [
    [`no order ${crypto.randomUUID()}`, 'no order 7', 'no order ord_NffrFeUf', 'no order deadbeef'],
    ['no user 7', 'no user ann.lee2@example.com', 'no user bob@example.org'],
    [
      '10.0.0.1:443 took 1.5s at 2027-01-01T10:00:00Z',
      '10.2.0.17:80 took 20s at 2027-02-01T11:00:00.123Z',
    ],
    [
      "Step 'pay:ann': down",
      "Step 'pay:bob' gave up after attempt 3: down (limited by `retry.maxDuration`)",
    ],
    ["Step 'ship': down"],
    ['The vendor responded to /mails with 503.'],
    ['The vendor responded to /mails with 429.'],
    ...[
      'status N',
      'status code N',
      '{"statusCode":N}',
      'HTTP/1.1 N',
      'N Bad Request',
      'got N',
    ].flatMap((text) =>
      ['503', '400'].map((status) =>
        [7, 456].map((id) => `order ${id}: ${text.replace('N', status)}`),
      ),
    ),
    ['status 50312', 'status 40012'],
    [
      "The child 'a' ann of step 'b' ended as failed",
      "The child 'a' bob of step 'b' ended as failed",
    ],
    ['refused (req_7Hq2)', 'refused (req_jaykaupq)', 'refused (req_jay-kaupq)'],
    ['Request ID: 7hq2, refused', 'Request ID: jaykaupq, refused', 'Request ID: Jay+k/Q=, refused'],
    ['{"requestId":"7hq2"}', '{"requestId":"jayk"}'],
    ['trace id 7hq2 refused', 'trace id jay-kaupq refused'],
    ['request ID missing'],
    ['request ID expired'],
    ['card_declined'],
    ['card_canceled'],
    ['rows 1, 2, 3', 'rows 403, 404, 405, 406'],
    ["undefined (reading 'iban')"],
    ["undefined (reading 'user_name')"],
  ]
  const found = await sql<{ texts: string[] }>(`
    select array_agg(text order by n) as texts
    from json_array_elements_text($$${JSON.stringify(families.flat())}$$) with ordinality as given(text, n)
    group by hf.error_pattern(text)
    order by min(n)`)
  assert.deepEqual(
    found.map(({ texts }) => texts),
    families,
  )
})

test('a group names the release that introduced its error, and its repair clears the first page', async (t) => {
  const rig = await openRig(t)
  let problem = 'a timeout'
  const run = () => assert.ok(problem === '', new Error(problem))
  const jobs = [job({ name: 'mail', input: z.int(), retry: ['1h', '1h'], run })] as const
  const deploy = async (release: string, input: number) => {
    if (input > 1) await rig.sql(`update hf.job set wake_at = now() where status = 'scheduled'`)
    const worker = await rig.start({ jobs }, release)
    await worker.jobs.enqueue(jobs[0], input)
    await worker.settle()
    return worker
  }
  await (await deploy('v1', 1)).drain()
  problem = 'no template for customer 17'
  await (await deploy('v2', 2)).drain()
  problem = 'no template for customer 204'
  const worker = await deploy('v3', 3)

  assert.deepEqual(await rig.problems(), ['mail failed 1', 'mail retrying 2'])
  const group = await rig.groupOf('mail')
  assert.partialDeepStrictEqual(group, { failed: 1, retrying: 2, release: 'v2', isCapped: false })
  for (const route of ['GET /api/errors', 'GET /api/overview'] as const) {
    assert.match(JSON.stringify(await callConsole(rig.url, route)), /template/)
    assert.doesNotMatch(JSON.stringify(await callConsole(rig.url, route, {}, false)), /template/)
  }

  problem = ''
  assert.equal((await rig.repair(group, { dryRun: true })).repaired.length, 3)
  assert.deepEqual(await rig.groups(), [group])
  assert.equal((await rig.repair(group)).repaired.length, 3)
  await worker.settle()
  assert.deepEqual(await rig.problems(), [])
  assert.deepEqual(await rig.sql('select actor, sum(count)::int from hf.audit group by 1'), [
    { actor: 'ada', sum: 3 },
  ])
  const { entries } = await callConsole(rig.url, 'GET /api/audit')
  assert.match(entries[0]?.message ?? '', /retry all with the same error as job [\da-f-]{36}'/)
})

test('a repair retries each member once although it fails again, and no other group', async (t) => {
  const rig = await openRig(t)
  const { vendor } = createVendor()
  const send = job({
    name: 'send',
    input: z.string(),
    retry: ['1h'],
    run: ({ input }) => vendor.call(input),
  })
  const worker = await rig.start({ jobs: [send] })
  await rig.sql(
    insertFailed('send', 30, `'Error: request ' || n || ' got 503'`) +
      insertFailed('send', 600, `'other'`),
  )
  const [, group = assert.fail()] = await rig.groups()

  const { repaired } = await rig.repair(group, {}, () => worker.settle())

  assert.deepEqual([repaired.length, vendor.calls.length], [30, 30])
  assert.partialDeepStrictEqual(await rig.groups(), [
    { failed: 600 },
    { id: group.id, retrying: 30 },
  ])
})

test('a repair leaves out a job and a pivot whose only attempt may have taken effect', async (t) => {
  const rig = await openRig(t)
  const { vendor } = createVendor()
  const wire = job({
    name: 'wire',
    input: z.int(),
    retry: ONCE,
    timeout: '1s',
    async run({ signal }) {
      vendor.calls.push('wire')
      await eventually(() => signal.aborted)
      signal.throwIfAborted()
    },
  })
  const pay = workflow({
    name: 'pay',
    ...BY_ID,
    run: (w) => w.step('pay', () => vendor.call('pay'), { pivot: true, retry: ONCE }),
  })
  const worker = await rig.start({ jobs: [wire], workflows: [pay] })
  await worker.jobs.enqueue(wire, 1)
  await worker.workflows.start(pay, 'a')
  await worker.settle()
  assert.deepEqual(await rig.problems(), ['wire parked 1', 'workflow:pay parked 1'])

  for (const group of await rig.groups()) {
    const { outcomes, leftOut } = await rig.repair(group, {
      allow: ['handled', 'compensated', 'canceled'],
    })
    assert.deepEqual(leftOut, [group.examples[0]?.id])
    assert.match(outcomes[0]?.lines[0] ?? '', /may have taken effect/)
  }
  await worker.settle()
  assert.deepEqual(vendor.calls.toSorted(), ['pay', 'wire'])
})

test('failed runs are retried once their `onCompensated` is accepted, and rejected runs are no failures', async (t) => {
  const rig = await openRig(t)
  const { vendor } = createVendor()
  const claim = workflow({
    name: 'claim',
    ...BY_ID,
    async run(w, id) {
      if (id.startsWith('fraud')) w.abort('fraud')
      await w.step('check', (context) => vendor.callOrFail(id, context))
    },
    onCompensated() {},
  })
  const worker = await rig.start({ workflows: [claim] })
  const ids = Array.from({ length: 22 }, (_, index) => `claim-${index}`).toSorted()
  for (const id of [...ids, 'fraud', 'fraud-of-0.2']) await worker.workflows.start(claim, id)
  await worker.settle()
  await rig.sql(`update hf.job set error_code = null where run_id = 'fraud-of-0.2'`)
  assert.deepEqual(await rig.problems(), ['workflow:claim compensated 22'])
  const group = await rig.groupOf('workflow:claim')
  assert.equal(group.release, 'v1')
  vendor.isUp = true

  const refused = await rig.repair(group)
  assert.deepEqual([refused.leftOut.toSorted(), refused.outcomes[0]?.risks], [ids, ['handled']])
  await rig.repair(group, { allow: ['handled'], dryRun: true })
  assert.deepEqual((await rig.repair(group, { allow: ['handled'] })).repaired.toSorted(), ids)
  await worker.settle()

  assert.deepEqual(await rig.problems(), [])
  assert.equal((await rig.sql('select distinct item from hf.audit')).length, 22)
})

test('failed children are repaired through their runs, without repeating a pivot', async (t) => {
  const rig = await openRig(t)
  const { vendor, send } = createVendor()
  let payments = 0
  const order = workflow({
    name: 'order',
    ...BY_ID,
    async run(w, id) {
      if (id === 'paid') await w.step('pay', () => (payments += 1), { pivot: true })
      if (id === 'handled') await w.child('send', send, id).catch(() => {})
      else await w.child('send', send, id)
    },
  })
  const worker = await rig.start({ jobs: [send], workflows: [order] })
  for (const id of ['unpaid', 'paid', 'handled']) await worker.workflows.start(order, id)
  await worker.settle()
  assert.deepEqual(await rig.problems(), [
    'send failed 3',
    'workflow:order failed 1',
    'workflow:order parked 1',
  ])
  Object.assign(vendor, { isUp: true, calls: [] })

  const { repaired, leftOut } = await rig.repair(await rig.groupOf('send'))
  await worker.settle()

  assert.deepEqual([repaired.length, leftOut.length, payments], [2, 1, 1])
  assert.deepEqual(vendor.calls.toSorted(), ['paid', 'unpaid'])
  assert.deepEqual(await rig.problems(), ['send failed 1'])
})

test('a noisy name says that its count is capped, and hides no other name', async (t) => {
  const rig = await openRig(t)
  await rig.start({ jobs: [createVendor().send] })
  await rig.sql(
    insertFailed('noisy', 5_100, `'busy'`) + insertFailed('quiet', 2, `'rare'`, '1 hour'),
  )

  assert.deepEqual(await rig.problems(), ['noisy failed 5000+', 'quiet failed 2'])
  assert.partialDeepStrictEqual(await rig.groups(), [
    { name: 'noisy', isCapped: true },
    { name: 'quiet', failed: 2, isCapped: false },
  ])

  // Dismissed failures use none of the bound, so an older one is found behind them.
  await rig.sql(
    `update hf.job set dismissed_until = expires_at; ${insertFailed('noisy', 1, `'rare'`, '1 hour')}`,
  )
  assert.deepEqual(await rig.problems(), ['noisy failed 1'])
})

test("a tenant's failing schedule is a problem, and `erase` leaves nothing of its error", async (t) => {
  const rig = await openRig(t)
  const { send } = createVendor()
  const worker = await rig.start({ jobs: [send] })
  await worker.jobs.schedule(send, 'daily', { input: 'a', cron: '0 0 * * *', tenant: 'acme' })
  await worker.drain()
  await rig.sql(`update hf.job_schedule set slot_at = slot_at - interval '1 day', next_at = now()`)
  const next = await rig.start({ jobs: [send] })
  await next.settle()
  assert.deepEqual(await rig.problems(), ['send failed 1', 'send schedules 1'])

  await next.jobs.erase(send, { tenant: 'acme' })

  assert.deepEqual([await rig.problems(), await rig.groups()], [[], []])
})

test('a run that has handled the failure of one child is retried only for the child that ended it', async (t) => {
  const rig = await openRig(t)
  const { vendor, send } = createVendor()
  const ship = job({
    name: 'ship',
    input: z.string(),
    run: (context) => vendor.callOrFail('ship', context),
  })
  const order = workflow({
    name: 'order',
    ...BY_ID,
    async run(w, id) {
      await w.child('send', send, id).catch(() => {})
      await w.child('ship', ship, id)
    },
  })
  const worker = await rig.start({ jobs: [send, ship], workflows: [order] })
  await worker.workflows.start(order, 'a')
  await worker.settle()

  assert.deepEqual((await rig.repair(await rig.groupOf('send'))).repaired, [])
  assert.equal((await rig.repair(await rig.groupOf('ship'))).repaired.length, 1)
})

test('a schedule whose failing slots replace each other was first seen with the first of them', async (t) => {
  const rig = await openRig(t)
  const sync = job({ name: 'sync', input: z.int(), retry: ['1h'], run: () => assert.fail('down') })
  const worker = await rig.start({ jobs: [sync] })
  await worker.jobs.enqueue(sync, 1)
  await worker.settle()
  // This is what the job of a slot inherits.
  await rig.sql('update hf.job set retrying_since = to_timestamp(1000)')

  assert.partialDeepStrictEqual(await rig.groups(), [{ firstAtMs: 1_000_000, release: null }])
  assert.ok((await rig.overview()).queues[0]?.lastHour.errors.includes(1))
})

test('a dismissal only marks its job or run, clears its schedule, and ends with the next failure', async (t) => {
  const rig = await openRig(t)
  const { vendor, send } = createVendor()
  const claim = workflow({
    name: 'claim',
    ...BY_ID,
    run: (w) => w.step('check', (context) => vendor.callOrFail('a', context)),
  })
  const worker = await rig.start({ jobs: [send], workflows: [claim] })
  await worker.jobs.schedule(send, 'yearly', { input: 'a', cron: '0 0 1 1 *', tenant: 'acme' })
  await worker.jobs.enqueue(send, 'a', { tenant: 'acme' })
  await worker.workflows.start(claim, 'a')
  await worker.settle()
  const id = (await rig.groupOf('send')).examples[0]?.id
  await rig.sql(`update hf.job_schedule set last_job = '${id}'`)
  const problems = ['send failed 1', 'send schedules 1', 'workflow:claim failed 1']
  assert.deepEqual(await rig.problems(), problems)
  const readRows = () =>
    rig.sql(`
      select to_jsonb(job) - '{dismissed_until,expires_at,retention_ms,context}'::text[] as job,
        context - 'retentionMs' as context,
        (expires_at - retention_ms * interval '1 millisecond')::text as ended_at
      from hf.job
      order by id`)
  const rows = await readRows()
  const sent = { service: 'worker', name: 'send', id, tenant: 'acme' }
  const run = { service: 'worker', name: 'claim', id: 'a' }
  const dismiss = (work: object, reason?: string) =>
    callConsole(rig.url, 'POST /api/failure/dismiss', { ...work, reason })

  await assert.rejects(dismiss(sent), /needs a reason/)
  await dismiss(sent, 'closed')
  await dismiss({ ...run, name: 'workflow:claim' }, 'closed')
  await assert.rejects(dismiss(sent, 'again'), /no failure to dismiss/)

  assert.deepEqual([await rig.problems(), await rig.groups(), await readRows()], [[], [], rows])
  assert.partialDeepStrictEqual(await callConsole(rig.url, 'GET /api/workflow', run), {
    isDismissed: true,
    canDismiss: false,
    audit: [{ action: 'dismiss', actor: 'ada', reason: 'closed' }],
  })

  const all = { service: 'worker', name: 'send', all: true, status: 'failed', dryRun: true }
  const preview = await callConsole(rig.url, 'POST /api/jobs/retry', all)
  assert.match(preview.message, /retry 0 jobs.*Skipped 1 job.*was dismissed/)
  assert.equal((await worker.workflows.retry(claim, { status: 'failed' })).changed, 0)

  const { revision } = await callConsole(rig.url, 'GET /api/job', {
    service: 'worker',
    name: sent.name,
    id: sent.id,
  })
  await callConsole(rig.url, 'POST /api/jobs/retry', { ...sent, revision })
  const plan = await callConsole(rig.url, 'POST /api/workflow/retry', { ...run, dryRun: true })
  await callConsole(rig.url, 'POST /api/workflow/retry', { ...run, revision: plan.revision })
  await worker.settle()
  assert.deepEqual(await rig.problems(), problems)
  assert.partialDeepStrictEqual(await callConsole(rig.url, 'GET /api/job', sent), {
    isDismissed: false,
    canDismiss: true,
  })
})

test('the dismissal of a group leaves out other errors, unfinished work and later failures', async (t) => {
  const rig = await openRig(t)
  await (await rig.start({ jobs: [createVendor().send] })).drain()
  await rig.sql(`${insertFailed('send', 511, `'gone'`)}
    update hf.job set status = 'parked', expires_at = null where input::text = '"1"';
    ${insertFailed('send', 2, `'rare'`, '1 hour')}`)
  const group = await rig.groupOf('send')
  await assert.rejects(rig.dismiss(group), /needs a reason/)
  assert.equal((await rig.dismiss(group, { dryRun: true })).repaired.length, 510)
  // With its short retention, the cursor has yet to pass this failure.
  const failLater = `
    insert into hf.job (name, tenant, id, status, error, retention_ms, expires_at)
    values ('send', '', '${crypto.randomUUID()}', 'failed', 'gone', 3600000, now() + interval '1 hour')
    on conflict do nothing`

  const { repaired, leftOut } = await rig.dismiss(group, { reason: 'closed' }, () =>
    rig.sql(failLater),
  )

  assert.deepEqual([repaired.length, leftOut.length], [510, 1])
  assert.deepEqual(await rig.problems(), ['send failed 3', 'send parked 1'])
  assert.deepEqual(await rig.sql('select reason, sum(count)::int from hf.audit group by 1'), [
    { reason: 'closed', sum: 510 },
  ])
})

const NUMBERS = `Invalid rows: ${Array.from({ length: 120 }, (_, index) => index + 1).join(', ')}`
const TEXTS = [NUMBERS, 'Refused (req_7Hq2)', 'Refused (req_jaykaupq)']

/** From here on, all errors whose patterns are computed again fall into one group. */
const BREAK_PATTERNS = `
  create or replace function hf.error_pattern(error text) returns text immutable strict
  return 'computed again'`

function explode(text: string): never {
  throw new Error(text)
}

const failingJob = job({
  name: 'failing',
  input: z.string(),
  run: ({ input: text, fail }) => fail(text),
})

test('groups are read and repaired by the pattern that each kind of work has stored', async (t) => {
  const rig = await openRig(t)
  const jobs = [
    failingJob,
    job({
      name: 'retrying',
      input: z.string(),
      retry: ['1h'],
      run: ({ input: text }) => explode(text),
    }),
    job({
      name: 'handled',
      input: z.string(),
      run: ({ input: text, fail }) => fail(text),
      onFailed() {},
    }),
  ]
  const flow = workflow({
    name: 'flow',
    input: z.string(),
    id: (text) => String(TEXTS.indexOf(text)),
    run: (w, text) => w.step('ask', () => explode(text), { retry: ['1h'] }),
  })
  const { found } = events('rows', { found: event({ payload: z.string() }) })
  const report = subscribe(found, ({ event: text }) => explode(text), {
    subscriber: 'report',
    retry: [],
  })
  const worker = await rig.start({ jobs, workflows: [flow], subscriptions: [report] })
  for (const text of TEXTS) {
    for (const each of jobs) await worker.jobs.enqueue(each, text)
    await worker.workflows.start(flow, text)
    await worker.emit(found, text)
  }
  await worker.settle()
  await worker.drain()

  await rig.sql(BREAK_PATTERNS)

  const groups = await rig.groups()
  assert.deepEqual(
    groups.map((each) => `${each.name} ${each.failed + each.retrying}`).toSorted(),
    ['failing', 'handled', 'report<rows.found', 'retrying', 'workflow:flow'].flatMap((name) => [
      `${name} 1`,
      `${name} 2`,
    ]),
  )
  assert.equal((await rig.repair(await rig.groupOf('failing'))).repaired.length, 2)
})

test('an error that version 0.3 has stored joins the group of newer ones, and is repaired with it', async (t) => {
  const rig = await openRig(t)
  const worker = await rig.start({ jobs: [failingJob] })
  for (const text of TEXTS) await worker.jobs.enqueue(failingJob, text)
  await worker.settle()
  await worker.drain()

  await rig.sql(`update hf.job set error_pattern = null where error not like '%jaykaupq%'`)
  await convertOldRows(rig.url)

  assert.partialDeepStrictEqual(await rig.groups(), [{ failed: 2 }, { failed: 1 }])
  assert.equal((await rig.repair(await rig.groupOf('failing'))).repaired.length, 2)
})
