/**
 * Captures the requests that a process's HTTP servers handle. `holdfast sim record` preloads it
 * into every Node.js process of a command.
 *
 * Each request becomes a line in the format of a HAR entry, in a private temporary file.
 */
import { subscribe } from 'node:diagnostics_channel'
import { appendFileSync } from 'node:fs'
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'

const BODY_BYTES_MAX = 1_000_000
const ENTRIES_MAX = 10_000

const file = process.env['HOLDFAST_RECORD_FILE']
let entries = 0

subscribe('http.server.request.start', (message) => {
  // Node.js documents the message of this channel.
  const { request, response } = message as { request: IncomingMessage; response: ServerResponse }
  // Routers change the URL while they handle a request.
  const { method, url, headers } = request
  if (file === undefined || 'holdfast-caller' in headers || entries >= ENTRIES_MAX) return
  const [received, sent] = [collect(request, ['push']), collect(response, ['write', 'end'])]
  // Once a header has been set, Node.js also keeps those that are passed to `writeHead`.
  response.setHeader('holdfast-recorded', 'true')
  // Without this, a response could be compressed or cached, and its IDs could not be read.
  delete headers['accept-encoding']
  delete headers['if-none-match']
  response.once('finish', () => {
    entries += 1
    if (entries === ENTRIES_MAX)
      process.emitWarning(`Only the first ${ENTRIES_MAX} requests are captured.`)
    const entry = {
      request: {
        method,
        url: `http://localhost${url}`,
        headers: toList(headers),
        postData: { text: received() },
      },
      response: {
        status: response.statusCode,
        headers: toList(response.getHeaders()),
        content: { text: sent() },
      },
    }
    appendFileSync(file, `${JSON.stringify(entry)}\n`)
  })
})

/** Copies the chunks that pass through some methods of a stream. Returns a function that reads them. */
function collect(stream: object, methods: readonly string[]): () => string {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for (const method of methods) {
    const original = Reflect.get(stream, method)
    Reflect.set(stream, method, (...args: readonly unknown[]) => {
      const chunk = typeof args[0] === 'string' ? Buffer.from(args[0]) : args[0]
      if (chunk instanceof Uint8Array && bytes < BODY_BYTES_MAX) {
        chunks.push(chunk)
        bytes += chunk.length
      }
      return Reflect.apply(original, stream, args)
    })
  }
  return () => Buffer.concat(chunks).toString()
}

function toList(headers: OutgoingHttpHeaders): readonly object[] {
  return Object.entries(headers).flatMap(([name, values]) =>
    [values].flat().map((value) => ({ name, value })),
  )
}
