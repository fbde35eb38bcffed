/**
 * The worker of `long-runs.full.test.ts`. It sends its CPU time before each hundredth step, and waits for a reply.
 */
import { once } from 'node:events'
import { createHash } from 'node:crypto'
import { startWorker, workflow } from 'holdfast'
import { z } from 'zod'

/** What the worker sends. */
export interface Report {
  readonly turn: number
  readonly cpuMs: number
  readonly heapMb: number
}

async function report(turn: number): Promise<void> {
  const { user, system } = process.cpuUsage()
  const heapMb = process.memoryUsage().heapUsed / 2 ** 20
  process.send?.({ turn, cpuMs: (user + system) / 1_000, heapMb } satisfies Report)
  await once(process, 'message')
}

/** Returns 4 KB that PostgreSQL cannot compress much. */
function answer(turn: number): string {
  return createHash('shake256', { outputLength: 3_072 }).update(String(turn)).digest('base64')
}

/** Release 2 adds a step to every hundredth turn. */
export function declareAgent(release: number) {
  return workflow({
    name: 'agent',
    input: z.int(),
    id: () => 'a',
    async run(w, turns) {
      const messages: string[] = []
      let moderated = 0
      for (let turn = 0; turn <= turns; turn += 1) {
        const message = await w.step(`turn:${turn}`, async () => {
          if (turn % 100 === 0) await report(turn)
          return answer(turn)
        })
        messages.push(message)
        if (release > 1 && turn % 100 === 50 && w.since(`moderate:${turn}`))
          moderated += await w.step(`moderate:${turn}`, () => 1)
      }
      return { moderated, isIntact: messages.every((each, turn) => each === answer(turn)) }
    },
  })
}

if (import.meta.main)
  await startWorker({ workflows: [declareAgent(Number(process.argv[2]))], lease: '5s' })
