/**
 * The simulator must not pass a system whose handlers fail, or whose workload never gets a result.
 */
import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { describe, test } from 'node:test'
import { system } from 'holdfast/services'
import {
  explain,
  simulate,
  type SimulateOptions,
  type SimulationResult,
  type WorkloadContext,
} from 'holdfast-dev/sim'
import { isFull } from '../../support/level.ts'
import { findProtectedRun } from '../../support/seeds.ts'
import { project } from '../../support/sim-project.ts'
import { addresses, withProvider } from './failing-handlers/external.ts'
import { markedLine } from './failing-handlers/lines.ts'
import { app, reports, stock } from './failing-handlers/system.ts'

const FOLDER = 'test/dev/sim/failing-handlers'

type Workload = (w: WorkloadContext) => Promise<unknown>
type Options = Omit<SimulateOptions, 'workload'>

async function run(workload: Workload, options: Options = {}): Promise<SimulationResult> {
  return simulate(app, { seeds: 1, faults: [], workload, ...options })
}

async function runProgram(workload: Workload, options: Options = {}): Promise<SimulationResult> {
  const services = {
    shop: { entry: new URL(`../../../${FOLDER}/program/server.ts`, import.meta.url) },
  }
  const programs = system('programs', { services: [] })
  return simulate(programs, { seeds: 1, faults: [], programs: services, workload, ...options })
}

/** One raw request to `reports.works`, for example. */
function calling(operation: string, body: object = { n: 1 }): Workload {
  const [service = '', name = ''] = operation.split('.')
  return (w) => w.request(service, { method: 'POST', path: `/${service}/${name}`, body })
}

const idle: Workload = (w) => w.sleep('1s')

const failingOnce: Workload = (w) =>
  w.concurrently(10, (n) => w.client(reports).throwsSometimes({ n }))

const invalid: Workload = async (w) => {
  await w.client(reports).works({ n: 1 })
  await w.client(stock).soldOut.outcome({ n: 1 })
  await w.client(stock).count.outcome({ n: 0.5 })
}

/** The number of violations in two seeds of `failingOnce`, with this error allowed. */
async function allowing(operation: string, error: RegExp): Promise<number> {
  const allow = { errors: [{ operation, error }] }
  return (await run(failingOnce, { seeds: 2, allow })).violations.length
}

const checksOf = ({ violations }: SimulationResult): readonly string[] =>
  violations.map(({ kind, check }) => `${kind}: ${check}`)

