/**
 * Tests that an unmodified program, which does not use Holdfast, runs entirely inside the
 * simulation.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import {
  type Allow,
  type WorkloadContext,
  type Program,
  simulate,
  type SimulationResult,
} from 'holdfast-dev/sim'
import { isFull } from '../../support/level.ts'

const programUrl = (file: string): URL => new URL(`programs/${file}`, import.meta.url)
const SERVER = { entry: programUrl('server.ts'), schema: programUrl('notes.sql') }

/** Runs a workload against programs without injecting faults. */
async function runPrograms(
  programs: Readonly<Record<string, Program>>,
  workload: (w: WorkloadContext) => Promise<unknown>,
  { seed = 1, allow = {} }: { readonly seed?: number; readonly allow?: Allow } = {},
): Promise<SimulationResult> {
  const result = await simulate(system('plain', { services: [] }), {
    programs,
    seeds: [seed],
    faults: [],
    allow,
    workload,
  })
  assert.deepEqual(result.violations, [])
  return result
}

async function getJson(w: WorkloadContext, service: string, path: string): Promise<unknown> {
  return (await w.request(service, { path })).json()
}

/** Returns the random values that a program generates under the given seed. */
async function getRandomValues(seed: number): Promise<unknown> {
  let values: unknown
  await runPrograms({ one: SERVER }, async (w) => (values = await getJson(w, 'one', '/random')), {
    seed,
  })
  return values
}

test('programs-get-their-own-modules: processes do not share modules, even if they have the same entry file', async () => {
  const seen: unknown[] = []

  await runPrograms({ one: SERVER, two: { ...SERVER, env: { PORT: '8081' } } }, async (w) => {
    seen.push(
      await getJson(w, 'one', '/'),
      await getJson(w, 'one', '/'),
      await getJson(w, 'two', '/'),
    )
  })

  const lines = true
  assert.deepEqual(seen, [
    { count: 1, lines },
    { count: 2, lines },
    { count: 1, lines },
  ])
})

test('exit-ends-only-simulated-process: a program that exits, kills itself or aborts loses its memory and ends no other process', async () => {
  const seen: unknown[] = []

  const fatal = ['/exit', '/kill', '/abort']
  const allow = { noResult: fatal.map((path) => `one GET ${path}`) }

  await runPrograms(
    { one: SERVER },
    async (w) => {
      for (const path of fatal) {
        seen.push(await getJson(w, 'one', '/'))
        await assert.rejects(w.request('one', { path, deadline: '1s' }))
        await w.sleep('3s')
      }
      seen.push(await getJson(w, 'one', '/'))
    },
    { allow },
  )

  assert.deepEqual(
    seen.map((each) => (each as { readonly count: number }).count),
    [1, 1, 1, 1],
  )
})

test("a program cannot use the workload's name", async () => {
  await assert.rejects(
    runPrograms({ client: SERVER }, async () => {}),
    /the name 'client' is reserved for the workload/,
  )
})

test('a program that always has a request in flight is not reported as stuck', async () => {
  const polling = { entry: programUrl('polling.ts') }

  await runPrograms({ server: SERVER, polling }, async (w) => w.sleep('1s'), {
    allow: { emptyWorkload: true },
  })
})

test('clocks, timers and ticks are virtual and exact', async () => {
  const seen: unknown[] = []

  await runPrograms({ one: SERVER }, async (w) => {
    seen.push(await getJson(w, 'one', '/time'), await getJson(w, 'one', '/order'))
  })

  assert.deepEqual(seen, [
    [2_000, 2_000],
    ['tick', 'promise', 'timer'],
  ])
})

test('random values are determined by the seed', async () => {
  const first = await getRandomValues(1)

  assert.deepEqual(await getRandomValues(1), first)
  assert.notDeepEqual(await getRandomValues(2), first)
})

test("new pg.Pool() connects to the program's database and returns PostgreSQL's rows and errors", async () => {
  let body: unknown

  await runPrograms({ one: SERVER }, async (w) => (body = await getJson(w, 'one', '/database')))

  assert.deepEqual(body, {
    rows: [
      { id: 'b', body: {} },
      { id: 'c', body: [1] },
    ],
    rowCount: 2,
    command: 'SELECT',
    counted: { count: 2 },
    code: '23505',
  })
})

