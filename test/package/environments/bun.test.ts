/**
 * Bun runs jobs, workflows and schedules as a library.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkProgram, install, startDatabase } from './environment.ts'
import { VERSIONS } from './versions.ts'

const project = await install([`bun@${VERSIONS.bun}`])

test("the program and the operator's commands run", async () => {
  await using database = await startDatabase()

  await checkProgram(project, 'bun server.ts', database.url)

  const show = `DATABASE_URL='${database.url}' bun --bun holdfast workflows show booking flaky`
  assert.match(await project.run(show), /compensated/)
})

test('`import` and `require` reach the same Holdfast', async () => {
  await project.run('bun both-formats.mjs holdfast holdfast/services')
})

test('a service is refused', async () => {
  await assert.rejects(
    project.run(`bun -e "await require('holdfast/services').serve({})"`),
    /`serve` needs Node\.js, but this is Bun 1/,
  )
})
