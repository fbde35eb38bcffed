/** Generates a Prisma client for the table `orders`, once for each version and schema. */
import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'

const require = createRequire(import.meta.url)
const ROOT = join(import.meta.dirname, '../../..')
/** The generated code imports the dependencies of this package. */
const CACHE = join(dirname(require.resolve('@prisma/client/package.json')), 'node_modules/.cache')

const schema = readFileSync(join(ROOT, 'test/package/libraries/prisma/newest.prisma'), 'utf8')
const { version } = require('prisma/package.json')
const folder = join(CACHE, `prisma-${version}-${hash('sha256', schema).slice(0, 8)}`)

if (!existsSync(folder)) {
  mkdirSync(CACHE, { recursive: true })
  const cwd = mkdtempSync(`${folder}-`)
  writeFileSync(join(cwd, 'schema.prisma'), schema.replace('}', '  output = "./client"\n}'))
  // The schema engine is not in the npm registry, and `generate` does not need it.
  const env = { ...process.env, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: '/bin/true' }
  execFileSync(process.execPath, [require.resolve('prisma/build/index.js'), 'generate'], {
    cwd,
    env,
    stdio: 'pipe',
  })
  try {
    renameSync(cwd, folder)
  } catch {
    // Another process has been faster.
    rmSync(cwd, { recursive: true })
  }
}

export const { Prisma, PrismaClient } = require(join(folder, 'client/index.js'))
