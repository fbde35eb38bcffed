import assert from 'node:assert/strict'
import os from 'node:os'
import { createHistogram } from 'node:perf_hooks'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import vm from 'node:vm'
import zlib from 'node:zlib'
import { runInProcess } from '../../../../../../test/support/small-world.ts'
import { EPOCH_MS } from '../../kernel/process.ts'
import { installGlobals } from './install.ts'
import { switchToUtc } from './time-zone.ts'

test('every member of `Temporal.Now` follows the simulated clock and time zone', async (t) => {
  t.after(switchToUtc())

  const readings = await runInProcess(async () => {
    await sleep(1_500)
    const { Now } = Temporal
    return [
      Now.instant(),
      Now.timeZoneId(),
      Now.zonedDateTimeISO(),
      Now.plainDateTimeISO('Asia/Tokyo'),
      Now.plainDateISO('America/Lima'),
      Now.plainTimeISO(),
    ].map(String)
  })

  assert.deepEqual(readings, [
    '2026-01-05T00:00:01.5Z',
    'UTC',
    '2026-01-05T00:00:01.5+00:00[UTC]',
    '2026-01-05T09:00:01.5',
    '2026-01-04',
    '00:00:01.5',
  ])
})

test('code outside a simulated process keeps the real `Temporal.Now`', (t) => {
  const before = Temporal.Now.instant()
  t.after(installGlobals())

  assert.ok(Temporal.Now.instant().epochNanoseconds >= before.epochNanoseconds)
})

test('a date format without a date formats the simulated time', async () => {
  const format = new Intl.DateTimeFormat('en-CA', { timeZone: 'UTC' })

  assert.deepEqual(
    await runInProcess(() => [format.format(), format.formatToParts()[0]?.value, format.format(0)]),
    ['2026-01-05', '2026', '1970-01-01'],
  )
})

test('a `vm` context has the simulated clock and randomness', async () => {
  const code = '[Date.now(), +new Date(), Temporal.Now.instant().epochMilliseconds, Math.random()]'
  const read = (): readonly unknown[] => [...vm.runInNewContext(code)]

  const first = await runInProcess(read)

  assert.deepEqual(first.slice(0, 3), [EPOCH_MS, EPOCH_MS, EPOCH_MS])
  assert.deepEqual(await runInProcess(read), first)
})

async function measure(): Promise<readonly unknown[]> {
  const startedAt = performance.timeOrigin + performance.mark('start').startTime
  await sleep(250)
  const { duration } = performance.measure('sleep', 'start')
  return [startedAt, duration, performance.getEntries().map(({ name }) => name)]
}

test('a `vm` context keeps a `Temporal` of its own', async () => {
  const context = vm.createContext(vm.constants.DONT_CONTEXTIFY)

  assert.notEqual(await runInProcess(() => vm.runInContext('Temporal', context)), Temporal)
})

test('the origin, the marks and the measures of `performance` belong to the process', async () => {
  const expected = [EPOCH_MS, 250, ['start', 'sleep']]

  assert.deepEqual([await runInProcess(measure), await runInProcess(measure)], [expected, expected])
  assert.deepEqual(performance.getEntriesByName('sleep'), [])
})

test('events, files, ZIP entries and histograms have simulated times', async () => {
  const times = await runInProcess(async () => {
    const histogram = createHistogram()
    histogram.recordDelta()
    await sleep(2)
    histogram.recordDelta()
    return [
      new Event('a').timeStamp - performance.now(),
      os.uptime() - process.uptime(),
      new File([], 'a').lastModified - EPOCH_MS,
      new File([], 'a', { lastModified: 7 }).lastModified,
      Math.round(histogram.max / 1_000_000),
    ]
  })
  const zipEntry: { createSync(name: string, data: Buffer): { modified: Date } } | undefined =
    Reflect.get(zlib, 'ZipEntry')
  const modified = await runInProcess(() => zipEntry?.createSync('a', Buffer.alloc(1)).modified)

  assert.deepEqual(times, [0, 0, 2, 7, 2])
  assert.equal(modified?.getTime() ?? EPOCH_MS, EPOCH_MS)
})