describe('a handler failure that no fault explains is a violation', () => {
  const failures: readonly (readonly [operation: string, error: RegExp])[] = [
    ['reports.throws', /^TypeError: a bug in the handler/],
    ['reports.throwsString', /^threw 'no'/],
    ['reports.throwsInPrepare', /^RangeError: a bug in prepare/],
    ['reports.invalidResponse', /contract/],
    ['reports.invalidEvent', /reports\.published/],
    ['reports.writesInQuery', /cannot execute INSERT in a read-only transaction/],
    ['reports.syntaxError', /syntax error/],
    ['reports.tooFewParameters', /supplies 1 parameters/],
    ['reports.failsAtCommit', /duplicate key/],
    ['stock.unknownTable', /"missing" does not exist/],
  ]
  for (const [operation, error] of failures) {
    test(`${operation} is reported with its error and source line`, async () => {
      const result = await run(calling(operation))

      const detail = result.violations[0]?.detail ?? ''
      assert.deepEqual(checksOf(result), [`handler: ${operation} does not fail`])
      assert.match(detail, error)
      assert.ok(detail.endsWith(`(${markedLine(operation.split('.')[1] ?? '')})`), detail)
    })
  }

  const others: readonly (readonly [string, Workload, operation: string, RegExp])[] = [
    [
      'a subscriber throws',
      calling('reports.publish', { n: 1 }),
      'stock<reports.published',
      new RegExp(`^TypeError.*${markedLine('subscriberThrows')}`),
    ],
    [
      'a subscriber emits an invalid event',
      calling('reports.publish', { n: 2 }),
      'stock<reports.published',
      /stock\.counted.*system\.ts:\d+/,
    ],
    [
      'prepare sends invalid input',
      calling('reports.sendsInvalidInput'),
      'reports.sendsInvalidInput',
      /^HF_INPUT_INVALID.*system\.ts:\d+/,
    ],
    [
      'prepare ignores a business error',
      calling('reports.ignoresBusinessError'),
      'reports.ignoresBusinessError',
      /^Refused.*soldOut.*system\.ts:\d+/,
    ],
    [
      'the called service fails',
      calling('reports.callsBroken'),
      'stock.broken',
      new RegExp(markedLine('broken')),
    ],
  ]
  for (const [name, load, operation, error] of others) {
    test(`when ${name}, ${operation} is reported`, async () => {
      const result = await run(load)

      assert.deepEqual(checksOf(result), [`handler: ${operation} does not fail`])
      assert.match(result.violations[0]?.detail ?? '', error)
    })
  }

  test('a TypeError is reported among unrelated faults, and shrinks to one client', async () => {
    const options: SimulateOptions = {
      seeds: 5,
      workload: (w) => w.concurrently(20, (n) => w.client(reports).throwsSometimes({ n })),
    }

    const violation = (await simulate(app, options)).violations.find(
      (each) => each.faults.length > 1,
    )

    assert.equal(violation?.check, 'reports.throwsSometimes does not fail')
    const shrunk = await explain(app, options, violation)
    assert.deepEqual([shrunk?.faults, shrunk?.clients], [[], [7]])
  })

  test('failures that injected faults cause are not violations', async () => {
    const errors = new Set<string>()
    const runWithFaults = async (seeds: readonly number[]) =>
      simulate(app, {
        seeds,
        faults: [
          'sql-error',
          'db-connection-lost',
          'connection-refused',
          'crash',
          'response-corruption',
          'dns-misroute',
        ],
        workload: (w) =>
          w.concurrently(40, (n) =>
            w.client(reports)[n % 2 === 0 ? 'insert' : 'reactsToFailure']({ n }),
          ),
        onTelemetry: (event) =>
          void (event.type === 'error' && errors.add(`${event.operation} ${event.code}`)),
      })

    for (const [error, recorded] of [
      ['reports.reactsToFailure HF_HANDLER_FAILED', 14],
      ['reports.insert HF_DB_READ_ONLY', 8],
    ] as const) {
      const isReached = (): boolean => errors.has(error)
      if (!isReached())
        await findProtectedRun({ recorded, searchUpTo: 50, isReached }, runWithFaults)
    }
  })

  test('allow.errors permits only the named error of the named operation', async () => {
    assert.equal(await allowing('reports.throwsSometimes', /for one input/g), 0)
    assert.equal(await allowing('reports.throwsSometimes', /another error/), 2)
    assert.equal(await allowing('reports.throws', /for one input/), 2)
    await assert.rejects(allowing('reports.typo', /./), { code: 'HF_CONFIG_INVALID' })
  })

  test('a 500 from an unmodified program is reported with what it logged', async () => {
    const result = await runProgram((w) => w.request('shop', { path: '/bug' }))

    assert.deepEqual(checksOf(result), ['handler: shop GET /bug does not fail'])
    assert.match(result.violations[0]?.detail ?? '', /status 500.*TypeError.*program\/server\.ts:4/)
  })

  test('holdfast sim exits with 1, names the line, and prints a token that replays it', async (t) => {
    // The command writes its findings into the working directory.
    const files = await project(t, {})
    const path = resolve(FOLDER, 'throws.sim.ts')

    const { code, output } = await files.sim(path, '--seeds', '3')
    const [, token = ''] = /holdfast replay (\S+)/.exec(output) ?? []
    const replayed = await files.holdfast('replay', token, path)

    const report = new RegExp(`reports\\.throws.*TypeError.*${markedLine('throws')}`)
    assert.deepEqual([code, replayed.code], [1, 1])
    assert.match(output, report)
    assert.match(replayed.output, report)
  })
})

const responding = (body: unknown): Options => ({
  seeds: 1,
  faults: [],
  stubs: { geo: () => ({ fetch: () => Response.json(body) }) },
})

describe('an external response that does not match its contract', () => {
  for (const [request, operation] of [
    ['addresses.city', 'addresses.city'],
    ['addresses.add', 'labels<addresses.added'],
  ] as const) {
    test(`is reported in ${operation}`, async () => {
      const result = await simulate(withProvider, {
        ...responding(null),
        workload: calling(request),
      })

      assert.deepEqual(checksOf(result), [`handler: ${operation} does not fail`])
      assert.match(result.violations[0]?.detail ?? '', /geo .*does not match the output schema/)
    })
  }

  test('is not reported if an injected fault corrupted it', async () => {
    const failures: string[] = []
    const isReached = (): boolean => failures.includes('addresses>geo.city HF_RESPONSE_INVALID')

    await findProtectedRun({ recorded: 6, searchUpTo: 15, isReached }, (seeds) =>
      simulate(withProvider, {
        ...responding('Bern'),
        seeds,
        faults: ['response-corruption'],
        workload: (w) => w.concurrently(100, (n) => w.client(addresses).city({ n })),
        onTelemetry: (each) =>
          void (each.type === 'call.completed' && failures.push(`${each.edge} ${each.code}`)),
      }),
    )
  })
})

