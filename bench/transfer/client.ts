/** The client process of `transfer` and `pooler`. Arguments: the subject's name and the server's port. */
import { runCallers } from '../method/callers.ts'
import { serve } from '../method/child.ts'

const [, , name = '', port = ''] = process.argv
const { createCall } = name.startsWith('holdfast')
  ? await import('./holdfast.ts')
  : await import('./baseline.ts')
const call = createCall(port)

// A subject that returns the wrong response must not be measured.
const response = JSON.stringify(await call())
if (!response.includes('"balance":999999')) {
  throw new Error(`Unexpected response from ${name}: ${response.slice(0, 200)}`)
}

serve({
  callFor(callers = 1, ms = 0) {
    const endMs = performance.now() + ms
    return runCallers(call, callers, () => performance.now() >= endMs)
  },
})
