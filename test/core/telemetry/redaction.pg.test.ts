/**
 * No payload reaches the log or a read-only admin token through an error or a key, and the lines that a process
 * keeps hold a bounded amount of memory.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { closeSync, openSync } from 'node:fs'
import { test } from 'node:test'
import { sql as statement } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { event, HoldfastError, type LogRecord, subscribe, workflow } from 'holdfast'
import { command, contract, edge, query, serve, service, sql, system } from 'holdfast/services'
import { wrap } from 'holdfast/calls'
import { z } from 'zod'
import { redactFields } from '../../../src/core/telemetry/redact.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'

const EMAIL = 'ada@x.test'
const READ_TOKEN = 'r'.repeat(32)
const User = z.object({ id: z.string(), email: z.string() })
const database = sql({ migrations: new URL('../../dev/sim/audit/migrations/', import.meta.url) })

/** Drizzle quotes the parameters of any failed query, here one without a server. */
async function failInOrm(email: string): Promise<void> {
  const orm = drizzle('postgres://127.0.0.1:1/none')
  try {
    await orm.execute(statement`select ${email}`)
  } finally {
    await orm.$client.end()
  }
}

const users = contract('users', {
  add: command({ input: User, idempotencyKey: ({ id }) => id, http: { route: 'POST /users' } }),
  added: event({ payload: User, orderingKey: ({ email }) => email }),
})

const welcome = workflow(users, database, {
  name: 'welcome',
  input: User,
  id: ({ id }) => id,
  key: ({ email }) => email,
  run: (w, { id, email }) =>
    w.transaction('greet', async () => {
      if (id === 'json') JSON.parse(email)
      await failInOrm(email)
    }),
})

const directory = system('directory', {
  services: [
    service(users, database, {
      workflows: [welcome],
      authorize: { add: 'anyone' },
      handlers: {
        add: async ({ input, emit, workflows }) => {
          emit.added(input)
          await workflows.start(welcome, input)
        },
      },
    }),
    service(contract('mail', {}), database, {
      handlers: {},
      subscriptions: [
        subscribe(users.added, () => {
          // Only this code makes a dead letter at once.
          throw new HoldfastError('HF_EVENT_EXPIRED', { detail: 'too late' })
        }),
      ],
    }),
  ],
})

test('failing workflows and dead letters show no payload to the log or a read-only token', async (t) => {
  const logs: LogRecord[] = []
  const running = await serve(directory, {
    environment: {
      PORT: '0',
      DATABASE_URL_USERS: await freshPostgresUrl(),
      DATABASE_URL_MAIL: await freshPostgresUrl(),
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_LOG_OUTPUT: 'none',
      HOLDFAST_ADMIN_PORT: '0',
      HOLDFAST_ADMIN_READ_TOKEN: READ_TOKEN,
    },
    onLog: (record) => logs.push(record),
  })
  t.after(async () => running.drain())
  const post = async (url: string, body: object): Promise<string> => {
    const headers = { authorization: `Bearer ${READ_TOKEN}`, 'content-type': 'application/json' }
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
    assert.ok(response.ok)
    return response.text()
  }
  const admin = async (method: string, parameters: object): Promise<string> =>
    post(`${running.adminOrigin}/v1/${method}`, { service: 'users', ...parameters })
  const hasFailed = (id: string): boolean =>
    logs.some(({ message, fields }) => message === 'workflow step-failed' && fields['id'] === id)

  await post(`${running.origin}/users`, { id: 'orm', email: `orm.${EMAIL}` })
  await post(`${running.origin}/users`, { id: 'json', email: EMAIL })
  await eventually(() => hasFailed('orm') && hasFailed('json'), 'both workflows have failed')
  await eventually(
    async () => (await admin('deadLetters.preview', { edge: 'users>mail' })).includes('"count":2'),
    'both events are dead letters',
  )

  const texts = {
    logs: JSON.stringify(logs),
    list: await admin('workflows.list', {}),
    workflow: await admin('workflows.show', { name: 'welcome', id: 'orm' }),
    letters: await admin('deadLetters.preview', { edge: 'users>mail' }),
  }
  const leaks = Object.entries(texts).filter(([, text]) => text.includes(EMAIL))
  assert.deepEqual(
    leaks.map(([name]) => name),
    [],
  )
})

test("the error of a wrapped function does not quote a query's values", async () => {
  const legacy = contract('legacy', { find: query({ input: User, output: z.int() }) })
  const orm = drizzle(await freshPostgresUrl())
  const wrapped = wrap(
    edge(legacy, { deadline: '30s', ops: { find: { retry: { maxAttempts: 1 } } } }),
    {
      find: async ({ email }) => (await orm.execute(statement`select ${email}::int`)).rows.length,
    },
  )

  const error: unknown = await wrapped
    .find({ id: '1', email: EMAIL })
    .catch((thrown: unknown) => thrown)
  await orm.$client.end()

  const line = JSON.stringify(redactFields({ error }))
  assert.match(line, /the function threw.*22P02/)
  assert.ok(!line.includes(EMAIL), line)
})

const SOURCE = new URL('../../../src/', import.meta.url)

/** Runs `work` in a new process that cannot write to its output, and returns the bytes it keeps. */
function measureRetention(setup: string, work: string): number {
  const script = `${setup}
    const used = () => (gc(), process.memoryUsage().heapUsed)
    const before = used()
    ${work}
    await new Promise(setImmediate)
    console.error(used() - before)
    globalThis.kept = subject`
  const readOnly = openSync(import.meta.filename, 'r')
  const args = ['--expose-gc', '--no-warnings', '--input-type=module', '-e', script]
  const { status, stderr } = spawnSync(process.execPath, args, {
    stdio: ['ignore', readOnly, 'pipe'],
    encoding: 'utf8',
  })
  closeSync(readOnly)
  assert.equal(status, 0, stderr)
  return Number(stderr)
}

test('lines that cannot be written are dropped', () => {
  const bytes = measureRetention(
    `import { StdoutLog } from '${SOURCE.href}core/telemetry/process/stdout-log.ts'
    const subject = new StdoutLog()
    await subject.open()`,
    `for (let n = 0; n < 2_000; n += 1)
      subject.write({ timeMs: 0, level: 'info', message: 'x'.repeat(10_000), fields: {} })`,
  )

  assert.ok(bytes < 5e6, `${bytes} bytes`)
})

test('the admin port does not keep the whole of a text that was shortened', () => {
  const bytes = measureRetention(
    `import { Recorder } from '${SOURCE.href}core/worker/admin/recorder.ts'
    import { redactFields } from '${SOURCE.href}core/telemetry/redact.ts'
    const subject = new Recorder(undefined, []).tap({})`,
    `for (let n = 0; n < 100; n += 1)
      subject.onLog({ fields: redactFields({ text: Buffer.alloc(500_000, 'a ').toString() }) })`,
  )

  assert.ok(bytes < 5e6, `${bytes} bytes`)
})
