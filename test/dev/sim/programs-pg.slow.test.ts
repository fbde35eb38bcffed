/**
 * Tests that `pg` behaves in an unmodified program inside the simulation as it does in production.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import {
  type Scenario,
  simulate,
  type SimulateOptions,
  type SimulationResult,
} from 'holdfast-dev/sim'
import { findFailure, findProtectedRun } from '../../support/seeds.ts'

const programUrl = (file: string): URL => new URL(`programs/${file}`, import.meta.url)

/** Requests one path from the program without injecting faults. */
async function requestPath(
  path: string,
  { entry = 'driver.ts', ...scenario }: Partial<SimulateOptions> & { readonly entry?: string } = {},
): Promise<SimulationResult & { readonly status: number; readonly text: string }> {
  let [status, text] = [0, '']
  const result = await simulate(system('plain', { services: [] }), {
    programs: { one: { entry: programUrl(entry), schema: programUrl('drafts.sql') } },
    seeds: [1],
    faults: [],
    workload: async (w) => {
      const response = await w.request('one', { path, deadline: '30s' })
      status = response.status
      text = response.text
    },
    ...scenario,
  })
  return { ...result, status, text }
}

test('Drizzle reads its rows', async () => {
  const { text, violations } = await requestPath('/drizzle')

  assert.deepEqual(violations, [])
  assert.deepEqual(JSON.parse(text), [
    { id: 'a', size: 2 ** 40, body: { a: [1] }, at: '2026-01-02T03:04:05.000Z' },
  ])
})

test('a program can set type parsers and read the types of result columns', async () => {
  const { text } = await requestPath('/parser')

  assert.deepEqual(JSON.parse(text), {
    types: ['bigint', 'number', 'object'],
    fields: [
      { name: 'big', dataTypeID: 20 },
      { name: 'small', dataTypeID: 23 },
      { name: 'none', dataTypeID: 25 },
    ],
  })
})

test('pg.defaults.parseInt8 parses bigints as numbers', async () => {
  const { text } = await requestPath('/defaults')

  assert.deepEqual(JSON.parse(text), [{ big: 2 }])
})

test('the pool can be imported or required from pg-pool', async () => {
  const { text, violations } = await requestPath('/pool')

  assert.deepEqual(violations, [])
  assert.equal(text, '[1,1]')
})

test('a query sent before a connection is released still runs', async () => {
  const { text, violations } = await requestPath('/early-release')

  assert.deepEqual(violations, [])
  assert.equal(text, '[]')
})

test('a program with uncommitted writes reads committed data on another connection, even after an error', async () => {
  const { text, violations } = await requestPath('/inside')

  assert.deepEqual(violations, [])
  assert.deepEqual(JSON.parse(text), [0, '23505', 0])
})

test('a simulation limit that breaks a connection is reported as a limit, and not as a violation', async () => {
  const { violations, engineLimits } = await requestPath('/stuck')

  assert.deepEqual(violations, [])
  assert.match(engineLimits[0]?.reason ?? '', /the statement waited 5000 ms/)
})

test('a write inside a SQL function counts as a commit', async () => {
  const always: Scenario['always'] = {
    'there are no drafts': async ({ sql }) => (await sql('one')`select from drafts`).length === 0,
  }

  const { violations } = await requestPath('/function', { always })

  assert.deepEqual(
    violations.map(({ check }) => check),
    ['there are no drafts'],
  )
})

test('releasing a connection with an open transaction is reported with its source location', async () => {
  const { violations } = await requestPath('/open')

  assert.match(
    violations[0]?.detail ?? '',
    /a connection was released with an open transaction \(programs\/driver\.ts:\d+\)/,
  )
})

test('connections that are never released are a leak, and idle ones in a pool are not', async () => {
  const leaked = await requestPath('/leak')
  const kept = await requestPath('/kept')

  assert.match(leaked.violations[0]?.detail ?? '', /still holds 2 unused connections/)
  assert.deepEqual([kept.text, kept.violations], ['3', []])
})

test('a setting stays on a pooled connection for its next user, as in production', async () => {
  const { text } = await requestPath('/reused')

  assert.deepEqual(JSON.parse(text), [{ application_name: 'left behind' }])
})

test('notifications-take-effect-at-commit: a notification is delivered exactly if its transaction commits, even without a response', async () => {
  const responses = new Set<string>()

  const { violations } = await requestPath('/notify', {
    seeds: 8,
    faults: ['db-connection-lost'],
    workload: async (w) =>
      w.concurrently(25, async () => {
        responses.add((await w.request('one', { path: '/notify', deadline: '30s' })).text)
      }),
  })

  assert.deepEqual(violations, [])
  responses.delete('"the listener was disconnected"')
  assert.deepEqual([...responses].toSorted(), [
    '{"isAcknowledged":false,"rows":0,"notifications":0}',
    '{"isAcknowledged":false,"rows":1,"notifications":1}',
    '{"isAcknowledged":true,"rows":1,"notifications":1}',
  ])
})

test('a failed statement is reported with the source location that sent it', async () => {
  const { violations } = await requestPath('/wrong')

  assert.match(
    violations[0]?.detail ?? '',
    /column "missing" does not exist \(programs\/driver\.ts:\d+\)/,
  )
})

