/** The process of one worker or client. Its argument is its `Settings` as JSON. */
import { flushCompileCache } from 'node:module'
import type { Sample } from '../method/benchmark.ts'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { cpuUs } from '../method/usage.ts'
import { nextMarkMs, nowMs, type Program, type Settings } from './program.ts'

/** Longer than the slowest wait of version 0.4. A row that hangs then leaves time for the others. */
const COMMAND_TIMEOUT_MS = 40_000

const settings: Settings = JSON.parse(process.argv[2] ?? '')

async function loadProgram({ subject, program: name }: Settings): Promise<Program> {
  if (!subject.startsWith('holdfast')) return loadPeer('waits.js', subject.replace('-', '_'), name)
  const program = (await import('./holdfast.ts')).programs[name]
  if (program === undefined) throw new Error(`Holdfast has no program '${name}'.`)
  return program
}

/** Limits a command's time, and adds when it began and how long it took. */
function timed(name: string, command: (...args: number[]) => Promise<Sample | void>) {
  return async (...args: number[]): Promise<Sample> => {
    const atMs = nowMs()
    const timer = setTimeout(() => {
      throw new Error(`'${name}' did not end within ${COMMAND_TIMEOUT_MS} ms.`)
    }, COMMAND_TIMEOUT_MS)
    const sample = await command(...args).finally(() => clearTimeout(timer))
    return { atMs, ms: nowMs() - atMs, ...sample }
  }
}

const program = await loadProgram(settings)
const loadedMs = nowMs()
const commands = await program(settings)
const startMs = nowMs() - loadedMs
// The process may be killed, and would then not write the cache.
flushCompileCache()

serve({
  ...Object.fromEntries(
    Object.entries(commands).map(([name, command]) => [name, timed(name, command)]),
  ),
  nextMark: timed('nextMark', async () => ({ atMs: await nextMarkMs() })),
  usage: async () => ({ cpuUs: cpuUs(), startMs }),
})
