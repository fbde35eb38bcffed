/** Tests the runner by running it on small generated files. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { readDurations, saveDurations, sortLongestFirst } from './durations.ts'
import { failureModeFiles, failureModes } from './failure-modes.ts'
import { limitsFor } from './limits.ts'
import { type Result, runJobs } from './pool.ts'
import { CLUSTER_TEST, FULL_ONLY, jobsFor, SLOW, suiteJobs, SUITES } from './suites.ts'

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
  await runJobs(jobs, { concurrency: 1, replaceAboveMb }, (result) => results.push(result))
  return results
}

const exitCodeOf = (source: string) =>
  spawnSync(process.execPath, ['tools/test/run.ts', 'unit', writeTestFile('main', source)]).status

const runsOf = (file: string) =>
  SUITES.flatMap((suite) =>
    jobsFor(file, suite).map(({ servers }) => [suite, ...servers].join(' ').replace(/-\d+/, '')),
  )

const jobsOf = (level: 'push' | 'full') => SUITES.flatMap((suite) => suiteJobs(suite, level))

const concurrency = (cores: number, availableMb: number) =>
  limitsFor(1_000, { cores, availableMb }).concurrency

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
  assert.equal(concurrency(2, 16_000), 2)
  assert.equal(concurrency(16, 3_900), 3)
  assert.equal(concurrency(16, 500), 1)
})

test('new jobs start first, and then those that took longest in earlier runs', () => {
  const path = join(directory, 'cache', 'durations.json')
  const jobs = ['a', 'b', 'c', 'd'].map((label) => ({ label }))
  const order = () => sortLongestFirst(jobs, readDurations(path)).map(({ label }) => label)

  assert.deepEqual(order(), ['a', 'b', 'c', 'd'])
  saveDurations(path, [{ label: 'a', durationMs: 1 }])
  saveDurations(path, [{ label: 'b', durationMs: 2 }])
  assert.deepEqual(order(), ['c', 'd', 'b', 'a'])
  writeFileSync(path, '{"a":')
  assert.deepEqual(order(), ['a', 'b', 'c', 'd'])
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
  assert.deepEqual(runsOf('test/chaos/nats.test.ts'), ['integration postgresql nats-server'])
  assert.deepEqual(runsOf('test/chaos/kill-pglite.test.ts'), ['integration'])
  assert.deepEqual(runsOf('test/chaos/disk-full.test.ts'), ['integration'])
  assert.deepEqual(runsOf('examples/bank/bank.test.ts'), ['sim'])
  assert.deepEqual(runsOf('test/failures/lost-response.test.ts'), ['sim'])
  assert.deepEqual(runsOf('tools/test/run.test.ts'), ['sim'])
  for (const file of SLOW) assert.equal(runsOf(file)[0], 'sim', file)
})

test('`.ci/run --full` runs every test file', () => {
  const script = readFileSync('.ci/run', 'utf8')
  // The tests of a template run in the projects that `npm run test:package` creates.
  const pathspec = ['*.test.ts', ':!packages/create-holdfast/templates']
  const tracked = execFileSync('git', ['ls-files', ...pathspec], { encoding: 'utf8' })
  const covered = new Set(jobsOf('full').map(({ file }) => file))

  assert.deepEqual(
    tracked
      .trimEnd()
      .split('\n')
      .filter((file) => existsSync(file) && !covered.has(file)),
    [CLUSTER_TEST],
  )
  assert.deepEqual(failureModeFiles(['Q3']), [CLUSTER_TEST])
  assert.match(script, /step npm run test:failures -- Q3/)
  for (const command of ['test', 'run test:sim', 'run test:integration']) {
    assert.ok(script.includes(`\nstep npm ${command} -- $full\n`), command)
  }
})

test('a push omits only the listed files, and most runs on the older PostgreSQL', () => {
  const push = jobsOf('push')
  const omitted = jobsOf('full').filter((job) => !push.some(({ label }) => label === job.label))
  const files = omitted
    .filter(({ env }) => env['TEST_POSTGRES_VERSION'] !== '15')
    .map(({ file }) => file)

  assert.deepEqual(new Set(files), new Set(FULL_ONLY))
  assert.ok(push.some(({ label }) => label === 'test/conformance/inbox.test.ts (postgresql-15)'))
})

test('`.ci/run` and the runner reject unknown arguments', () => {
  assert.equal(spawnSync('bash', ['.ci/run', '--ful']).status, 2)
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
