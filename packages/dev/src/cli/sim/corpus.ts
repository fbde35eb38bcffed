/**
 * Keeps what the search of a generated workload has explored and tried, for the next search.
 */
import { createHash } from 'node:crypto'
import { readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Corpus } from '../../sim/index.ts'
import { RESULTS_FOLDER, trySave } from './regressions.ts'

function toFile(scenario: string): string {
  const hash = createHash('sha256').update(scenario).digest('hex').slice(0, 8)
  return join(RESULTS_FOLDER, `corpus-${hash}.json`)
}

/** Returns `undefined` if there is no corpus that can be read. */
export async function loadCorpus(scenario: string): Promise<Corpus | undefined> {
  try {
    const { walks, passes }: Corpus = JSON.parse(await readFile(toFile(scenario), 'utf8'))
    return { walks: walks.map((steps) => [...steps]), passes: { ...passes } }
  } catch {
    return undefined
  }
}

/** Replaces the scenario's corpus. */
export async function saveCorpus(scenario: string, corpus: Corpus): Promise<void> {
  const file = toFile(scenario)
  await trySave(async () => {
    await writeFile(`${file}.${process.pid}`, JSON.stringify(corpus))
    await rename(`${file}.${process.pid}`, file)
  })
}
