/**
 * Two hundred questions in a few seconds, of which the one behind answers half.
 */
import type { Stub, Scenario } from 'holdfast-dev/sim'
import { front } from './system.ts'

const QUESTIONS = 200

/** What the one behind was asked, by number of the attempt. Each world begins with nothing. */
let asked = { first: 0, again: 0 }

/** Fails every second time, and counts. */
const sick: Stub = (machine) => {
  asked = machine.persistent('asked', () => ({ first: 0, again: 0 }))
  const seen = machine.persistent('seen', () => new Set<string>())
  return {
    fetch: async (request) => {
      const input = await numberIn(request)
      const question = JSON.stringify(input)
      asked[seen.has(question) ? 'again' : 'first'] += 1
      seen.add(question)
      const isWell = (asked.first + asked.again) % 2 === 0
      return isWell ? Response.json(input) : refused()
    },
  }
}

/** Says when to come back, as whoever is overwhelmed should. */
function refused(): Response {
  return new Response('', { status: 503, headers: { 'retry-after': '1' } })
}

async function numberIn(request: Request): Promise<unknown> {
  const text = request.method === 'GET' ? '' : await request.text()
  return text === '' ? { n: Number(new URL(request.url).searchParams.get('n')) } : JSON.parse(text)
}

export const scenario: Scenario = {
  faults: ['delay', 'request-loss'],
  stubs: { back: sick },
  workload: async (w) => w.concurrently(QUESTIONS, (n) => w.client(front).look.outcome({ n })),

  finally: {
    // A full jar pays for ten, ten successes for one more, ten seconds for another.
    'retries stay a small share of what is asked': () =>
      asked.again <= 12 + asked.first / 10 + QUESTIONS / 20,
  },
}
