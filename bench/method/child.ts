/**
 * A subject in a process of its own: it shares no compiled code, no heap and no event loop with another.
 *
 * The module in the child calls `serve` with the questions that it answers; the parent asks them.
 *
 * Invariants:
 *   C1. A question ends: with an answer, with the child's error, or with its end.
 *   C2. A child outlives neither `end` nor its parent.
 *   C3. What was parsed in one process is not parsed again in the next: starting costs most of a bench with
 *       many starts. Code is still optimized by each process for itself.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { flushCompileCache } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Sample } from './bench.ts'

/** A child that answers questions. */
export interface Child {
  readonly pid: number
  ask(question: string, ...numbers: readonly number[]): Promise<Sample>
  end(): Promise<void>
}

/** What a module answers, by the name of the question. */
export type Answers = Readonly<Record<string, (...numbers: number[]) => Promise<Sample>>>

interface Reply {
  readonly sample?: Sample
  readonly error?: string
}

/**
 * Flags for who waits between short windows. V8 would take it for idle and give its heap back, and each window would
 * pay for new pages, as no busy service does.
 */
export const STEADY_HEAP: readonly string[] = [
  '--min-semi-space-size=16',
  '--max-semi-space-size=16',
  '--no-memory-reducer',
]

/** Some subjects warm up before they serve. */
const START_MS_MAX = 120_000
const PARSED = join(tmpdir(), 'holdfast-bench-parsed')

/** Starts `module` with `args`; resolves when it serves. */
export async function startChild(
  module: URL,
  args: readonly string[],
  flags: readonly string[] = [],
): Promise<Child> {
  const child = fork(fileURLToPath(module), args, {
    execArgv: ['--conditions=holdfast-src', '--disable-warning=ExperimentalWarning', ...flags],
    env: { ...process.env, NODE_COMPILE_CACHE: PARSED },
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  await replyOf(child, AbortSignal.timeout(START_MS_MAX)).catch((error: unknown) => {
    child.kill('SIGKILL')
    throw error
  })
  return {
    pid: child.pid ?? 0,
    async ask(question, ...numbers) {
      child.send({ question, numbers })
      return replyOf(child)
    },
    async end() {
      if (child.exitCode !== null || child.signalCode !== null) return
      const exited = new Promise((resolve) => child.once('exit', resolve))
      child.kill('SIGKILL')
      await exited
    },
  }
}

/** The next message of the child. One question is asked at a time, so it is the answer. */
async function replyOf(child: ChildProcess, signal?: AbortSignal): Promise<Sample> {
  const over = new AbortController()
  const { promise, resolve, reject } = Promise.withResolvers<Reply>()
  const onMessage = (message: Reply): void => resolve(message)
  const onExit = (code: number | null): void => reject(ended(code))
  const onLate = (): void => reject(new Error(`the child was not ready in ${START_MS_MAX} ms`))
  child.once('message', onMessage)
  child.once('exit', onExit)
  signal?.addEventListener('abort', onLate, { signal: over.signal })
  try {
    const { sample = {}, error } = await promise
    if (error !== undefined) throw new Error(error)
    return sample
  } finally {
    child.off('message', onMessage)
    child.off('exit', onExit)
    over.abort()
  }
}

function ended(code: number | null): Error {
  const reason = 'it has said why; `npm ci --prefix bench/peers` installs the peers'
  return new Error(`its process ended with ${code ?? 'a signal'}: ${reason}`)
}

/** In the child: answers until the parent goes away. */
export function serve(answers: Answers): void {
  process.on('disconnect', () => process.exit(0))
  process.on('message', (message: { readonly question: string; readonly numbers: number[] }) => {
    const answer = answers[message.question]
    if (answer === undefined) return send({ error: `no answer to '${message.question}'` })
    answer(...message.numbers).then(
      (sample) => send({ sample }),
      (error: unknown) => send({ error: error instanceof Error ? error.message : String(error) }),
    )
  })
  // Now, because a child is killed, and only who ends by itself keeps what it has parsed.
  flushCompileCache()
  send({})
}

function send(reply: Reply): void {
  process.send?.(reply)
}
