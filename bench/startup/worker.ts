/**
 * A server whose one route enqueues a job. It runs against the packed package, so it may import only public entry points.
 * Environment: `DATABASE_URL`. Sends its port to the parent process.
 */
import { createServer } from 'node:http'
import { job, type Schema } from 'holdfast'
import { startWorker } from 'holdfast/node'

/** The peers do not validate either. */
const anything: Schema = {
  '~standard': { version: 1, vendor: 'bench', validate: (value) => ({ value }) },
}

const welcome = job({ name: 'welcome', input: anything, run() {} })
const { jobs } = await startWorker({ jobs: [welcome] })

const server = createServer((_request, response) => {
  void jobs.enqueue(welcome, {}).then(() => response.end('{"hello":"world"}'))
}).listen(0, '127.0.0.1', () => process.send?.({ sample: { port: Object(server.address()).port } }))
