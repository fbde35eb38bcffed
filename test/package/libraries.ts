/**
 * Compiles and runs `libraries/programs` with each set of versions in `libraries/versions.ts`, on PostgreSQL. Each
 * set also runs the table of situations in `test/support/own-clients`.
 */
import assert from 'node:assert/strict'
import { cpSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../packages/create-holdfast/src/manifest.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { COMPANIONS, LIBRARIES, PROJECTS, REFUSED } from './libraries/versions.ts'
import { emptyProject, type Project, ROOT } from './project.ts'

const SOURCES = join(ROOT, 'test/package/libraries')

const SITUATIONS = 'test/package/libraries/situations.ts'

/** That program and the files that it imports. */
const SITUATION_FILES = [
  SITUATIONS,
  'test/support/own-clients/clients.ts',
  'test/support/own-clients/own-client.ts',
  'test/support/own-clients/situations.ts',
]

type ProjectName = (typeof PROJECTS)[number]

/** Runs every program in every project, and then reports all failures. */
export async function checkLibraries(): Promise<void> {
  const programs = readdirSync(join(SOURCES, 'programs')).filter((each) =>
    each.endsWith('.check.ts'),
  )
  assert.ok(programs.length > 0)
  const failures: string[] = []
  const server = await startPostgres()
  try {
    for (const name of PROJECTS) {
      const project = await install(name === 'newest' ? 'module' : 'commonjs', versionsOf(name))
      await generatePrismaClient(project, name)
      const record = (error: unknown) => void failures.push(`${name}: ${String(error)}`)
      await project.run('node_modules/.bin/tsc').catch(record)
      for (const program of programs) {
        const file = program.replace(/ts$/, 'js')
        await project.run(`SERVER_URL='${server.url}' node dist/${file}`).catch(record)
      }
      await runSituations(project, server.url).catch(record)
    }
    const refused = await install('module', { ...REFUSED, zod: LIBRARIES.zod[2] })
    await refused
      .run(`SERVER_URL='${server.url}' node refused.ts`)
      .catch((error: unknown) => failures.push(String(error)))
  } finally {
    await server.stop()
  }
  assert.ok(failures.length === 0, failures.join('\n'))
}

function versionsOf(name: ProjectName): object {
  const all = Object.entries({ ...LIBRARIES, ...COMPANIONS })
  return Object.fromEntries(
    all.map(([library, versions]) => [library, versions[PROJECTS.indexOf(name)]]),
  )
}

async function install(type: 'module' | 'commonjs', dependencies: object): Promise<Project> {
  const project = emptyProject()
  writeFileSync(join(project.folder, 'package.json'), JSON.stringify({ type, dependencies }))
  cpSync(join(SOURCES, 'programs'), project.folder, { recursive: true })
  await project.run(`npm install --ignore-scripts --no-audit '${ROOT}/holdfast-${VERSION}.tgz'`)
  return project
}

/** The files keep their paths, so that their imports of each other work. They are ES modules in every project. */
async function runSituations(project: Project, serverUrl: string): Promise<void> {
  const folder = join(project.folder, 'repository')
  for (const file of SITUATION_FILES) cpSync(join(ROOT, file), join(folder, file))
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ type: 'module' }))
  writeFileSync(
    join(folder, 'test/support/own-clients/prisma-client.ts'),
    `import client from '@prisma/client'\nexport const { Prisma, PrismaClient } = client`,
  )
  // Prisma 5 leaves the timer of each transaction running.
  const flags = '--test-force-exit --test-reporter=dot'
  await project.run(`SERVER_URL='${serverUrl}' node ${flags} repository/${SITUATIONS}`)
}

/** Prisma's native engines are not in the npm registry, so each version uses its WebAssembly engine. */
async function generatePrismaClient(project: Project, name: ProjectName): Promise<void> {
  cpSync(join(SOURCES, `prisma/${name}.prisma`), join(project.folder, 'schema.prisma'))
  await project.run(
    'PRISMA_QUERY_ENGINE_LIBRARY=/bin/true PRISMA_SCHEMA_ENGINE_BINARY=/bin/true node_modules/.bin/prisma generate',
  )
  if (name !== 'oldest') return
  const client = join(project.folder, 'node_modules/.prisma/client')
  cpSync(join(client, 'wasm.js'), join(client, 'index.js'))
  cpSync(join(SOURCES, 'prisma/wasm-worker-loader.mjs'), join(client, 'wasm-worker-loader.mjs'))
}
