/**
 * Six clients write entries, and a reader copies them.
 */
import type { Program, Scenario } from 'holdfast-dev/sim'

const program = (name: string): Program => ({
  entry: new URL(`${name}.ts`, import.meta.url),
  schema: new URL(`${name}.sql`, import.meta.url),
})

export const scenario: Scenario = {
  programs: {
    feed: program('feed'),
    reader: program('reader'),
  },
  // A failing run lasts this long, and the reader polls 20 times in each second of it.
  recoveryTimeout: '30s',
  workload: async (w) =>
    w.concurrently(6, async (client) => {
      for (let n = 0; n < 5; n += 1) {
        const body = { id: `${client}-${n}` }
        await w.request('feed', { method: 'POST', path: '/entries', body })
      }
    }),
  eventually: {
    'the reader has every entry': async ({ sql }) => {
      const entries = await sql('feed')`select id from entries`
      const copies = await sql('reader')`select id from copies`
      return copies.length === entries.length
    },
  },
}
