/**
 * `npm run test:extended -- citus BIN_DIR [FILE...]`: runs the tests of this folder, or the given ones. `BIN_DIR`
 * has PostgreSQL's programs, with the Citus extension installed. Each file starts and stops its own cluster.
 */
import { spawnSync } from 'node:child_process'
import { globSync } from 'node:fs'
import { resolve } from 'node:path'
import { findCitusProblem } from '../support/citus-cluster.ts'

const [bin, ...files] = process.argv.slice(2)
const problem =
  bin === undefined
    ? 'Usage: npm run test:extended -- citus BIN_DIR [FILE...]'
    : findCitusProblem(bin)
if (bin === undefined || problem !== undefined) {
  console.error(problem)
  process.exit(2)
}
const selected = files.length > 0 ? files : globSync(`${import.meta.dirname}/*.test.ts`).toSorted()
const flags = [
  '--conditions=holdfast-src',
  '--test',
  '--test-concurrency=1',
  '--test-reporter=spec',
]
const { status } = spawnSync(process.execPath, [...flags, ...selected], {
  stdio: 'inherit',
  env: { ...process.env, NODE_ENV: 'test', TEST_CITUS_BIN: resolve(bin) },
})
process.exitCode = status ?? 1
