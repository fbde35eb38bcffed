import assert from 'node:assert/strict'
import fs from 'node:fs'
import { test } from 'node:test'
import { smallWorld } from '../../../../../../test/support/small-world.ts'

test('output-goes-to-the-trace: output that a logger writes to the stdout and stderr descriptors appears in the trace', async () => {
  const results: unknown[] = []
  const world = smallWorld({
    a: () => {
      results.push(fs.writeSync(1, 'one\n'))
      results.push(fs.writeSync(2, Buffer.from('<two>\n'), 1, 3))
      fs.write(1, 'thrée\n', (...args) => results.push(args))
      fs.write(1, `{"pid":${process.pid},"msg":"four"}`, () => {})
    },
  })

  await world.run(10)

  const logs = world.trace.steps?.filter(({ kind }) => kind === 'output')
  assert.deepEqual(
    logs?.map(({ detail }) => detail),
    ['one', 'two', 'thrée', '{"pid":4194305,"msg":"four"}'],
  )
  assert.deepEqual(results, [4, 3, [null, 7, 'thrée\n']])
  assert.deepEqual(world.violations, [])
})

test('exit-ends-only-simulated-process: a process that exits is restarted, and the simulator keeps running', async () => {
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
    /^process\.exit\(3\) at .*process\.test\.ts:\d+.*; last output: "no configuration"$/,
  )
  assert.equal(starts, 2)
  assert.deepEqual(world.violations, [])
})

test('exit-ends-only-simulated-process: a workload that calls `process.exit` is reported with the source location', async () => {
  const world = smallWorld({ client: () => process.exit(0) })

  await world.run(1_000)

  assert.equal(world.violations.length, 1)
  assert.match(
    world.violations[0] ?? '',
    /^unsimulated-io client#1: called process\.exit\(0\) at .*process\.test\.ts:\d+/,
  )
})
