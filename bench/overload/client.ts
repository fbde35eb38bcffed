/** The client process of one `overload` subject. Argument: its name. */
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { generateLoad } from './load.ts'

type Call = () => Promise<unknown>
type Attempt = (signal: AbortSignal) => Promise<unknown>

const WARM_UP_CALLS = 25

const [, , name = ''] = process.argv
let resources = new AsyncDisposableStack()
let attempts = 0
let call: Call = () => Promise.reject(new Error("Send the 'start' command first."))

serve({
  async start(port = 0) {
    resources = new AsyncDisposableStack()
    call = await createCall(port)
    // The first calls of a cold process can miss their deadline, so only a total failure is an error.
    const results: PromiseSettledResult<unknown>[] = []
    while (results.length < WARM_UP_CALLS) results.push(...(await Promise.allSettled([call()])))
    if (results.every(({ status }) => status === 'rejected')) {
      throw new Error(`All ${WARM_UP_CALLS} warm-up calls failed.`)
    }
    return {}
  },

  async generateLoad(rate = 0, rampUpMs = 0, measuredMs = 0) {
    const before = attempts
    const result = await generateLoad(rate, { rampUpMs, measuredMs }, call)
    return { ...result, attemptsPerCall: (attempts - before) / result.calls }
  },

  async stop() {
    await resources.disposeAsync()
    return {}
  },
})

/** Imports only the code under test. */
async function createCall(port: number): Promise<Call> {
  if (name === 'holdfast') return (await import('./holdfast.ts')).holdfastClient(port, addAttempts)
  if (name === 'hand-written') {
    return (await import('./baseline.ts')).baselineClient(port, () => addAttempts(1))
  }
  type Factory = (
    port: number,
    count: typeof countAttempts,
    stack: typeof resources,
  ) => Promise<Call>
  const create = await loadPeer<Factory>('overload.js', 'clients', name)
  return create(port, countAttempts, resources)
}

function addAttempts(count: number): void {
  attempts += count
}

function countAttempts(attempt: Attempt): Attempt {
  return (signal) => {
    addAttempts(1)
    return attempt(signal)
  }
}
