/**
 * Bundlers pack the program with their default settings for Node.js, and the bundles run without `node_modules`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyProject } from '../project.ts'
import { checkProgram, install, startDatabase } from './environment.ts'
import { VERSIONS } from './versions.ts'

const project = await install([
  `esbuild@${VERSIONS.esbuild} webpack@${VERSIONS.webpack} webpack-cli@8`,
])

/** Moves the folder `out` away from the project, and runs a file in it. */
async function checkBundle(file: string): Promise<void> {
  await using database = await startDatabase()
  const server = emptyProject({ tools: `${project.folder}/node_modules/.bin` })
  await project.run(`mv out/* '${server.folder}'`)
  await checkProgram(server, `node ${file}`, database.url)
}

const ESBUILD = 'esbuild server.ts --bundle --platform=node --log-level=warning'

test('a CommonJS bundle from esbuild runs', async () => {
  assert.equal(await project.run(`${ESBUILD} --outfile=out/main.js 2>&1`), '')

  await checkBundle('main.js')
})

test('an ES module bundle from esbuild runs', async () => {
  assert.equal(await project.run(`${ESBUILD} --format=esm --outfile=out/main.mjs 2>&1`), '')

  await checkBundle('main.mjs')
})

test('a minified bundle from webpack runs', async () => {
  const output = await project.run(`
    esbuild *.ts --outdir=compiled
    webpack ./compiled/server.js --target node --mode production --output-path out`)

  assert.doesNotMatch(output, /(?:WARNING|ERROR) in \S*holdfast/)
  await checkBundle('main.js')
})

test('`holdfast/clocks` bundles for a browser', async () => {
  await project.run(`echo "export * from 'holdfast/clocks'" | esbuild --bundle --platform=browser`)
})