test('an exported fetch that throws responds with 500, and the program keeps running', async () => {
  const { status, violations } = await requestPath('/', { entry: 'handler.ts' })

  assert.equal(status, 500)
  // The response is reported, but not as an uncaught error that ended the process.
  assert.deepEqual(
    violations.map(({ kind }) => kind),
    ['handler'],
  )
})

test('a result has the command tag of the server, so COMMIT of an aborted transaction is ROLLBACK', async () => {
  const { text } = await requestPath('/commands')

  assert.deepEqual(JSON.parse(text), { undone: 'ROLLBACK', command: 'UPDATE', rowCount: 0 })
})

test('a semicolon in a string does not split a statement, and each of several statements has a result', async () => {
  const { text } = await requestPath('/semicolons')

  assert.deepEqual(JSON.parse(text), [[{ id: 'a; b' }], [[{ one: 1 }], [{ two: 2 }]]])
})

test('only errors from the server are instances of DatabaseError', async () => {
  const { text } = await requestPath('/errors')

  assert.deepEqual(JSON.parse(text), [true, false])
})

test('a pool of one connection serves waiters in order and enforces the connection timeout', async () => {
  const { text } = await requestPath('/exclusive')

  assert.deepEqual(JSON.parse(text), [
    'waited',
    'came later',
    'timeout exceeded when trying to connect',
  ])
})

test('a pool emits connect for new connections, so that a program can initialize them', async () => {
  const { text } = await requestPath('/session')

  assert.deepEqual(JSON.parse(text), [{ search_path: 'public, elsewhere' }])
})

test('a query sent before a client has connected waits for the connection', async () => {
  const { text } = await requestPath('/queued')

  assert.deepEqual(JSON.parse(text), [{ one: 1 }])
})

test('the simulation uses UTC regardless of the time zone of the host', async () => {
  const before = process.env['TZ']
  process.env['TZ'] = 'Europe/Berlin'

  const { text } = await requestPath('/day')

  assert.deepEqual(JSON.parse(text), ['2026-01-02', 0, '2026-01-02T00:00:00.000Z'])
  assert.equal(new Date(2026, 0, 2).getTimezoneOffset(), -60)
  if (before === undefined) delete process.env['TZ']
  else process.env['TZ'] = before
})

test('COPY is reported, and so is BEGIN on a pool with its source location', async () => {
  const [copy] = (await requestPath('/copy')).violations
  const [begin] = (await requestPath('/begin')).violations

  assert.match(copy?.detail ?? '', /used COPY, which the simulator does not support/)
  assert.match(begin?.detail ?? '', /with an open transaction \(programs\/driver\.ts:\d+\)/)
})

/**
 * Sends many requests while database connections are dropped, and collects the distinct responses.
 */
async function runWithLostConnections(
  env: Readonly<Record<string, string>>,
  seeds: readonly number[],
): Promise<SimulationResult & { readonly responses: ReadonlySet<string> }> {
  const responses = new Set<string>()
  const result = await simulate(system('plain', { services: [] }), {
    programs: { one: { entry: programUrl('driver.ts'), schema: programUrl('drafts.sql'), env } },
    seeds,
    faults: ['db-connection-lost'],
    workload: async (w) =>
      w.concurrently(20, async () => {
        const response = await w.request('one', { path: '/lost', deadline: '1s' })
        responses.add(response.text)
      }),
  })
  return { ...result, responses }
}

const LOST_CONNECTION = { recorded: 1, searchUpTo: 20 }

test('a lost connection crashes a program that has no error listener, as in production', async () => {
  const result = await findFailure(LOST_CONNECTION, (seeds) => runWithLostConnections({}, seeds))

  assert.match(result.violations[0]?.detail ?? '', /Connection terminated unexpectedly/)
})

test('a program with an error listener gets the error that pg raises for a lost connection, without a SQLSTATE', async () => {
  const { responses } = await findProtectedRun(
    { ...LOST_CONNECTION, isReached: (result) => result.responses.size > 1 },
    (seeds: readonly number[]) => runWithLostConnections({ LISTENS: 'yes' }, seeds),
  )

  assert.deepEqual([...responses].toSorted(), [
    '"ok"',
    '["Error: Connection terminated unexpectedly",false,[]]',
  ])
})

test('an idle client emits an error when its connection is lost', async () => {
  const responses = new Set<string>()

  const { violations } = await simulate(system('plain', { services: [] }), {
    programs: { one: { entry: programUrl('driver.ts'), schema: programUrl('drafts.sql') } },
    seeds: 4,
    faults: ['failover'],
    standby: { one: '300ms' },
    workload: async (w) => {
      responses.add((await w.request('one', { path: '/idle', deadline: '30s' })).text)
    },
  })

  assert.deepEqual(violations, [])
  assert.ok(responses.has('"Connection terminated unexpectedly"'), [...responses].join(', '))
})

test('a warning that pg prints once per host process does not change the trace', async () => {
  const first = await requestPath('/concurrent')
  const second = await requestPath('/concurrent')

  assert.deepEqual(JSON.parse(first.text), ['1', '2', '3', '4'])
  assert.equal(second.traceHash, first.traceHash)
})
