/**
 * Runs the program without a web framework. It never calls `process.exit`, so it hangs if the worker leaves anything open.
 */
import { createServer } from 'node:http'
import { placeOrder, start } from './program'

void start().then((stop) => {
  const server = createServer(async (request, response) => {
    if (request.method === 'POST') await placeOrder(request.url?.split('/').at(-1) ?? '')
    response.end()
  }).listen(process.env.PORT)
  return process.once('SIGTERM', () => server.close(stop))
})
