/** `streaming`: a 1 GiB upload and download, and idle event streams. Each sample has a new server, because memory is not returned. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { Readable } from 'node:stream'
import { type Benchmark, type Sample, type Subject, valueOf } from '../method/benchmark.ts'
import { type Child, startChild } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'
import { BYTES, countBytes, generateBytes } from './bytes.ts'

const STREAMS = 5_000
const STREAMS_AT_ONCE = 20

/** The benchmark of streamed requests and responses. */
export const streaming: Benchmark = {
  description: `a 1 GiB upload and download, and ${STREAMS} idle event streams`,
  metrics: [
    { name: 'uploadRate', unit: 'MB/s, upload', better: 'higher' },
    { name: 'downloadRate', unit: 'MB/s, download', better: 'higher' },
    { name: 'transferCpuMs', unit: 'ms of CPU for both', better: 'lower' },
    { name: 'transferMb', unit: 'MB added by a transfer', better: 'lower' },
    { name: 'streamsMb', unit: 'MB resident with the streams', better: 'lower' },
    { name: 'streamKb', unit: 'kB of heap per stream', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [subject('holdfast', 'other'), subject('fastify', 'baseline')],
}

function subject(name: string, role: Subject['role']): Subject {
  return {
    name,
    role,
    async start(resources) {
      const url = await resources
        .adopt(await startPostgres(), (server) => server.stop())
        .fresh('files')
      return async () => {
        await using stack = new AsyncDisposableStack()
        return await measure(
          await startChild(
            stack,
            new URL('./server.ts', import.meta.url),
            [name, url],
            ['--expose-gc'],
          ),
        )
      }
    },
  }
}

async function measure(server: Child): Promise<Sample> {
  const idle = await server.run('state')
  const send = async (method: string, path: string): Promise<IncomingMessage> => {
    const headers = { 'content-type': 'application/octet-stream' }
    const sent = request({ host: '127.0.0.1', port: valueOf(idle, 'port'), method, path, headers })
    Readable.from(method === 'PUT' ? generateBytes() : []).pipe(sent.on('error', () => {}))
    const [response] = await once(sent, 'response')
    assert.equal(response.statusCode, 200)
    return response
  }
  const uploadRate = await rateOf(async () => (await send('PUT', '/file')).resume())
  const downloadRate = await rateOf(async () => countBytes(await send('GET', '/file')))
  const transferred = await server.run('state')
  for (let first = 0; first < STREAMS; first += STREAMS_AT_ONCE)
    await Promise.all(
      Array.from({ length: STREAMS_AT_ONCE }, async (_, index) =>
        (await send('GET', `/events/${first + index}`)).resume(),
      ),
    )
  const connected = await server.run('state')
  return {
    uploadRate,
    downloadRate,
    transferCpuMs: valueOf(transferred, 'cpuMs') - valueOf(idle, 'cpuMs'),
    transferMb: valueOf(transferred, 'peakMb') - valueOf(idle, 'rssMb'),
    streamsMb: valueOf(connected, 'rssMb'),
    streamKb: (1_000 * (valueOf(connected, 'heapMb') - valueOf(transferred, 'heapMb'))) / STREAMS,
  }
}

async function rateOf(transfer: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now()
  await transfer()
  return BYTES / 1_000 / (performance.now() - startedMs)
}
