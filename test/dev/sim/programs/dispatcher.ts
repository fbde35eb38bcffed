/** Responds with the way in which a `fetch` of its own slow route ends, under a timeout of undici. */
import { createServer } from 'node:http'
import { Agent, setGlobalDispatcher } from 'undici'

setGlobalDispatcher(new Agent({ headersTimeout: Number(process.env['TIMEOUT_MS']) }))

createServer((request, response) => {
  if (request.url === '/slow') setTimeout(() => response.end('"done"'), 10_000)
  else
    fetch('http://localhost:3000/slow')
      .then(async (inner) => response.end(await inner.text()))
      .catch(({ cause }) => response.end(JSON.stringify(cause.code)))
}).listen(3000)
