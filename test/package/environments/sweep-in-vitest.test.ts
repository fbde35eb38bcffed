/**
 * Vitest sweeps a CommonJS worker, and so does the command.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEV_PACKAGE, install } from './environment.ts'

const project = await install(['vitest@3', DEV_PACKAGE], 'sweep')

test('a test in Vitest gets the finding', async () => {
  await assert.rejects(
    project.run('vitest run mail.spec.mjs'),
    /the effects at mail.example differ/,
  )
})

test('the command fails on what was not checked only with --strict', async () => {
  const command = 'holdfast sim --workers 1 --flow nothing'
  assert.match(
    await project.run(`${command} --strict || echo "exit $?"`),
    /NOT CHECKED: .*mail.example.*\nexit 3/,
  )
  await project.run(command)
})
