/**
 * What counts against an error budget. A client's slow upload does not, and a dead letter still does after a redrive.
 */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { event, HoldfastError, subscribe, type TelemetryEvent, withPrepare } from 'holdfast'
import { command, contract, edge, query, serve, service, sql, system } from 'holdfast/services'
import { judgeEvent } from 'holdfast/internal'
import { Client } from 'pg'
import { z } from 'zod'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'

const TOKEN = 'w'.repeat(32)
const HEADERS = { 'content-type': 'application/json', authorization: `Bearer ${TOKEN}` }
const Note = z.object({ id: z.string() })
const database = sql({ migrations: new URL('../../dev/sim/audit/migrations/', import.meta.url) })
const notes = contract('notes', {
  save: command({ input: Note, idempotencyKey: ({ id }) => id, http: { route: 'POST /notes' } }),
  check: command({ input: Note, idempotencyKey: ({ id }) => id, http: { route: 'POST /check' } }),
  saved: event({ payload: Note, orderingKey: () => 'all' }),
})

const archive = contract('archive', { search: query({ input: Note, output: z.int() }) })
const toArchive = edge(archive, { deadline: '30s', ops: { search: { retry: { maxAttempts: 1 } } } })

let isBroken = true

const notebook = system('notebook', {
  services: [
    service(notes, database, {
      uses: [toArchive],
      authorize: { save: 'anyone', check: 'anyone' },
      objectives: { save: { availability: 0.99, latency: { within: '1s', target: 0.99 } } },
      handlers: {
        save: ({ input, emit }) => emit.saved(input),
        check: withPrepare(
          async ({ input, call }) => call(toArchive.search, input),
          () => {},
        ),
      },
    }),
    service(archive, database, {
      handlers: { search: async ({ tx }) => (await tx.query('select pg_sleep(60)')).rowCount },
      subscriptions: [
        subscribe(
          notes.saved,
          () => {
            // Only this code makes a dead letter at once.
            if (isBroken) throw new HoldfastError('HF_EVENT_EXPIRED', { detail: 'too late' })
          },
          { objectives: { lag: { within: '10m', target: 0.99 } } },
        ),
      ],
    }),
  ],
})

const objectives = notebook.services.flatMap((each) => each.objectives)

function judge(reported: TelemetryEvent): string {
  return objectives.flatMap((each) => judgeEvent(each, reported) ?? []).join()
}

async function post(to: string, body: object): Promise<string> {
  return (await fetch(to, { method: 'POST', headers: HEADERS, body: JSON.stringify(body) })).text()
}

async function start(t: TestContext, timeoutMs: number) {
  const events: TelemetryEvent[] = []
  const url = await freshPostgresUrl()
  const running = await serve(notebook, {
    environment: {
      PORT: '0',
      DATABASE_URL_NOTES: url,
      DATABASE_URL_ARCHIVE: await freshPostgresUrl(),
      HOLDFAST_PUBLIC_TIMEOUT_MS: String(timeoutMs),
      HOLDFAST_ADMIN_PORT: '0',
      HOLDFAST_ADMIN_TOKEN: TOKEN,
    },
    onTelemetry: (reported) => events.push(reported),
  })
  t.after(async () => running.drain())
  const ofType = (type: TelemetryEvent['type']) => events.filter((each) => each.type === type)
  return { running, url, ofType }
}

test('a client that never finishes its body does not use up the budget', async (t) => {
  const { running, ofType } = await start(t, 1_500)
  const headers = { ...HEADERS, 'content-length': 50 }
  const upload = request(`${running.origin}/notes`, { method: 'POST', headers })

  upload.on('error', () => {}).write('{')
  await eventually(() => ofType('request.completed').length > 0, 'the request ends')
  upload.destroy()

  const [completed] = ofType('request.completed')
  assert.ok(completed?.type === 'request.completed')
  assert.equal(completed.status, 504)
  assert.equal(judge(completed), '')
  assert.equal(judge({ ...completed, durationMs: 1_500, uploadMs: 1 }), 'bad,bad')
  assert.equal(judge({ ...completed, durationMs: 300, uploadMs: 1 }), 'bad,bad')
  const late = { ...completed, status: 200, code: undefined, durationMs: 1_500 }
  assert.equal(judge({ ...late, uploadMs: 1_400 }), 'good,good')
})

test("a late body does not count against the callee's budget or circuit breaker", async (t) => {
  const { running, ofType } = await start(t, 1_500)
  const isAttributed = (): boolean =>
    ofType('request.completed').some(
      (each) => each.service === 'archive' && 'hasShortDeadline' in each,
    )

  // On a busy machine, a request can miss its deadline before it reaches the callee.
  for (let tries = 0; tries < 20 && !isAttributed(); tries += 1) {
    const upload = request(`${running.origin}/check`, { method: 'POST', headers: HEADERS })
    upload.on('error', () => {}).write('{')
    await sleep(1_000)
    upload.end(`"id":"late-${tries}"}`)
    await sleep(700)
    upload.destroy()
  }

  assert.ok(isAttributed())
})

test('a redriven dead letter and the event behind it are still late', async (t) => {
  const { running, url, ofType } = await start(t, 60_000)
  await post(`${running.origin}/notes`, { id: 'dead' })
  await post(`${running.origin}/notes`, { id: 'behind' })
  const selection = { service: 'notes', edge: 'notes>archive' }
  await eventually(
    async () =>
      (await post(`${running.adminOrigin}/v1/deadLetters.preview`, selection)).includes(
        '"count":1',
      ),
    'the event is a dead letter',
  )
  const client = new Client(url)
  await client.connect()
  // Until the relay's next pass, the second event is still in the outbox, where it would not be aged.
  await eventually(
    async () => (await client.query('select from hf.waiting_event')).rowCount === 2,
    'the second event waits behind it',
  )
  await client.query(`update hf.waiting_event set enqueued_at = enqueued_at - interval '2 days'`)
  await client.end()

  isBroken = false
  await post(`${running.adminOrigin}/v1/deadLetters.redrive`, selection)
  await eventually(() => ofType('event.delivered').length === 2, 'both events are delivered')

  assert.deepEqual(ofType('event.delivered').map(judge), ['bad', 'bad'])
})
