/**
 * An application of ES modules runs, with the operator's commands and the test kit. An older Node.js is refused.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import dev from '../../../packages/dev/package.json' with { type: 'json' }
import runtime from '../../../package.json' with { type: 'json' }
import { checkConsole } from '../../support/console-check.ts'
import { freePorts } from '../../support/free-ports.ts'
import { checkProgram, DEV_PACKAGE, install, startDatabase } from './environment.ts'

const project = await install(['tsx@4', DEV_PACKAGE])
await project.run('npm pkg set type=module')

test("the program, its console and the operator's commands run", async () => {
  await using database = await startDatabase()
  const holdfast = (args: string) => project.run(`DATABASE_URL='${database.url}' holdfast ${args}`)

  await holdfast('migrate')
  await checkProgram(project, 'node --import tsx server.ts', database.url)

  assert.match(await holdfast('workflows show booking flaky'), /compensated/)
  assert.match(await holdfast('doctor || true'), /pass.*PostgreSQL/i)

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

test('each entry point and the command name an older Node.js as the problem', async () => {
  const pretend = `data:text/javascript,Object.defineProperty(process.versions,'node',{value:'25.9.0'})`
  // `holdfast/clocks` also runs in browsers.
  const entryPoints = [runtime, dev]
    .flatMap(({ name, exports }) => Object.keys(exports).map((path) => name + path.slice(1)))
    .filter((name) => !/\/(clocks|package\.json)$/.test(name))
  const programs = entryPoints.map((name) => `-e "require('${name}')"`)

  for (const program of [...programs, `-e "import('holdfast')"`, 'node_modules/.bin/holdfast'])
    await assert.rejects(
      project.run(`node --import "${pretend}" ${program}`),
      /Holdfast needs Node\.js 26 or later, but this is 25\.9\.0/,
    )
})
