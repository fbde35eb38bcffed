/**
 * The worker thread that hosts an embedded database. WebAssembly runs to completion, so on the main
 * thread one slow statement would block every other request and every deadline timer.
 *
 * The worker responds once to each message, in order. A `Uint8Array` contains wire protocol bytes
 * for the database, and 'close' shuts it down.
 */
import { isMainThread, parentPort, workerData } from 'node:worker_threads'
import { type DatabaseLocation, type OpenPglite, openPglite } from './open.ts'
import type { WorkerResponse, WorkerRequest } from './engine.ts'

async function serve(location: DatabaseLocation): Promise<void> {
  const database = await openPglite(location)
  let last: Promise<void> = Promise.resolve()
  parentPort?.on('message', (request: WorkerRequest) => {
    last = last.then(() => handleRequest(database, request))
  })
  send({ type: 'ready' })
}

async function handleRequest(database: OpenPglite, request: WorkerRequest): Promise<void> {
  try {
    if (request === 'close') {
      await database.close()
      send({ type: 'closed' })
      parentPort?.close()
      return
    }
    // Copy the result, because PGlite returns a view of a buffer that it reuses.
    send({ type: 'result', bytes: (await database.execProtocolRaw(request)).slice() })
  } catch (error) {
    send({ type: 'failed', error: String(error) })
  }
}

function send(message: WorkerResponse): void {
  parentPort?.postMessage(message, message.type === 'result' ? [message.bytes.buffer] : [])
}

if (!isMainThread) {
  // Only `engine.ts` starts this worker, and it always passes a location.
  const location: DatabaseLocation = workerData
  serve(location).catch((error: unknown) => {
    send({ type: 'failed', error: error instanceof Error ? error.message : String(error) })
  })
}
