/**
 * A NestJS application in CommonJS compiles, runs and is tested with Jest, without any setting for Holdfast.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkProgram, DEV_PACKAGE, install, startDatabase } from './environment.ts'
import { VERSIONS } from './versions.ts'

const project = await install(
  [
    `typescript@${VERSIONS.typescript} jest@${VERSIONS.jest}`,
    `@nestjs/{common,core,platform-express,testing}@${VERSIONS.nestjs}`,
    'ts-jest@29 ts-node@10 @types/{node@26,jest@30,pg@8}',
    DEV_PACKAGE,
  ],
  'nestjs',
)

test("the program compiles with `node10` resolution and runs, and the operator's commands load it", async () => {
  await using database = await startDatabase()
  await project.run('tsc')

  await checkProgram(project, 'node dist/main.js', database.url)

  for (const folder of ['.', 'dist']) {
    const show = `DATABASE_URL='${database.url}' holdfast workflows show booking flaky ${folder}`
    assert.match(await project.run(show), /compensated/)
  }
})

test('the program compiles with `node16` resolution', async () => {
  await project.run('tsc --noEmit --module node16')
})

test('Jest runs the application and the test kit', async () => {
  await using database = await startDatabase()

  const output = await project.run(
    `DATABASE_URL='${database.url}' jest --preset ts-jest app.spec.ts 2>&1`,
  )

  assert.match(output, /8 passed, 8 total/)
  assert.doesNotMatch(output, /did not exit|torn down/)
})
