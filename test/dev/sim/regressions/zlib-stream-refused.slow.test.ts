/**
 * Streams of `node:zlib` and `monitorEventLoopDelay` were reported as unsimulated I/O.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ask } from '../../../support/sim-program.ts'
import { project } from '../../../support/sim-project.ts'

test('a program can compress and decompress with streams, in the same simulated time in every run', async (t) => {
  const files = await project(t, {
    'app.js': `import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import zlib from 'node:zlib'
const data = randomBytes(100_000)
const pairs = [['Gzip', 'Gunzip'], ['BrotliCompress', 'BrotliDecompress'], ['ZstdCompress', 'ZstdDecompress']]
export const fetch = async () => {
  const started = Date.now()
  const results = []
  for (const [pack, unpack] of pairs) {
    const stream = Readable.from([data]).pipe(zlib['create' + pack]()).pipe(zlib['create' + unpack]())
    results.push(data.equals(await buffer(stream)))
  }
  const error = await buffer(zlib.createGunzip().end('not gzip')).catch(({ code }) => code)
  return Response.json([results, error, Date.now() > started])
}`,
  })

  assert.deepEqual(await ask({ entry: files.url('app.js') }), [
    [true, true, true],
    'Z_DATA_ERROR',
    true,
  ])
})

test('a program can monitor the delay of its event loop', async (t) => {
  const files = await project(t, {
    'app.js': `import { monitorEventLoopDelay } from 'node:perf_hooks'
const delay = monitorEventLoopDelay()
delay.enable()
export const fetch = () => Response.json(delay.percentile(99) < 1000)`,
  })

  assert.equal(await ask({ entry: files.url('app.js') }), true)
})
