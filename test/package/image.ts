/**
 * Builds the Dockerfile that `holdfast export docker` writes, and runs the image against PostgreSQL.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { installServers } from '../../tools/test/install-servers.ts'
import { postgresServers } from '../../tools/test/servers.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { buildImage, type Image } from './buildah.ts'
import type { Project } from './project.ts'

const UNWANTED = [
  '{.env,backup.sql,.holdfast,checkout.test.ts,kubernetes,dist/stale.js}',
  'node_modules/{,.pnpm/*/node_modules/}{holdfast-dev,typescript,@electric-sql/pglite}',
]

const BUILD = [
  'tsc --noEmit false --noCheck --rewriteRelativeImportExtensions --outDir dist',
  'cp -r --parents orders/migrations inventory/migrations dist',
].join(' && ')

/** Gives a scaffolded project a build step, and checks its image. */
export async function checkCompiledImage(project: Project): Promise<void> {
  writeFileSync(join(project.folder, 'holdfast.deploy.json'), '{ "entry": "dist/main.js" }')
  // With these imports, which are usual in a compiled project, Node.js cannot run the sources.
  await project.run(String.raw`
    sed -i "s/service\.ts'/service.js'/" system.ts
    ${project.manager} pkg set scripts.build='${BUILD}'
    ${project.manager} run build && touch dist/stale.js`)
  await checkImage(project, 'dist')
}

/** Exports the system in a folder of a scaffolded project, and builds, migrates and runs its image. */
export async function checkImage(project: Project, folder = '.'): Promise<void> {
  await project.run(`
    echo SECRET=1 | tee backup.sql > .env
    ${project.manager} pkg set scripts.prepare='test -f .env'
    for target in docker compose kubernetes; do node_modules/.bin/holdfast export $target ${folder} --force; done`)
  const { services } = parse(readFileSync(join(project.folder, 'compose.yaml'), 'utf8'))
  const migrate: readonly string[] = services['orders-migrate'].command
  const image = await buildImage(project.folder)

  const evaluate = async (code: string): Promise<string> => image.run(['node', '--print', code])
  assert.equal(await evaluate(`fs.globSync(${JSON.stringify(UNWANTED)}).join()`), '')
  assert.equal(await evaluate('[process.pid, process.getuid()].join()'), '1,1000')
  await assert.rejects(evaluate('fs.writeFileSync("file", "")'), /EACCES/)
  await assert.rejects(image.run([...migrate.slice(0, 2), 'sim']), /needs the holdfast-dev/)
  await checkService(image, migrate)
}

async function checkService(image: Image, migrate: readonly string[]): Promise<void> {
  installServers(postgresServers().slice(0, 1))
  await using resources = new AsyncDisposableStack()
  const server = resources.adopt(await startPostgres(), (each) => each.stop())
  const port = await freePorts(3)
  const env = {
    HOST: '127.0.0.1',
    PORT: String(port),
    DATABASE_URL: server.url,
    HOLDFAST_ALLOW_PLAINTEXT: 'true',
    HOLDFAST_SHUTDOWN_DELAY_MS: '0',
  }
  assert.match(await image.run(migrate, env), /_products/)

  const exited = image.run(undefined, env)
  const served = eventually(async () => {
    const response = await fetch(`http://127.0.0.1:${port}/stock/mug`).catch(() => undefined)
    return (await response?.text()) === '{"available":100}'
  }, 'the image serves a request')
  try {
    await Promise.race([served, exited.then(assert.fail)])
  } finally {
    await image.terminate()
  }
  // Process 1 ignores a signal for which it has no handler, so it exits with 0 only if it drains.
  await exited
}
