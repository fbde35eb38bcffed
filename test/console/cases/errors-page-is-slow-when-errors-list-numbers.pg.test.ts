/** Each request for the groups of errors computed the pattern of every error, which took seconds for long lists. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, events, job, subscribe, workflow } from 'holdfast'
import { z } from 'zod'
import { openRig } from '../overview/rig.ts'

const NUMBERS = `Invalid rows: ${Array.from({ length: 120 }, (_, index) => index + 1).join(', ')}`
const TEXTS = [NUMBERS, 'Refused (req_7Hq2)', 'Refused (req_jaykaupq)']

/** From here on, all errors whose patterns are computed again fall into one group. */
const BREAK_PATTERNS = `
  create or replace function hf.error_pattern(error text) returns text immutable strict
  return 'computed again'`

function explode(text: string): never {
  throw new Error(text)
}

const input = z.string()
const failing = job({ name: 'failing', input, run: ({ input: text, fail }) => fail(text) })

test('groups are read and repaired by the pattern that each kind of work has stored', async (t) => {
  const rig = await openRig(t)
  const jobs = [
    failing,
    job({ name: 'retrying', input, retry: ['1h'], run: ({ input: text }) => explode(text) }),
    job({ name: 'handled', input, run: ({ input: text, fail }) => fail(text), onFailed() {} }),
  ]
  const flow = workflow({
    name: 'flow',
    input,
    id: (text) => String(TEXTS.indexOf(text)),
    run: (w, text) => w.step('ask', () => explode(text), { retry: ['1h'] }),
  })
  const { found } = events('rows', { found: event({ payload: input }) })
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
  const worker = await rig.start({ jobs: [failing] })
  for (const text of TEXTS) await worker.jobs.enqueue(failing, text)
  await worker.settle()
  await worker.drain()

  await rig.sql(`update hf.job set error_pattern = null where error not like '%jaykaupq%'`)

  assert.partialDeepStrictEqual(await rig.groups(), [{ failed: 2 }, { failed: 1 }])
  assert.equal((await rig.repair(await rig.groupOf('failing'))).repaired.length, 2)
})
