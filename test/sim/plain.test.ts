/**
 * Plain services: a program that uses nothing of Holdfast lives in the simulated world, and in no other.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast'
import {
  type Allow,
  type WorkloadContext,
  type Program,
  simulate,
  type SimulationResult,
} from 'holdfast-dev/sim'

const here = (file: string): URL => new URL(`plain/${file}`, import.meta.url)
const SERVER = { entry: here('server.ts'), schema: here('notes.sql') }

/** Runs a load against services in a world without faults. */
async function inWorld(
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

async function ask(w: WorkloadContext, service: string, path: string): Promise<unknown> {
  return (await w.request(service, { path })).json()
}

/** What one service draws by chance in the world of this seed. */
async function drawn(seed: number): Promise<unknown> {
  let chance: unknown
  await inWorld({ one: SERVER }, async (w) => (chance = await ask(w, 'one', '/chance')), { seed })
  return chance
}

test('P1: processes share no module, whatever file they are made of', async () => {
  const seen: unknown[] = []

  await inWorld({ one: SERVER, two: { ...SERVER, env: { PORT: '8081' } } }, async (w) => {
    seen.push(await ask(w, 'one', '/'), await ask(w, 'one', '/'), await ask(w, 'two', '/'))
  })

  const lines = true
  assert.deepEqual(seen, [
    { count: 1, lines },
    { count: 2, lines },
    { count: 1, lines },
  ])
})

test('O2: a program that ends itself, however it does, ends no other, and its memory is gone', async () => {
  const seen: unknown[] = []

  const fatal = ['/exit', '/kill', '/abort']
  const allow = { noResult: fatal.map((path) => `one GET ${path}`) }

  await inWorld(
    { one: SERVER },
    async (w) => {
      for (const path of fatal) {
        seen.push(await ask(w, 'one', '/'))
        await assert.rejects(w.request('one', { path, deadline: '1s' }))
        await w.sleep('3s')
      }
      seen.push(await ask(w, 'one', '/'))
    },
    { allow },
  )

  assert.deepEqual(
    seen.map((each) => (each as { readonly count: number }).count),
    [1, 1, 1, 1],
  )
})

test('the name of the load is not free for a service', async () => {
  await assert.rejects(
    inWorld({ client: SERVER }, async () => {}),
    /the name 'client' is reserved for the workload/,
  )
})

test('who always has a request under way is not stuck', async () => {
  const polling = { entry: here('polling.ts') }

  await inWorld({ server: SERVER, polling }, async (w) => w.sleep('1s'), {
    allow: { emptyWorkload: true },
  })
})

test('time, timers and ticks are virtual, and as exact as the seed', async () => {
  const seen: unknown[] = []

  await inWorld({ one: SERVER }, async (w) => {
    seen.push(await ask(w, 'one', '/time'), await ask(w, 'one', '/order'))
  })

  assert.deepEqual(seen, [
    [2_000, 2_000],
    ['promise', 'tick', 'timer'],
  ])
})

test('chance comes from the seed: the same twice, another in another world', async () => {
  const first = await drawn(1)

  assert.deepEqual(await drawn(1), first)
  assert.notDeepEqual(await drawn(2), first)
})

test('new pg.Pool() is the database of the service, with the rows and errors of PostgreSQL', async () => {
  let answer: unknown

  await inWorld({ one: SERVER }, async (w) => (answer = await ask(w, 'one', '/database')))

  assert.deepEqual(answer, {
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

test('O1: a program sees the variables of its scenario, and none of the machine', async () => {
  let seen: unknown

  await inWorld(
    { one: { ...SERVER, env: { PAYMENTS: 'http://two' } } },
    async (w) => (seen = await ask(w, 'one', '/environment')),
  )

  assert.deepEqual(seen, { PAYMENTS: 'http://two' })
})

test('O5: two instances have two names, on every machine', async () => {
  const names = new Set<unknown>()

  await inWorld({ one: SERVER, two: SERVER }, async (w) => {
    for (const name of ['one', 'two']) names.add(await ask(w, name, '/name'))
  })

  assert.deepEqual([...names], ['one:4194305', 'two:4194305'])
})

test('O4: a program that answers with its stack has one trace, in every run', async () => {
  const stacks: unknown[] = []
  const load = async (w: WorkloadContext): Promise<unknown> => stacks.push(await ask(w, 'one', '/stack'))

  const first = await inWorld({ one: SERVER }, load)
  const second = await inWorld({ one: SERVER }, load)

  assert.equal(second.traceHash, first.traceHash)
  assert.match(
    String(stacks[0]),
    /^Error: a mistake\n {4}at answer \(file:\/\/\/plain\/server\.ts:\d+/,
  )
})

test('localhost means whoever listens on the port, as on the laptop of its developer', async () => {
  let seen: unknown

  await inWorld(
    { one: SERVER, two: { ...SERVER, env: { PORT: '9000' } } },
    async (w) => (seen = await ask(w, 'two', '/neighbour')),
  )

  assert.deepEqual(seen, { count: 1, lines: true })
})

test('an exported fetch is served', async () => {
  let answer: unknown

  await inWorld({ handler: { entry: here('handler.ts') } }, async (w) => {
    const request = { method: 'POST', path: '/', body: { n: 1 } }
    answer = (await w.request('handler', request)).json()
  })

  assert.deepEqual(answer, { count: 1, body: { n: 1 } })
})

test('P2: a program that exports what it will listen with is not served before it listens', async () => {
  let seen: unknown

  await inWorld(
    { late: { entry: here('late.ts') } },
    async (w) => (seen = await ask(w, 'late', '/')),
  )

  assert.equal(seen, true)
})

test('services that name the same database share it', async () => {
  let seen: unknown
  const sharing = { ...SERVER, database: 'notes' }

  await inWorld({ one: sharing, two: { ...sharing, env: { PORT: '81' } } }, async (w) => {
    await ask(w, 'one', '/database')
    seen = await ask(w, 'two', '/notes')
  })

  assert.deepEqual(seen, [{ id: 'b' }, { id: 'c' }])
})

test('whoever is busy for ever ends his world after so many events, and what he never does is told', async () => {
  const { violations, events, simulatedMs } = await simulate(system('plain', { services: [] }), {
    programs: { one: { entry: here('busy.ts') } },
    seeds: [1],
    faults: [],
    workload: async (w) => w.sleep('100ms'),
    eventually: { 'he gets an answer': () => false },
  })

  assert.equal(violations[0]?.check, 'he gets an answer')
  assert.ok(events < 201_000 && simulatedMs < 600_000, `${events} events, ${simulatedMs} ms`)
})
