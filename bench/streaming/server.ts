/** Serves an upload, a download and event streams, with Holdfast or with Fastify. */
import { PassThrough, Readable } from 'node:stream'
import Fastify from 'fastify'
import { command, contract, query, service, sql, system } from 'holdfast'
import { download, serverSentEvents, withUpload } from 'holdfast/http'
import { serve as serveSystem } from 'holdfast/node'
import { z } from 'zod'
import { serve } from '../method/child.ts'
import { BYTES, countBytes, generateBytes } from './bytes.ts'

const [framework, url = ''] = process.argv.slice(2)

async function startHoldfast(): Promise<string> {
  const files = contract('files', {
    put: command({
      input: z.object({}),
      output: z.int(),
      http: { route: 'PUT /file', upload: { maxBytes: BYTES } },
    }),
    get: query({ input: z.object({}), output: download(), http: { route: 'GET /file' } }),
    events: query({
      input: z.object({ id: z.string() }),
      output: serverSentEvents(z.string()),
      http: { route: 'GET /events/:id' },
    }),
  })
  const declared = service(files, sql({ migrations: new URL('./migrations/', import.meta.url) }), {
    authorize: { put: 'anyone', get: 'anyone', events: 'anyone' },
    handlers: {
      put: withUpload(
        ({ file }) => countBytes(file.stream),
        ({ prepared }) => prepared,
      ),
      get: () => ({ body: generateBytes }),
      events: ({ input }) => ({ channel: input.id }),
    },
  })
  const environment = { PORT: '0', DATABASE_URL_FILES: url, HOLDFAST_LOG_OUTPUT: 'none' }
  return (await serveSystem(system('bench', { services: [declared] }), { environment })).origin
}

/** Its event streams send heartbeats, but have no source of events. */
async function startFastify(): Promise<string> {
  const app = Fastify()
  app.addContentTypeParser('*', (_request, _payload, done) => done(null))
  app.put('/file', (request) => countBytes(request.raw))
  app.get('/file', () => Readable.from(generateBytes()))
  app.get('/events/:id', (_, reply) => {
    const stream = new PassThrough()
    const timer = setInterval(() => stream.write(':\n\n'), 15_000)
    stream.on('close', () => clearInterval(timer)).write(':\n\n')
    return reply.type('text/event-stream').send(stream)
  })
  return app.listen({ host: '127.0.0.1', port: 0 })
}

const { port } = new URL(await (framework === 'holdfast' ? startHoldfast() : startFastify()))
let peak = 0
setInterval(() => (peak = Math.max(peak, process.memoryUsage.rss())), 20)

serve({
  async state() {
    const peakMb = peak / 1e6
    const { user, system: kernel } = process.cpuUsage()
    globalThis.gc?.()
    const { rss, heapUsed } = process.memoryUsage()
    peak = rss
    return {
      port: Number(port),
      peakMb,
      rssMb: rss / 1e6,
      heapMb: heapUsed / 1e6,
      cpuMs: (user + kernel) / 1_000,
    }
  },
})
