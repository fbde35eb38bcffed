/** Tests the runner by running it on small generated files. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { failureModeFile, failureModes } from './failure-modes.ts'
import { limitsFor } from './limits.ts'
import { partOf, PARTS } from './parts.ts'
import { type Result, runJobs } from './pool.ts'
import { allTestFiles, jobsFor, type Level } from './suites.ts'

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
    env: { TEST_ENGINES: 'pglite' },
  }))
  const results: Result[] = []
  await runJobs(jobs, { processes: 1, replaceAboveMb }, (result) => results.push(result))
  return results
}

function exitCodeOf(source: string, ...flags: readonly string[]): number | null {
  const args = ['tools/test/run.ts', ...flags, writeTestFile('main', source)]
  return spawnSync(process.execPath, args).status
}

function runsOf(suffix: string, level: Level): readonly string[] {
  return jobsFor(`a${suffix}.test.ts`, level).map(({ suite, env }) =>
    [suite, ...Object.values(env)].join(' '),
  )
}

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
  assert.equal(limitsFor('fast', { cores: 2, availableMb: 16_000 }).processes, 2)
  assert.equal(limitsFor('integration', { cores: 2, availableMb: 16_000 }).processes, 4)
  assert.equal(limitsFor('fast', { cores: 16, availableMb: 3_900 }).processes, 3)
  assert.equal(limitsFor('fast', { cores: 16, availableMb: 500 }).processes, 1)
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
      /its suite runs without servers/,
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

test("a file's suffix decides how it runs", () => {
  assert.deepEqual(runsOf('', 'push'), ['fast pglite'])
  assert.deepEqual(runsOf('.sql', 'push'), ['fast pglite', 'integration postgres 18'])
  assert.deepEqual(runsOf('.slow', 'push'), ['slow pglite'])
  assert.deepEqual(runsOf('.pg', 'push'), ['integration postgres 18'])
  assert.deepEqual(runsOf('.pg', 'full'), [
    'integration pglite,postgres 18',
    'integration postgres 14',
  ])
  assert.deepEqual(runsOf('.matrix', 'push'), [
    'integration pglite,postgres 18',
    'integration postgres 14',
    'integration postgres 18 pgbouncer',
    'integration postgres 18 restricted',
  ])
  assert.deepEqual(runsOf('.system', 'push'), ['integration postgres 18'])
  assert.deepEqual(runsOf('.full', 'push'), [])
  assert.deepEqual(runsOf('.full', 'full'), ['integration postgres 18'])
  assert.throws(() => runsOf('.sloow', 'push'), /unknown suffix/)
})

test('the runner finds every test file, except those that need Citus or the packed packages', () => {
  // The tests of a template run in the projects that `npm run test:package` creates.
  const pathspec = ['*.test.ts', ':!packages/create-holdfast/templates', ':!test/citus']
  const tracked = execFileSync('git', ['ls-files', ...pathspec], { encoding: 'utf8' })
  const covered = new Set(allTestFiles())
  // `npm run test:package` runs the files that this one names.
  const environments = readFileSync('test/package/environments/run.ts', 'utf8')
  for (const [, name] of environments.matchAll(/'([\w-]+)'/g))
    covered.add(`test/package/environments/${name}.test.ts`)

  assert.deepEqual(
    tracked
      .trimEnd()
      .split('\n')
      .filter((file) => existsSync(file) && !covered.has(file)),
    [],
  )
})

/** The tests of the failure modes, the brokers, the runtime and the test kit. */
const COMPLETE_ON_A_PUSH =
  /\/(failures\/|conformance\/broker)|^test\/(core|calls|services|extensions|dev\/(cli|testing))\//

/** These files may leave variants of their tests to `--full`. */
const WITH_VARIANTS = new Set([
  'test/core/db/url-schema.system.test.ts',
  'test/core/events/backlog.sql.test.ts',
  'test/core/events/bounds.sql.test.ts',
  'test/core/operate/audit.pg.test.ts',
  'test/core/workflows/deploy-changes.test.ts',
  'test/extensions/event-sourcing/projections/sharded-simulation.slow.test.ts',
])

const hasFullOnlyTests = (file: string) =>
  !WITH_VARIANTS.has(file) && /\bisFull\b/.test(readFileSync(file, 'utf8'))

test('no test of a failure mode, a broker or the runtime is left to `--full`', () => {
  const files = allTestFiles()
    .filter((file) => COMPLETE_ON_A_PUSH.test(file))
    .filter((file) => jobsFor(file, 'push').length === 0 || hasFullOnlyTests(file))

  assert.deepEqual(files, [])
})

test('`.ci/run --full` has a part for every test file', () => {
  const listed = /^all_parts=\((.+)\)$/m.exec(readFileSync('.ci/run', 'utf8'))?.[1]?.split(' ')

  assert.deepEqual(new Set(allTestFiles().map(partOf)), new Set(PARTS))
  assert.deepEqual(new Set(listed?.slice(0, PARTS.length)), new Set(PARTS))
})

test('`.ci/run` stops at a failure, but `--full` continues and lists the failures at its end', () => {
  const npm = `#!/bin/sh\necho "ran $*"\ncase "$*" in test | *core | *tools) echo "FAIL a.ts: $*"; exit 1; esac\n`
  writeFileSync(join(directory, 'npm'), npm, { mode: 0o755 })
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const runCi = (...args: string[]) =>
    spawnSync('bash', ['.ci/run', ...args], { env, encoding: 'utf8' })

  const push = runCi()
  const full = runCi('--full', 'core', 'chaos', 'tools')

  assert.deepEqual([push.status, full.status], [1, 1])
  assert.doesNotMatch(push.stdout, /ran run lint/)
  assert.match(full.stdout, /ran test -- --full --part chaos/)
  assert.deepEqual(full.stdout.split('Failures:')[1]?.match(/FAIL .*/g), [
    'FAIL a.ts: test -- --full --part core',
    'FAIL a.ts: test -- --full --part tools',
  ])
})

test('`.ci/run` and the runner reject unknown arguments', () => {
  assert.equal(spawnSync('bash', ['.ci/run', '--ful']).status, 2)
  assert.equal(spawnSync('bash', ['.ci/run', '--full', 'core', 'cor']).status, 2)
  assert.equal(spawnSync(process.execPath, ['tools/test/run.ts', '--ful']).status, 2)
  assert.equal(spawnSync(process.execPath, ['tools/test/run.ts', 'fats']).status, 2)
})

test('a failure mode is selected by ID or name, and an unknown one is an error', () => {
  assert.match(failureModeFile('n2'), /^test\/failures\/lost-response\./)
  assert.equal(failureModeFile('lost-response'), failureModeFile('N2'))
  assert.throws(() => failureModeFile('Z9'), /'Z9' is not a suite, a file/)
})

test('each of the 75 failure modes has at least two tests, in a file that names its ID', () => {
  const ids = new Set(failureModes().map(({ id }) => id))

  assert.equal(ids.size, 75)
  for (const id of ids) {
    const file = failureModeFile(id)
    const source = readFileSync(file, 'utf8')
    assert.ok(source.startsWith(`/**\n * ${id}: `), `${file} must start with its ID`)
    assert.ok([...source.matchAll(/^\s*test\(/gm)].length >= 2, `${file} needs two tests`)
  }
})
