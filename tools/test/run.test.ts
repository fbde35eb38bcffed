/** Tests the runner by running it on small generated files. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { failureModeFiles, failureModes } from './failure-modes.ts'
import { limitsFor } from './limits.ts'
import { partOf, PARTS } from './parts.ts'
import { type Result, runJobs } from './pool.ts'
import {
  allTestFiles,
  CLUSTER_TEST,
  jobsFor,
  ONE_ENGINE,
  SLOW,
  suiteJobs,
  SUITES,
} from './suites.ts'
import { readTimings, schedule, writeTimings } from './timings.ts'

const directory = mkdtempSync(join(tmpdir(), 'holdfast-runner-'))
after(() => rmSync(directory, { recursive: true }))

function writeTestFile(name: string, source: string): string {
  const file = join(directory, `${name}.mjs`)
  writeFileSync(file, `import { after, describe, test } from 'node:test'\n${source}`)
  return file
}

/** Runs the sources in order, in one process for as long as it lives. */
async function run(
  sources: Readonly<Record<string, string>>,
  replaceAboveMb = Infinity,
): Promise<readonly Result[]> {
  const jobs = Object.entries(sources).map(([label, source]) => ({
    label,
    file: writeTestFile(label, source),
    env: { TEST_SUITE: 'unit' },
    isIsolated: false,
  }))
  const results: Result[] = []
  await runJobs(jobs, { concurrency: 1, waitingConcurrency: 0, replaceAboveMb }, (result) =>
    results.push(result),
  )
  return results
}

/** Runs the runner in the temporary folder, so that it saves its timings there. */
function exitCodeOf(source: string, ...flags: readonly string[]): number | null {
  const args = [
    join(import.meta.dirname, 'run.ts'),
    'unit',
    ...flags,
    writeTestFile('main', source),
  ]
  return spawnSync(process.execPath, args, { cwd: directory }).status
}

const runsOf = (file: string) =>
  SUITES.flatMap((suite) =>
    jobsFor(file, suite, 'full').map(({ servers }) =>
      [suite, ...servers].join(' ').replace(/-\d+/, ''),
    ),
  )

const jobsOf = (level: 'push' | 'full') => SUITES.flatMap((suite) => suiteJobs(suite, level))

function processesFor(cores: number, availableMb: number): readonly number[] {
  const { concurrency, waitingConcurrency } = limitsFor(1_000, { cores, availableMb })
  return [concurrency, waitingConcurrency]
}

const kindsOf = (file: string) => [...new Set(runsOf(file))]

test("files share a process, and a file's hooks run before the next file", async () => {
  const results = await run({
    first: `await 0; after(() => { globalThis.isClosed = true }); test('a', () => {}); test('b', () => {})`,
    second: `test('c', () => { if (!globalThis.isClosed) throw new Error('not closed') })`,
  })

  assert.deepEqual(
    results.map(({ label, passed, failures }) => [label, passed, failures]),
    [
      ['first', 2, []],
      ['second', 1, []],
    ],
  )
})

test('the guard for pg pools that a file has turned on does not apply to the next file', async () => {
  const sources = new URL('../../packages/holdfast/src/', import.meta.url).href
  const results = await run({
    guards: `import { guardPgPools } from '${sources}adapters/sql-clients/guard-pg-pools.ts'
      test('a', () => guardPgPools())`,
    connects: `import pg from '${import.meta.resolve('pg')}'
      import { insideTransaction } from '${sources}db/transaction-context.ts'
      test('b', async (t) => {
        t.mock.method(process, 'emitWarning', () => {})
        const pool = new pg.Pool()
        await pool.end()
        await t.assert.rejects(insideTransaction(() => pool.connect()), /after calling end/)
      })`,
  })

  assert.deepEqual(
    results.map(({ failures }) => failures),
    [[], []],
  )
})

test('a process that has grown too large is replaced, and its peak memory is reported', async () => {
  const [small, large, next] = await run(
    {
      small: `test('a', () => { globalThis.kept = [] })`,
      large: `test('b', () => { globalThis.kept.push(Buffer.alloc(400 * 2 ** 20, 1)) })`,
      next: `test('c', () => { if (globalThis.kept) throw new Error('same process') })`,
    },
    400,
  )

  assert.deepEqual([small?.failures, large?.failures, next?.failures], [[], [], []])
  assert.ok(large !== undefined && large.peakMb > 400)
})

test('the number of processes is limited by the cores and by the available memory', () => {
  assert.deepEqual(processesFor(2, 16_000), [2, 2])
  assert.deepEqual(processesFor(16, 3_900), [3, 0])
  assert.deepEqual(processesFor(16, 500), [1, 0])
})

