/**
 * A client alternates between two replicas, and writes a new word to each once the previous word
 * has reached it.
 */
import type { Outcome } from 'holdfast/services'
import type { WorkloadContext, Scenario } from 'holdfast-dev/sim'
import { east, west } from './system.ts'

const WORDS = 8
const TRIES_MAX = 100

/** The last word written, which causally follows all earlier ones. Reset for each run. */
let last = ''

export const scenario: Scenario = {
  workload: async (w) => {
    last = ''
    for (let word = 1; word <= WORDS; word += 1) {
      await writeNextWord(w, word)
    }
  },

  finally: {
    'both replicas hold the last word written': async ({ sql }) => {
      const [inEast] = await sql('east')`select text from word`
      const [inWest] = await sql('west')`select text from word`
      return inEast?.['text'] === last && inWest?.['text'] === last
    },
  },
}

/** Switches to the other replica, waits until it has the last word, and writes the next one. */
async function writeNextWord(w: WorkloadContext, word: number): Promise<void> {
  const replica = w.client(word % 2 === 0 ? west : east)
  const text = `word ${word}`
  let isReplicated = last === ''
  for (let tries = 1; tries <= TRIES_MAX; tries += 1) {
    isReplicated ||= await hasLastWord(() => replica.read.outcome({}))
    if (isReplicated && (await replica.write.outcome({ text })).kind === 'ok') {
      last = text
      return
    }
    await w.sleep('200ms')
  }
}

async function hasLastWord(read: () => Promise<Outcome<typeof east.read>>): Promise<boolean> {
  const outcome = await read()
  return outcome.kind === 'ok' && outcome.value.text === last
}
