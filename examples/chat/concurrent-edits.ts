/**
 * The part of the chat scenario in which a user at each site edits the same message.
 */
import type { Scenario, WorkloadContext } from 'holdfast-dev/sim'
import { berlin, lima, tokyo } from './contract.ts'
import { editedBody } from './edits.ts'

const SITES = [berlin, lima, tokyo]
const EDITS = 2
const PAUSE_MS_MAX = 300
const id = 'agenda'

/** The acknowledged edits, and those that the author of another edit had read. */
let observed = { made: new Set<string>(), replaced: new Set<string>() }

export const concurrentEdits = {
  workload: async (w) => {
    observed = { made: new Set(), replaced: new Set() }
    const message = { id, author: 'ada', body: 'Agenda', replyTo: null }
    await w.retryUntilResolved(() => w.client(berlin).write.outcome(message))
    await w.concurrently(SITES.length, async (n) => {
      for (let count = 0; count < EDITS; count += 1) {
        await edit(w, SITES[n] ?? berlin, `edit ${n}-${count}`)
      }
    })
  },

  finally: {
    'every site shows exactly the edits that no later edit replaced': async ({ sql }) => {
      const expected = [...observed.made]
        .filter((each) => !observed.replaced.has(each))
        .toSorted()
        .join(', ')
      for (const name of ['berlin', 'lima', 'tokyo']) {
        const [row] = await sql(name, 'select versions from edits')
        const { values } = editedBody.read(editedBody.parse(row?.['versions'] ?? editedBody.empty))
        const shown = values.toSorted().join(', ')
        if (shown !== expected) throw new Error(`${name} shows [${shown}] instead of [${expected}]`)
      }
    },
  },

  sometimes: {
    'a site shows two concurrent edits': async ({ sql }) => {
      const rows = await sql('lima')`select from edits where versions->'siblings'->1 is not null`
      return rows.length > 0
    },
  },
} satisfies Scenario

async function edit(w: WorkloadContext, site: typeof berlin, body: string): Promise<void> {
  await w.sleep(`${w.random.integer(PAUSE_MS_MAX)}ms`)
  const client = w.client(site)
  const read = await client.read.outcome({})
  const message =
    read.kind === 'ok' ? read.value.messages.find((each) => each.id === id) : undefined
  if (message === undefined) return
  const input = { id, editId: body, body, context: message.context }
  const { kind } = await w.retryUntilResolved(() => client.edit.outcome(input))
  if (kind !== 'ok') return
  observed.made.add(body)
  for (const earlier of message.edits) observed.replaced.add(earlier)
}
