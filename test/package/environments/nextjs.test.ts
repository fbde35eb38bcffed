/**
 * Next.js runs the program after `next build`. It bundles Holdfast once for the worker and once for the routes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkConsole } from '../../support/console-check.ts'
import { freePorts } from '../../support/free-ports.ts'
import { checkProgram, install, startDatabase } from './environment.ts'
import { VERSIONS } from './versions.ts'

test('the standalone server runs the program and its console', async () => {
  const project = await install(
    [
      `next@${VERSIONS.next} typescript@${VERSIONS.typescript}`,
      'react@19 react-dom@19 @types/{node@26,react@19,pg@8}',
    ],
    'nextjs',
  )
  await using database = await startDatabase()

  const output = await project.run(`
    rm test-kit.ts
    echo "export default { output: 'standalone' }" > next.config.mjs
    next build 2>&1`)

  assert.doesNotMatch(output, /warning/i)
  const command =
    'env NEXT_MANUAL_SIG_HANDLE=true HOSTNAME=127.0.0.1 node .next/standalone/server.js'
  await checkProgram(project, command, database.url)

  const PORT = String(await freePorts(1))
  await using server = project.start(command, { DATABASE_URL: database.url, PORT })
  await server.waitFor(/Ready/)
  await checkConsole(`http://127.0.0.1:${PORT}/admin/jobs`)
})
