/**
 * Sends 200 requests in a few seconds to a service whose dependency fails half of its requests.
 */
import type { CustomServer, Scenario } from 'holdfast-dev/sim'
import { front } from './system.ts'

const REQUESTS = 200

/** The first attempts and retries that the dependency received. Reset for each run. */
let attempts = { first: 0, again: 0 }

/** Counts requests and fails every second one. */
const flakyStub: CustomServer = (machine) => {
  attempts = machine.persistent('asked', () => ({ first: 0, again: 0 }))
  const seen = machine.persistent('seen', () => new Set<string>())
  return {
    fetch: async (request) => {
      const input = await parseInput(request)
      const requestKey = JSON.stringify(input)
      attempts[seen.has(requestKey) ? 'again' : 'first'] += 1
      seen.add(requestKey)
      const succeeds = (attempts.first + attempts.again) % 2 === 0
      return succeeds ? Response.json(input) : unavailable()
    },
  }
}

/** Returns a 503 response with `Retry-After`, as an overloaded service should. */
function unavailable(): Response {
  return new Response('', { status: 503, headers: { 'retry-after': '1' } })
}

async function parseInput(request: Request): Promise<unknown> {
  const text = request.method === 'GET' ? '' : await request.text()
  return text === '' ? { n: Number(new URL(request.url).searchParams.get('n')) } : JSON.parse(text)
}

export const scenario: Scenario = {
  faults: ['delay', 'request-loss'],
  stubs: { back: flakyStub },
  workload: async (w) => w.concurrently(REQUESTS, (n) => w.client(front).look.outcome({ n })),

  finally: {
    // A full budget allows 10 retries. Every 10 successes and every 10 seconds allow one more.
    'retries remain a small fraction of all requests': () =>
      attempts.again <= 12 + attempts.first / 10 + REQUESTS / 20,
  },
}
