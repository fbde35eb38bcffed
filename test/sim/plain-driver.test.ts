/**
 * What programs do with `pg` does in a simulated world what it does outside.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast'
import { type Scenario, simulate, type SimulationResult } from 'holdfast-dev/sim'

const here = (file: string): URL => new URL(`plain/${file}`, import.meta.url)

/** Asks for one path in a world without faults. */
async function asked(
  path: string,
  { entry = 'driver.ts', ...scenario }: Partial<Scenario> & { readonly entry?: string } = {},
): Promise<SimulationResult & { readonly status: number; readonly answer: string }> {
  let [status, answer] = [0, '']
  const result = await simulate(system('plain', { services: [] }), {
    programs: { one: { entry: here(entry), schema: here('drafts.sql') } },
    seeds: [1],
    faults: [],
    workload: async (w) => {
      const response = await w.request('one', { path })
      status = response.status
      answer = response.text
    },
    ...scenario,
  })
  return { ...result, status, answer }
}

test('Drizzle reads its rows', async () => {
  const { answer, violations } = await asked('/drizzle')

  assert.deepEqual(violations, [])
  assert.deepEqual(JSON.parse(answer), [
    { id: 'a', size: 2 ** 40, body: { a: [1] }, at: '2026-01-02T03:04:05.000Z' },
  ])
})

test('a program says itself what to make of a type, and learns the types of its columns', async () => {
  const { answer } = await asked('/parser')

  assert.deepEqual(JSON.parse(answer), {
    types: ['bigint', 'number', 'object'],
    fields: [
      { name: 'big', dataTypeID: 20 },
      { name: 'small', dataTypeID: 23 },
      { name: 'none', dataTypeID: 25 },
    ],
  })
})

test('pg.defaults.parseInt8 makes numbers of bigints', async () => {
  const { answer } = await asked('/defaults')

  assert.deepEqual(JSON.parse(answer), [{ big: 2 }])
})

test('the pool may come from its own package, imported or required', async () => {
  const { answer, violations } = await asked('/pool')

  assert.deepEqual(violations, [])
  assert.equal(answer, '[1,1]')
})

test('what is sent before a connection is given back still runs', async () => {
  const { answer, violations } = await asked('/hasty')

  assert.deepEqual(violations, [])
  assert.equal(answer, '[]')
})

test('whoever has written reads over another connection what is committed, also after an error', async () => {
  const { answer, violations } = await asked('/inside')

  assert.deepEqual(violations, [])
  assert.deepEqual(JSON.parse(answer), [0, '23505', 0])
})

test('a limit of the simulation that breaks a connection is named', async () => {
  const { violations } = await asked('/stuck')

  assert.match(violations[0]?.detail ?? '', /a limit of the simulation was reached because the statement waited 5000 ms/)
})

test('what a function writes is a commit like any other', async () => {
  const always: Scenario['always'] = {
    'there are no drafts': async ({ sql }) => (await sql('one')`select from drafts`).length === 0,
  }

  const { violations } = await asked('/function', { always })

  assert.deepEqual(
    violations.map(({ check }) => check),
    ['there are no drafts'],
  )
})

test('a connection that is given back with its transaction open is a mistake with a place', async () => {
  const { violations } = await asked('/open')

  assert.match(
    violations[0]?.detail ?? '',
    /a connection was released with an open transaction \(plain\/driver\.ts:\d+\)/,
  )
})

test('a statement that fails has the line of whoever sent it', async () => {
  const { violations } = await asked('/wrong')

  assert.match(
    violations[0]?.detail ?? '',
    /column "missing" does not exist \(plain\/driver\.ts:\d+\)/,
  )
})

test('an exported fetch that throws answers 500, and the program goes on', async () => {
  const { status, violations } = await asked('/', { entry: 'handler.ts' })

  assert.equal(status, 500)
  // The response is reported, but not as an uncaught error that ended the process.
  assert.deepEqual(
    violations.map(({ kind }) => kind),
    ['handler'],
  )
})

test('a result says what the server did: a commit that undid all is a rollback', async () => {
  const { answer } = await asked('/commands')

  assert.deepEqual(JSON.parse(answer), { undone: 'ROLLBACK', command: 'UPDATE', rowCount: 0 })
})

