/**
 * Simulation scenario for the chat: users at three sites exchange messages while the network fails.
 *
 * Each user reads the conversation, replies to a message, and reads again. A write is retried with
 * the same ID until its outcome is known, so no message is duplicated. Afterward, a user at each site
 * edits the same message (`concurrent-edits.ts`).
 */
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { concurrentEdits } from './concurrent-edits.ts'
import { berlin, lima, type Message, tokyo } from './contract.ts'

const USERS = 9
const MESSAGES = 3
const PAUSE_MS_MAX = 500

/**
 * The acknowledged message IDs and the last ordering error that a user saw. Reset at the start of
 * each run.
 */
let observed = { acknowledged: new Set<string>(), orderingError: '' }

export const scenario: Scenario = {
  workload: async (w) => {
    observed = { acknowledged: new Set(), orderingError: '' }
    await w.concurrently(USERS, async (n) => {
      for (let message = 0; message < MESSAGES; message += 1) {
        await reply(w, n, `p${n}-${message}`)
      }
    })
    await concurrentEdits.workload(w)
  },

  always: {
    'a reply is never shown before its parent': () => {
      if (observed.orderingError !== '') throw new Error(observed.orderingError)
    },
  },

  finally: {
    ...concurrentEdits.finally,
    'every site shows every message in the same order': async ({ sql }) => {
      const shown = await Promise.all(
        ['berlin', 'lima', 'tokyo'].map(async (site) => {
          const rows = await sql(site, 'select id from messages where shown order by hlc, id')
          return rows.map((row) => String(row['id']))
        }),
      )
      const [inBerlin = []] = shown
      return (
        [...observed.acknowledged].every((id) => inBerlin.includes(id)) &&
        shown.every((ids) => ids.join() === inBerlin.join())
      )
    },
  },

  sometimes: {
    ...concurrentEdits.sometimes,
    'a reply waits for its parent': async ({ sql }) => {
      const waiting = await sql('lima')`select id from messages where not shown`
      return waiting.length > 0
    },
  },
}

/** Reads the conversation and replies to its first or last message, if there is one. */
async function reply(w: WorkloadContext, n: number, id: string): Promise<void> {
  const replyTo = (await read(w, n)).at(w.random.integer(2) - 1)?.id ?? null
  const message = {
    id,
    author: `p${n}`,
    body: `${id} replies to ${replyTo ?? 'nothing'}`,
    replyTo,
  }
  const { kind } = await w.retryUntilResolved(() => clientFor(w, n).write.outcome(message))
  if (kind === 'ok') observed.acknowledged.add(id)
  // Without a pause, a user could finish before any message from another site arrives.
  await w.sleep(`${w.random.integer(PAUSE_MS_MAX)}ms`)
  await read(w, n)
}

async function read(w: WorkloadContext, n: number): Promise<readonly Message[]> {
  const outcome = await clientFor(w, n).read.outcome({})
  const messages = outcome.kind === 'ok' ? outcome.value.messages : []
  const seen = new Set<string>()
  for (const { id, replyTo } of messages) {
    if (replyTo !== null && !seen.has(replyTo))
      observed.orderingError = `${id} is shown before ${replyTo}`
    seen.add(id)
  }
  return messages
}

/** Returns the client for user `n`, who always uses the same site. */
function clientFor(w: WorkloadContext, n: number) {
  return w.client([berlin, lima, tokyo][n % 3] ?? berlin)
}