test('jobs that mostly wait start first, then new jobs, and then the longest', () => {
  const path = join(directory, 'cache', 'timings.tsv')
  const labels = ['short', 'long', 'new', 'waits']
  const jobs = labels.map((label) => ({ label, file: label, env: {}, isIsolated: false }))
  const order = () => schedule(jobs, readTimings(path)).map(({ label }) => label)

  assert.deepEqual(order(), labels)
  writeTimings(path, [
    { label: 'short', wallMs: 1_000, cpuMs: 900 },
    { label: 'long', wallMs: 9_000, cpuMs: 8_000 },
    { label: 'waits', wallMs: 2_000, cpuMs: 100 },
  ])
  assert.deepEqual(order(), ['waits', 'new', 'long', 'short'])
})

test('jobs that mostly wait run side by side, and a busy job takes no additional process', async () => {
  const started = mkdtempSync(join(directory, 'started-'))
  // Each file ends only after two files have started.
  const source = (label: string) => `
    import { readdirSync, writeFileSync } from 'node:fs'
    test('a', { timeout: 60_000 }, async ({ signal }) => {
      writeFileSync(${JSON.stringify(join(started, label))}, String(process.pid))
      while (!signal.aborted && readdirSync(${JSON.stringify(started)}).length < 2)
        await new Promise((resolve) => setTimeout(resolve, 10))
    })`
  const jobs = ['waits1', 'waits2', 'busy1', 'busy2', 'busy3'].map((label) => ({
    label,
    file: writeTestFile(label, source(label)),
    env: {},
    isIsolated: false,
    isMostlyWaiting: label.startsWith('waits'),
  }))
  const failures: string[] = []

  const limits = { concurrency: 1, waitingConcurrency: 2, replaceAboveMb: Infinity }
  await runJobs(jobs, limits, (result) => failures.push(...result.failures))

  const [first, , ...busy] = jobs.map(({ label }) => readFileSync(join(started, label), 'utf8'))
  assert.deepEqual(failures, [])
  assert.deepEqual(busy, [first, first, first])
})

if (process.platform === 'linux') {
  test("a file's CPU time includes its child processes, and excludes earlier files", async () => {
    const [, busy, idle] = await run({
      warm: `test('a', () => {})`,
      busy: `import { execFileSync } from 'node:child_process'
        test('b', () => execFileSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 6e5);']))`,
      idle: `test('c', () => {})`,
    })

    assert.ok(busy !== undefined && busy.cpuMs > 500)
    assert.ok(idle !== undefined && idle.cpuMs < busy.cpuMs)
  })
}

test('tests see the level of the run', () => {
  const level = new URL('../../test/support/level.ts', import.meta.url)
  const source = `import { isFull } from '${level.href}'; test('a', () => { if (isFull) throw new Error() })`

  assert.deepEqual([exitCodeOf(source), exitCodeOf(source, '--full')], [0, 1])
})

test('each way in which a file can fail is reported, and the remaining files still run', async () => {
  const databases = new URL('../../test/support/databases.ts', import.meta.url)
  const cases: Readonly<Record<string, readonly [source: string, failure: RegExp]>> = {
    failed: [
      `describe('a', () => { test('b', () => { throw new Error('no') }) })`,
      /^a > b\nError: no/,
    ],
    skipped: [`test('a', () => {}); test('b', (t) => t.skip())`, /^b\nSkipped/],
    skippedSuite: [`test('a', () => {}); describe.skip('b', () => {})`, /^b\nSkipped/],
    todo: [`test.todo('a')`, /^a\nSkipped/],
    empty: [`describe('a', () => {})`, /has no tests/],
    import: [`throw new Error('cannot load')`, /cannot load/],
    hook: [`test('a', () => {}); after(() => { throw new Error('cleanup') })`, /cleanup/],
    exit: [`test('a', () => process.exit(0))`, /exited with code 0 before the file finished/],
    server: [
      `import { postgres } from '${databases.href}'; test('a', () => postgres.fresh())`,
      /`npm test` runs without servers/,
    ],
  }

  const results = await run(
    Object.fromEntries(Object.entries(cases).map(([label, [source]]) => [label, source])),
  )

  assert.deepEqual(
    results.map(({ label }) => label),
    Object.keys(cases),
  )
  for (const [index, [, failure]] of Object.values(cases).entries()) {
    assert.match(results[index]?.failures.join('\n') ?? '', failure)
  }
})

test('the exit code says whether everything passed, including after the last test', () => {
  assert.equal(exitCodeOf(`test('a', () => {})`), 0)
  assert.equal(exitCodeOf(`test('a', () => void setTimeout(() => { throw new Error() }, 50))`), 1)
})

test('a file is assigned to the suites by its folder and its imports', () => {
  assert.deepEqual(kindsOf('test/repository/docs.test.ts'), ['unit'])
  assert.deepEqual(kindsOf('test/conformance/inbox.test.ts'), [
    'unit',
    'integration postgresql',
    'integration postgresql pgbouncer',
  ])
  assert.deepEqual(kindsOf('test/failures/read-only-database.test.ts'), ['integration postgresql'])
  assert.deepEqual(runsOf('test/chaos/kill-pglite.test.ts'), ['integration'])
  assert.deepEqual(runsOf('test/chaos/disk-full.test.ts'), ['integration'])
  assert.deepEqual(runsOf('examples/bank/bank.test.ts'), ['sim'])
  assert.deepEqual(runsOf('test/failures/crash-before-publish.test.ts'), ['sim'])
  assert.deepEqual(runsOf('tools/test/run.test.ts'), ['sim'])
  for (const file of SLOW) assert.equal(runsOf(file)[0], 'sim', file)
})