describe('every operation of the workload must produce a result', () => {
  test('a success and a business error are results, and an error code is not', async () => {
    const result = await run(invalid, { seeds: 2 })

    assert.deepEqual(result.outcomes, {
      'reports.works': { ok: 2 },
      'stock.count': { HF_INPUT_INVALID: 2 },
      'stock.soldOut': { refused: 2 },
    })
    assert.deepEqual(checksOf(result), ['no-result: stock.count produces a result'])
    assert.match(result.violations[0]?.detail ?? '', /HF_INPUT_INVALID 2×/)
    assert.deepEqual(checksOf(await run(invalid, { allow: { noResult: ['stock.count'] } })), [])
  })

  test('one result in any seed is enough', async () => {
    const inputs = [0.5, 1, 0.5]
    const load: Workload = (w) => w.client(stock).count.outcome({ n: inputs.pop() ?? 0 })

    assert.deepEqual(checksOf(await run(load, { seeds: 3 })), [])
  })

  test('an allowed error is still not a result', async () => {
    const allow = { errors: [{ operation: 'reports.throws', error: /TypeError/ }] }

    const result = await run(calling('reports.throws'), { allow })

    assert.deepEqual(checksOf(result), ['no-result: reports.throws produces a result'])
  })

  test('raw requests and fetch are grouped by route, and judged by status', async () => {
    const result = await runProgram(async (w) => {
      const paths = ['/items/1', '/items/a2?full', '/taken', '/busy', '/typo']
      await Promise.all(paths.map((path) => w.request('shop', { path })))
      await fetch('http://shop/items/3')
    })

    assert.deepEqual(result.outcomes['shop GET /items/:id'], { 200: 3 })
    assert.deepEqual(checksOf(result), [
      'no-result: shop GET /busy produces a result',
      'no-result: shop GET /typo produces a result',
    ])
  })

  test('a workload that sends nothing fails unless that is allowed', async () => {
    assert.deepEqual(checksOf(await run(idle)), ['no-result: the workload sends requests'])
    assert.deepEqual(checksOf(await run(idle, { allow: { emptyWorkload: true } })), [])
  })

  if (isFull)
    test('holdfast sim adds up the outcomes of its workers, and exits with 1', async (t) => {
      const files = await project(t, {})
      const args = ['sim', resolve(FOLDER, 'program'), '--seeds', '20', '--workers', '2', '--json']

      const { code, output } = await files.holdfast(...args)

      const result = JSON.parse(output) as SimulationResult
      assert.equal(code, 1)
      assert.deepEqual(result.outcomes, {
        'shop GET /item/:id': { 404: 20 },
        'shop GET /items/:id': { 200: 20 },
      })
      assert.deepEqual(checksOf(result), ['no-result: shop GET /item/:id produces a result'])
    })

  if (isFull)
    test('--coverage prints the outcomes', async (t) => {
      const files = await project(t, {})
      const args = ['sim', resolve(FOLDER, 'program'), '--seeds', '1']

      const { code, output } = await files.holdfast(...args, '--coverage')

      assert.equal(code, 1)
      assert.match(output, /^outcomes {2}shop GET \/items\/:id +200 1×$/m)
      assert.match(output, /^✗ shop GET \/item\/:id produces a result .*only 404 1×/m)
    })
})

describe('network access inside a transaction is a violation', () => {
  const uses: readonly (readonly [string, Workload, operation: string])[] = [
    ['fetches', calling('reports.fetches', { port: 80 }), 'reports.fetches'],
    [
      'fetchesWithoutAwait',
      calling('reports.fetchesWithoutAwait', { port: 80 }),
      'reports.fetchesWithoutAwait',
    ],
    ['subscriberFetches', calling('reports.publish', { n: 3 }), 'stock<reports.published'],
  ]
  for (const [line, load, operation] of uses) {
    test(`${operation} is reported with its source line`, async () => {
      const result = await run(load)

      const check = `handler: ${operation} does not use the network inside its transaction`
      assert.deepEqual(checksOf(result), [check])
      assert.match(result.violations[0]?.detail ?? '', new RegExp(`${markedLine(line)}\\)$`))
    })
  }

  test('node:http is reported with its source line', async () => {
    const { violations } = await run(calling('reports.usesHttp', { port: 80 }))

    assert.match(violations[0]?.detail ?? '', new RegExp(markedLine('usesHttp')))
  })

  test('fetch in prepare is allowed', async () => {
    assert.deepEqual(checksOf(await run(calling('reports.fetchesInPrepare', { port: 80 }))), [])
  })
})
