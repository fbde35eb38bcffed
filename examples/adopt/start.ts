/**
 * Starts the demo. The carrier listens on port 4000 and changes its mode every ten seconds. The
 * three shops listen on ports 4001 to 4003 with an edge, and on ports 4011 to 4013 with plain
 * `fetch`.
 */
import { shippingWithFetch } from './with-fetch.ts'
import { startCarrier } from './carrier.ts'
import { shippingWithEdge } from './with-edge.ts'
import { frameworks } from './serve.ts'

const MODES = ['healthy', 'unresponsive', 'lossy', 'malformed'] as const

const carrier = await startCarrier(4000)
for (const [index, [name, serve]] of Object.entries(frameworks).entries()) {
  const withEdge = await serve(shippingWithEdge(carrier.origin), 4001 + index)
  const withFetch = await serve(shippingWithFetch(carrier.origin), 4011 + index)
  console.log(
    `${name.padEnd(8)} with an edge ${withEdge.origin}   with plain fetch ${withFetch.origin}`,
  )
}

let tick = 0
setInterval(() => {
  tick += 1
  carrier.mode = MODES[tick % MODES.length] ?? 'healthy'
  console.log(`carrier mode: ${carrier.mode}; parcels shipped: ${carrier.shipped.length}`)
}, 10_000)