test('`.ci/run` runs every test file except the cluster test and those that need Citus', () => {
  const script = readFileSync('.ci/run', 'utf8')
  // The tests of a template run in the projects that `npm run test:package` creates.
  const pathspec = ['*.test.ts', ':!packages/create-holdfast/templates', ':!test/citus']
  const tracked = execFileSync('git', ['ls-files', ...pathspec], { encoding: 'utf8' })
  const covered = new Set(jobsOf('push').map(({ file }) => file))
  // `npm run test:package` runs the files that this one names.
  const environments = readFileSync('test/package/environments/run.ts', 'utf8')
  for (const [, name] of environments.matchAll(/'([\w-]+)'/g))
    covered.add(`test/package/environments/${name}.test.ts`)

  assert.deepEqual(
    tracked
      .trimEnd()
      .split('\n')
      .filter((file) => existsSync(file) && !covered.has(file)),
    [CLUSTER_TEST],
  )
  assert.deepEqual(failureModeFiles(['Q3']), [CLUSTER_TEST])
  assert.match(script, /step npm run test:failures -- --full Q3/)
  for (const command of ['test', 'run test:sim', 'run test:integration']) {
    assert.ok(script.includes(` step npm ${command}\n`), command)
  }
})

test('a push omits only runs that repeat one on the newest PostgreSQL, and keeps conformance tests on the older', () => {
  const push = new Set(jobsOf('push').map(({ label }) => label))
  const omitted = jobsOf('full').filter(({ label }) => !push.has(label))

  assert.deepEqual(
    omitted
      .filter(({ env }) => env['TEST_POSTGRES_VERSION'] !== '14')
      .map(({ label }) => label)
      .toSorted(),
    ONE_ENGINE,
  )
  for (const file of ONE_ENGINE) {
    assert.ok(push.has(`${file} (postgresql-18)`), file)
    assert.doesNotMatch(readFileSync(file, 'utf8'), /\(pglite\)|=== '?pglite/, file)
  }
  assert.ok(push.has('test/conformance/inbox.test.ts (postgresql-18, pgbouncer)'))
  assert.ok(push.has('test/conformance/database.test.ts (postgresql-14, restricted)'))
  assert.ok(push.has('test/conformance/inbox.test.ts (postgresql-14)'))
})

test('no test of a failure mode, a regression or a broker is left to `--full`', () => {
  const files = allTestFiles()
    .filter((file) => /\/(failures\/|regressions\/|conformance\/broker)/.test(file))
    .filter((file) => ONE_ENGINE.includes(file) || /\bisFull\b/.test(readFileSync(file, 'utf8')))

  assert.deepEqual(files, [])
})

test('`.ci/run --full` has a part for every test file', () => {
  const listed = /^all_parts=\((.+)\)$/m.exec(readFileSync('.ci/run', 'utf8'))?.[1]?.split(' ')

  assert.deepEqual(new Set(allTestFiles().map(partOf)), new Set(PARTS))
  assert.deepEqual(new Set(listed?.slice(0, PARTS.length)), new Set(PARTS))
})

test('`.ci/run` and the runner reject unknown arguments', () => {
  assert.equal(spawnSync('bash', ['.ci/run', '--ful']).status, 2)
  assert.equal(spawnSync('bash', ['.ci/run', '--full', 'core', 'cor']).status, 2)
  assert.equal(spawnSync(process.execPath, ['tools/test/run.ts', 'unit', '--ful']).status, 2)
})

test('a failure mode is selected by ID or name, and an unknown one is an error', () => {
  const ids = failureModes().map(({ id }) => id)

  assert.deepEqual(failureModeFiles(['n2', 'lost-response']), [
    'test/failures/lost-response.test.ts',
  ])
  assert.throws(() => failureModeFiles(['N2', 'Z9']), /Unknown failure mode 'Z9'/)
  assert.ok(ids.length > 50)
  assert.equal(new Set(ids).size, ids.length)
})

test('a failure mode either is rejected for having no tests, or has at least two and names its ID', () => {
  const built = failureModeFiles([])

  assert.ok(built.length > 0)
  for (const { id, file } of failureModes()) {
    if (!built.includes(file)) {
      assert.throws(() => failureModeFiles([id]), /has no tests/)
      continue
    }
    const source = readFileSync(file, 'utf8')
    assert.ok(source.startsWith(`/**\n * ${id}: `), `${file} must start with its ID`)
    assert.ok([...source.matchAll(/^\s*test\(/gm)].length >= 2, `${file} needs two tests`)
  }
})
