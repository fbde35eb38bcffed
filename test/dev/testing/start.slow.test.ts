/**
 * Counts the work that the start of the test kit does in a new process, as it does for each test file.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { NODE_FLAGS } from '../../support/node-options.ts'
import { projectWithPackages } from '../../support/sim-project.ts'

/** Starts the kit once for each schema in its arguments. V8's trace takes up the standard output. */
const PROGRAM = `import { PGlite } from '@electric-sql/pglite'
import { job } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'

let [initdbRuns, migrations] = [0, 0]
const { create } = PGlite
PGlite.create = (options) => {
  if (options.loadDataDir === undefined) initdbRuns += 1
  return create.call(PGlite, options)
}
const { execProtocolRawStream } = PGlite.prototype
PGlite.prototype.execProtocolRawStream = function (bytes, options) {
  if (/create table (hf\\.|note)/.test(Buffer.from(bytes).toString())) migrations += 1
  return execProtocolRawStream.call(this, bytes, options)
}

const input = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } }
const jobs = [job({ name: 'note', input, run() {} })]
const starts = []
for (const schema of process.argv.slice(2)) {
  await using kit = await startTestSystem({ jobs, migrations: new URL(schema, import.meta.url) })
  const [row] = await kit.sql('worker')\`select *, xmin::text, gen_random_uuid() as next from note\`
  starts.push({ initdbRuns, migrations, row })
}
console.error(JSON.stringify(starts))`

/** With V8's default budget, it optimizes about 150. */
const OPTIMIZED_FUNCTIONS_MAX = 20

const TRACE_OPTIMIZATION = ['--no-liftoff-only', '--trace-wasm-compilation-times']

test('a later process starts from the image of the same migrations, and from no other', async (t) => {
  // The comment keeps earlier runs of this test from supplying the image.
  const comment = `-- ${randomUUID()}`
  const createSchema = (version: number): string => `${comment}
    create table note as select ${version} as version, gen_random_uuid() as id, random(), now()`
  const files = await projectWithPackages(t, {
    'start.js': PROGRAM,
    'first.sql': createSchema(1),
    'changed/first.sql': createSchema(2),
  })
  const run = async (...args: readonly string[]) => {
    const options = { cwd: files.url('.'), maxBuffer: 16 * 1024 * 1024 }
    const flags = [...NODE_FLAGS, ...args]
    const { stdout, stderr } = await promisify(execFile)(process.execPath, flags, options)
    return { starts: JSON.parse(stderr), trace: stdout }
  }

  const [cold] = (await run('start.js', 'first.sql')).starts
  const later = await run(...TRACE_OPTIMIZATION, 'start.js', 'first.sql', 'changed/first.sql')
  const [warm, changed] = later.starts

  assert.ok(cold.migrations > 0)
  assert.deepEqual(warm, { initdbRuns: 0, migrations: 0, row: cold.row })
  // The random values of a migration must not depend on what its process has run before.
  assert.deepEqual(changed, { initdbRuns: 0, migrations: 1, row: { ...cold.row, version: 2 } })
  // Node.js strips types with WebAssembly too, unless its compile cache is warm. PostgreSQL is the largest module.
  const compiled = later.trace.matchAll(/function (0x\w+)#\d+ using (\w+)/g)
  const modules = Map.groupBy(compiled, ([, module]) => module)
  const [postgres] = [...modules.values()].toSorted((one, other) => other.length - one.length)
  assert.ok(postgres !== undefined, 'the trace lists the compiled functions')
  const optimized = postgres.filter((each) => each[2] === 'TurboFan').length
  assert.ok(optimized <= OPTIMIZED_FUNCTIONS_MAX, `V8 has optimized ${optimized} functions`)
})
