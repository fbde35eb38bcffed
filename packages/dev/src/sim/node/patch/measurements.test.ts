import assert from 'node:assert/strict'
import os from 'node:os'
import perfHooks from 'node:perf_hooks'
import { test } from 'node:test'
import v8 from 'node:v8'
import { runInProcess } from '../../../../../../test/support/small-world.ts'

test('the measurements of the host are the same in every run', async () => {
  const measurements: readonly (() => unknown)[] = [
    () => [process.memoryUsage(), process.memoryUsage.rss(), process.availableMemory()],
    () => [process.cpuUsage(), process.threadCpuUsage(), process.resourceUsage()],
    () => [os.cpus(), os.freemem(), os.loadavg(), navigator.hardwareConcurrency],
    () => [v8.getHeapStatistics(), v8.getHeapSpaceStatistics(), v8.getHeapCodeStatistics()],
    () => [perfHooks.eventLoopUtilization(), perfHooks.performance.nodeTiming],
    () => performance.toJSON(),
  ]

  for (const measure of measurements)
    assert.deepEqual(await runInProcess(measure), await runInProcess(measure), String(measure))
})
