/**
 * The oldest supported Node.js runs an application of ES modules, the operator's commands and the test kit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkConsole } from '../../support/console-check.ts'
import { freePorts } from '../../support/free-ports.ts'
import { checkProgram, DEV_PACKAGE, install, startDatabase } from './environment.ts'
import { VERSIONS } from './versions.ts'

const project = await install([`node@${VERSIONS.oldestNode}`, 'tsx@4', DEV_PACKAGE])
await project.run('npm pkg set type=module')
assert.equal(await project.run('node --version'), `v${VERSIONS.oldestNode}`)

test("the program, its console and the operator's commands run", async () => {
  await using database = await startDatabase()
  const holdfast = (args: string) => project.run(`DATABASE_URL='${database.url}' holdfast ${args}`)

  await holdfast('migrate')
  await checkProgram(project, 'node --import tsx server.ts', database.url)

  assert.match(await holdfast('workflows show booking flaky'), /compensated/)
  assert.match(await holdfast('doctor || true'), /pass.*Node\.js 22/i)

  await using command = project.start('holdfast console --port 0', { DATABASE_URL: database.url })
  await command.waitFor(/#token=/)
  const PORT = String(await freePorts(1))
  await using server = project.start('node --no-experimental-require-module console.cjs', {
    DATABASE_URL: database.url,
    PORT,
  })
  await server.waitFor(/listening/)
  await checkConsole(`http://127.0.0.1:${PORT}/admin`)
})

test('the test kit runs', async () => {
  const tests = `import { test } from 'node:test'; import { defineTests } from './test-kit'; defineTests(test)`

  assert.match(await project.run(`node --import tsx --input-type=module -e "${tests}"`), /pass 4/)
})

test('`import` and `require` reach the same Holdfast, also where `require` cannot load ES modules', async () => {
  const names =
    'holdfast{,/services,/calls,/console,/auth,/http,/jwt,/express} holdfast-dev/{testing,tokens,sim,map}'

  await project.run(`node --no-experimental-require-module both-formats.mjs ${names}`)
})

for (const [command, version] of Object.entries({ dev: '24', sim: '22.18' }))
  test(`\`holdfast ${command}\` says that it needs Node.js ${version}`, async () => {
    await assert.rejects(
      project.run(`holdfast ${command}`),
      new RegExp(`needs Node.js ${version} or later, but this is 22`),
    )
  })

test('an older Node.js is named as the problem', async () => {
  const pretend = `data:text/javascript,Object.defineProperty(process.versions,'node',{value:'20.1.0'})`

  for (const program of [`-e "require('holdfast')"`, 'node_modules/.bin/holdfast'])
    await assert.rejects(
      project.run(`node --import "${pretend}" ${program}`),
      /Holdfast needs Node\.js 22 or later, but this is 20\.1\.0/,
    )
})