test('host-environment-is-hidden: a program sees the environment variables of its scenario and none from the host', async () => {
  let seen: unknown

  await runPrograms(
    { one: { ...SERVER, env: { PAYMENTS: 'http://two' } } },
    async (w) => (seen = await getJson(w, 'one', '/environment')),
  )

  assert.deepEqual(seen, {
    DATABASE_URL: 'postgres://postgres@localhost:5432/postgres',
    PAYMENTS: 'http://two',
  })
})

test('process-looks-like-a-container: instances have distinct names that do not depend on the host', async () => {
  const names = new Set<unknown>()

  await runPrograms({ one: SERVER, two: SERVER }, async (w) => {
    for (const name of ['one', 'two']) names.add(await getJson(w, name, '/name'))
  })

  assert.deepEqual([...names], ['one:4194305', 'two:4194305'])
})

test('stack-traces-are-deterministic: a program that responds with a stack trace has the same trace hash in every run', async () => {
  const stacks: unknown[] = []
  const workload = async (w: WorkloadContext): Promise<unknown> =>
    stacks.push(await getJson(w, 'one', '/stack'))

  const first = await runPrograms({ one: SERVER }, workload)
  const second = await runPrograms({ one: SERVER }, workload)

  assert.equal(second.traceHash, first.traceHash)
  assert.match(
    String(stacks[0]),
    /^Error: a mistake\n {4}at respond \(file:\/\/\/programs\/server\.ts:\d+/,
  )
})

test("localhost resolves to the program that listens on the port, as on a developer's machine", async () => {
  let seen: unknown

  await runPrograms(
    { one: SERVER, two: { ...SERVER, env: { PORT: '9000' } } },
    async (w) => (seen = await getJson(w, 'two', '/localhost')),
  )

  assert.deepEqual(seen, { count: 1, lines: true })
})

test('the global `fetch` uses the global dispatcher of its own process', async () => {
  const entry = programUrl('dispatcher.ts')
  const seen: unknown[] = []

  await runPrograms(
    {
      short: { entry, env: { TIMEOUT_MS: '2000' } },
      long: { entry, env: { TIMEOUT_MS: '20000' } },
    },
    async (w) => {
      for (const name of ['short', 'long'])
        seen.push((await w.request(name, { path: '/', deadline: '30s' })).json())
    },
  )

  assert.deepEqual(seen, ['UND_ERR_HEADERS_TIMEOUT', 'done'])
})

test('an exported fetch is served', async () => {
  let body: unknown

  await runPrograms({ handler: { entry: programUrl('handler.ts') } }, async (w) => {
    const request = { method: 'POST', path: '/', body: { n: 1 } }
    body = (await w.request('handler', request)).json()
  })

  assert.deepEqual(body, { count: 1, body: { n: 1 } })
})

test('program-is-ready-once-listening: a program that exports its request listener receives no requests until it listens', async () => {
  let seen: unknown

  await runPrograms(
    { late: { entry: programUrl('late.ts') } },
    async (w) => (seen = await getJson(w, 'late', '/')),
  )

  assert.equal(seen, true)
})

test('services that name the same database share it', async () => {
  let seen: unknown
  const sharing = { ...SERVER, database: 'notes' }

  await runPrograms({ one: sharing, two: { ...sharing, env: { PORT: '81' } } }, async (w) => {
    await getJson(w, 'one', '/database')
    seen = await getJson(w, 'two', '/notes')
  })

  assert.deepEqual(seen, [{ id: 'b' }, { id: 'c' }])
})

// Reaching the limit takes 200,000 events. On a push, `long-timers.slow.test.ts` checks that endless work ends a run.
if (isFull)
  test('a run with an endlessly busy program ends at the event limit and reports the unsatisfied check', async () => {
    const { violations, events, simulatedMs } = await simulate(system('plain', { services: [] }), {
      programs: { one: { entry: programUrl('busy.ts') } },
      seeds: [1],
      faults: [],
      workload: async (w) => w.sleep('100ms'),
      eventually: { 'the program gets a response': () => false },
    })

    assert.equal(violations[0]?.check, 'the program gets a response')
    assert.ok(events < 201_000 && simulatedMs < 600_000, `${events} events, ${simulatedMs} ms`)
  })
