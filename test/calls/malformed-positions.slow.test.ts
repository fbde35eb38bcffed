/**
 * A position or a token that a client sends back is its input, so a malformed one is not a server error.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { job, workflow } from 'holdfast'
import { command, contract, query, service, sql, system, withCalls } from 'holdfast/services'
import { acceptToken } from 'holdfast/leaders'
import { recordsQuery, selectRecords } from 'holdfast/reconciliation'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

const paged = { input: z.object({ after: z.string() }), output: z.unknown() }
const press = contract('press', {
  jobs: query(paged),
  runs: query(paged),
  runsWithCalls: query(paged),
  fenced: command(paged),
  records: recordsQuery(),
})
const database = sql()
const print = job(press, database, { name: 'print', input: z.null(), run() {} })
const review = workflow(press, database, {
  name: 'review',
  input: z.string(),
  id: (id) => id,
  async run() {},
})
const declared = service(press, database, {
  jobs: [print],
  workflows: [review],
  handlers: {
    jobs: ({ jobs, input }) => jobs.list(print, input),
    runs: ({ workflows, input }) => workflows.list(review, input),
    runsWithCalls: withCalls(({ workflows, input }) => workflows.list(review, input)),
    fenced: ({ tx, input }) => acceptToken(tx, { name: 'press', token: input.after }),
    records: selectRecords('select 1 as key, 1 as value'),
  },
})

const app = await startTestSystem(system('office', { services: [declared] }))
after(() => app.stop())

/** The kit rethrows the error of a failed handler, so only the issues show that the client got a 400. */
const isInvalidInput = (error: unknown): boolean =>
  Object(error).code === 'HF_INPUT_INVALID' && Array.isArray(Object(error).data)

for (const operation of ['jobs', 'runs', 'runsWithCalls', 'fenced'] as const)
  test(`${operation}: a malformed position is an invalid input`, async () => {
    for (const text of ['', 'a\0'])
      await assert.rejects(app.client(press)[operation]({ after: text }), isInvalidInput)
  })

test('a position that is not the ID of a job is an invalid input', async () => {
  await assert.rejects(app.client(press).jobs({ after: '1' }), isInvalidInput)
})

const read = (position: string) =>
  app.client(press).records({ asOf: '2020-01-01T00:00:00Z', after: position, partitions: null })

test('a position of records that has the wrong type or range is an invalid input', async () => {
  for (const position of ['x', '99999999999', '\0'])
    await assert.rejects(read(position), isInvalidInput)
  assert.equal((await read('0')).digests.length, 1)
})
