import assert from 'node:assert/strict'
import fs from 'node:fs'
import { test } from 'node:test'
import { smallWorld } from '../../../../../test/support/small-world.ts'

test('O3: what a logger writes to the descriptors of the console stands in the trace', async () => {
  const answers: unknown[] = []
  const world = smallWorld({
    a: () => {
      answers.push(fs.writeSync(1, 'one\n'))
      answers.push(fs.writeSync(2, Buffer.from('<two>\n'), 1, 3))
      fs.write(1, 'thrée\n', (...answer) => answers.push(answer))
      fs.write(1, `{"pid":${process.pid},"msg":"four"}`, () => {})
    },
  })

  await world.run(10)

  const said = world.trace.steps?.filter(({ kind }) => kind === 'said')
  assert.deepEqual(
    said?.map(({ detail }) => detail),
    ['one', 'two', 'thrée', '{"pid":4194305,"msg":"four"}'],
  )
  assert.deepEqual(answers, [4, 3, [null, 7, 'thrée\n']])
  assert.deepEqual(world.violations, [])
})

test('O2: who ends its process is started again, and the simulator lives', async () => {
  let starts = 0
  const world = smallWorld({
    a: () => {
      starts += 1
      console.log('no configuration')
      if (starts === 1) process.exit(3)
    },
  })

  await world.run(1_000)

  const crash = world.trace.steps?.find(({ kind }) => kind === 'crash')
  assert.match(
    crash?.detail ?? '',
    /^process\.exit\(3\) at .*process\.test\.ts:\d+.*, after it had said “no configuration”$/,
  )
  assert.equal(starts, 2)
  assert.deepEqual(world.violations, [])
})

test('O2: a load that ends its process is told where', async () => {
  const world = smallWorld({ client: () => process.exit(0) })

  await world.run(1_000)

  assert.equal(world.violations.length, 1)
  assert.match(
    world.violations[0] ?? '',
    /^escape client#1: called process\.exit\(0\) at .*process\.test\.ts:\d+/,
  )
})
