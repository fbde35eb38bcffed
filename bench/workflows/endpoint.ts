/** The HTTP endpoint that the steps of every subject call. It only counts requests. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { serve } from '../method/child.ts'

const RESPONSE = JSON.stringify({ receipt: 'r-1' })
const HEADERS = { 'content-type': 'application/json', 'content-length': RESPONSE.length }

let requests = 0

const server = createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
  request.resume().on('end', () => {
    requests += 1
    response.writeHead(200, HEADERS).end(RESPONSE)
  })
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const address = server.address()

serve({
  address: async () => ({ port: typeof address === 'object' ? (address?.port ?? 0) : 0 }),
  async takeCount() {
    const count = requests
    requests = 0
    return { count }
  },
})
