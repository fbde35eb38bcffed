/** The `node:test` reporter of `worker.ts`. It sends one report for each file to the pool. */
import type { TestEvent } from 'node:test/reporters'
import { inspect } from 'node:util'
import { readCpuMs } from './cpu-time.ts'
import type { FileReport } from './pool.ts'

/** Level 0 is the worker's enclosing test. */
const FILE_NESTING = 1

/** A test that takes longer is listed below its file. */
const SLOW_TEST_MS = 5_000

/** Counts passed tests and collects failures. A skipped test and a file without tests are failures. */
async function* reporter(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const names: string[] = []
  let passed = 0
  let failures: string[] = []
  let slowTests: FileReport['slowTests'] = []
  let reportedCpuMs = 0
  for await (const { type, data } of events) {
    if (type === 'test:start') names.splice(data.nesting, Infinity, data.name)
    // Node reports an error that is thrown after its test has ended in this way.
    if (type === 'test:diagnostic' && data.message.startsWith('Error:')) yield `${data.message}\n`
    if (type !== 'test:pass' && type !== 'test:fail') continue

    const name = names.slice(FILE_NESTING + 1, data.nesting + 1).join(' > ') || 'The file'
    if (data.skip !== undefined || data.todo !== undefined) {
      failures.push(`${name}\nSkipped and todo tests are not allowed.`)
    } else if (type === 'test:fail') {
      const { error } = data.details
      const isFromChild = 'failureType' in error && error.failureType === 'subtestsFailed'
      if (!isFromChild) failures.push(`${name}\n${inspect(error.cause ?? error)}`)
    } else if (data.details.type !== 'suite') passed += 1
    const { duration_ms: wallMs } = data.details
    if (data.details.type !== 'suite' && wallMs > SLOW_TEST_MS)
      slowTests = [...slowTests, { name, wallMs }]

    if (data.nesting < FILE_NESTING) yield failures.map((failure) => `${failure}\n`).join('')
    if (data.nesting !== FILE_NESTING) continue
    if (passed === 0 && failures.length === 0) failures.push('The file has no tests.')
    const residentMb = process.memoryUsage.rss() / 2 ** 20
    const peakMb = process.resourceUsage().maxRSS / 2 ** 10
    const cpuMs = Math.max(0, readCpuMs() - reportedCpuMs)
    reportedCpuMs += cpuMs
    process.send?.({ passed, failures, slowTests, cpuMs, residentMb, peakMb } satisfies FileReport)
    passed = 0
    failures = []
    slowTests = []
  }
}

// oxlint-disable-next-line import/no-default-export -- Node loads a reporter's default export.
export default reporter
