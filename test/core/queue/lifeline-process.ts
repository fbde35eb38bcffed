/**
 * A worker whose job never ends and ignores its signal. Its lease outlasts every test, so only the end of its lifeline
 * can give the job to another worker.
 */
import { subscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { job, startWorker } from 'holdfast'

const sockets = new Set<Socket>()
subscribe('net.client.socket', (message) => sockets.add(Object(message).socket))

const hang = job({
  name: 'hang',
  timeout: '1h',
  run({ id }) {
    process.send?.({ started: id })
    return new Promise<void>(() => undefined)
  },
})

const worker = await startWorker({ jobs: [hang], lease: '1h' })

const commands: Record<string, () => unknown> = {
  enqueue: () => worker.jobs.enqueue(hang, null),
  drain: () => worker.drain({ timeout: 0 }),
  exit: () => process.exit(),
  reset() {
    for (const socket of sockets) if (socket.readyState === 'open') socket.resetAndDestroy()
    sockets.clear()
  },
}

process.on('message', (name: string) => {
  void Promise.resolve(commands[name]?.()).then(() => process.send?.({ done: name }))
})
process.send?.({ done: 'start' })
