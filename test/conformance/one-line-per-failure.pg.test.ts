/**
 * Counts the warnings and errors that one process logs for each ordinary failure.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogRecord, TelemetryEvent } from 'holdfast'
import { serve } from 'holdfast/services'
import { ensureDatabase } from '../../src/core/db/postgres/ensure-database.ts'
import { eventually } from '../support/eventually.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { failingSystem } from '../support/failing-system.ts'

test('one failure gives one line, which says what has failed and why', async (t) => {
  const lines: LogRecord[] = []
  const events: TelemetryEvent[] = []
  const reported: string[] = []
  await using stack = new AsyncDisposableStack()
  const postgres = stack.adopt(await startPostgres(), (each) => each.stop())
  const running = await serve(failingSystem, {
    environment: {
      PORT: '0',
      DATABASE_URL_SHOP: await ensureDatabase(postgres.url, 'shop'),
      DATABASE_URL_STOCK: await ensureDatabase(postgres.url, 'stock'),
      HOLDFAST_URL_BANK: 'http://127.0.0.1:9',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_SHUTDOWN_DELAY_MS: '0',
    },
    onLog: (line) => void ((line.level === 'warn' || line.level === 'error') && lines.push(line)),
    onError: (error, { operation, attempt = '-' }) =>
      reported.push(`${operation} ${attempt} ${String(error)}`),
    onTelemetry: (event) => void events.push(event),
  })
  stack.defer(() => running.drain())

  /** Sends a request, waits for the event that ends its work, and compares the lines. */
  const check = (route: string, last: string, ...expected: readonly RegExp[]): Promise<void> =>
    t.test(route, async () => {
      const [method = '', path] = route.split(' ')
      const headers = { 'content-type': 'application/json' }
      if (path !== undefined)
        await fetch(running.origin + path, method === 'GET' ? {} : { method, headers, body: '{}' })
      await eventually(() => events.some((each) => summarize(each) === last), last)
      events.length = 0
      const actual = lines
        .splice(0)
        .map(
          ({ message, operation = '-', fields }) =>
            `${message} ${operation} ${JSON.stringify(fields)}`,
        )
      assert.equal(actual.length, expected.length, actual.join('\n'))
      for (const [index, pattern] of expected.entries()) assert.match(actual[index] ?? '', pattern)
    })

  await check('schedule', 'job retrying', /^operation failed shop@purge .*no purge/)
  await check('GET /throws', 'request.completed', /^operation failed shop\.throws .*no shelf/)
  await check('GET /statement', 'request.completed', /^operation failed shop\.statement .*missing/)
  await check('GET /callee', 'request.completed', /^operation failed stock\.count .*no count/)
  await check(
    'GET /down',
    'request.completed',
    /^call failed .*shop>bank\.rate.*HF_CALL_NOT_SENT.*"detail"/,
  )
  await check('GET /caught', 'request.completed', /^call failed/, /^operation failed .*no default/)
  await check(
    'POST /job',
    'job failed',
    /^operation failed shop#mail .*no mail/,
    /^job failed .*"mail".*no mail.*"stack"/,
  )
  await check(
    'POST /step',
    'workflow compensated',
    /trip\/pay .*no card/,
    /trip\/pay .*no card/,
    /trip\/book .*no refund/,
  )
  await check('POST /mistake', 'workflow parked', /^workflow parked .*"fetcher".*Response/)
  await check(
    'POST /event',
    'dead letter',
    /stock<shop\.placed .*no stock/,
    /stock<shop\.placed .*no stock/,
    /^event dead-lettered .*no stock/,
  )

  await t.test('`onError` has received the errors as they were thrown', () => {
    const all = reported.splice(0)
    for (const expected of [
      'shop.throws - Error: no shelf',
      'shop:trip/book 1 Error: no refund',
      'stock<shop.placed 2 Error: no stock',
    ])
      assert.equal(all.filter((each) => each === expected).length, 1, all.join('\n'))
  })

  await t.test('a database that is down', async () => {
    // A commit that the outage interrupts is another failure, so it begins between two occurrences of the schedule.
    await eventually(() => events.some((each) => summarize(each) === 'job completed'))
    await postgres.restart(() =>
      eventually(
        () => events.filter(({ type }) => type === 'error').length >= 12,
        'the loops have failed often',
      ),
    )

    const services = lines.map(({ service }) => service)
    assert.deepEqual(services, [...new Set(services)], JSON.stringify(lines))
    assert.equal(reported.length, lines.length)
    assert.match(JSON.stringify(lines[0]), /HF_DB_UNREACHABLE/)
  })
})

function summarize(event: TelemetryEvent): string {
  if (event.type === 'event.delivery_failed' && event.retryInMs === undefined) return 'dead letter'
  return 'change' in event ? `${event.type} ${event.change}` : event.type
}