test('a semicolon costs no rows, and several statements have a result each', async () => {
  const { answer } = await asked('/semicolons')

  assert.deepEqual(JSON.parse(answer), [[{ id: 'a; b' }], [[{ one: 1 }], [{ two: 2 }]]])
})

test('an error of the server is a DatabaseError, and nothing else is', async () => {
  const { answer } = await asked('/errors')

  assert.deepEqual(JSON.parse(answer), [true, false])
})

test('a pool of one lends to whoever came first, and to nobody for longer than he waits', async () => {
  const { answer } = await asked('/exclusive')

  assert.deepEqual(JSON.parse(answer), [
    'waited',
    'came later',
    'timeout exceeded when trying to connect',
  ])
})

test('a pool says which sessions are new, so that a program can prepare them', async () => {
  const { answer } = await asked('/session')

  assert.deepEqual(JSON.parse(answer), [{ search_path: 'public, elsewhere' }])
})

test('what is asked before a client is connected waits until it is', async () => {
  const { answer } = await asked('/queued')

  assert.deepEqual(JSON.parse(answer), [{ one: 1 }])
})

test('a simulated world lives in UTC, wherever the machine stands', async () => {
  const before = process.env['TZ']
  process.env['TZ'] = 'Europe/Berlin'

  const { answer } = await asked('/day')

  assert.deepEqual(JSON.parse(answer), ['2026-01-02', 0, '2026-01-02T00:00:00.000Z'])
  assert.equal(new Date(2026, 0, 2).getTimezoneOffset(), -60)
  if (before === undefined) delete process.env['TZ']
  else process.env['TZ'] = before
})

test('LISTEN is refused by name, and BEGIN over a pool is a mistake, each with its line', async () => {
  const [listen] = (await asked('/listen')).violations
  const [begin] = (await asked('/begin')).violations

  assert.match(listen?.detail ?? '', /used LISTEN, .* at plain\/driver\.ts:\d+/)
  assert.match(begin?.detail ?? '', /with an open transaction \(plain\/driver\.ts:\d+\)/)
})

/** What a program hears that asks again and again, while connections are lost. */
async function lost(env: Readonly<Record<string, string>>): Promise<{
  readonly result: SimulationResult
  readonly heard: ReadonlySet<string>
}> {
  const heard = new Set<string>()
  const result = await simulate(system('plain', { services: [] }), {
    programs: { one: { entry: here('driver.ts'), schema: here('drafts.sql'), env } },
    seeds: 20,
    faults: ['db-connection-lost'],
    workload: async (w) =>
      w.concurrently(20, async () => {
        const response = await w.request('one', { path: '/lost', deadline: '1s' })
        heard.add(response.text)
      }),
  })
  return { result, heard }
}

test('a lost connection ends a program that does not listen for it, as in production', async () => {
  const { result } = await lost({})

  assert.match(result.violations[0]?.detail ?? '', /Connection terminated unexpectedly/)
})

test('who listens hears of a lost connection what pg says, and no code of the server', async () => {
  const { result, heard } = await lost({ LISTENS: 'yes' })

  assert.deepEqual(result.violations, [])
  assert.deepEqual([...heard].toSorted(), [
    '"well"',
    '["Error: Connection terminated unexpectedly",false,[]]',
  ])
})

test('a client that nobody uses hears that its connection is lost', async () => {
  const heard = new Set<string>()

  const { violations } = await simulate(system('plain', { services: [] }), {
    programs: { one: { entry: here('driver.ts'), schema: here('drafts.sql') } },
    seeds: 4,
    faults: ['failover'],
    standby: { one: '300ms' },
    workload: async (w) => {
      heard.add((await w.request('one', { path: '/idle', deadline: '30s' })).text)
    },
  })

  assert.deepEqual(violations, [])
  assert.ok(heard.has('"Connection terminated unexpectedly"'), [...heard].join(', '))
})

test('what pg says only once for each process of the machine changes no trace', async () => {
  const first = await asked('/abreast')
  const second = await asked('/abreast')

  assert.deepEqual(JSON.parse(first.answer), ['1', '2', '3', '4'])
  assert.equal(second.traceHash, first.traceHash)
})
