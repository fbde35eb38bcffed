/**
 * Runs a subject in a child process, so that it shares no compiled code, heap or event loop with other subjects.
 *
 * The child registers its commands with `serve`, and the parent sends one command at a time. A child exits when its
 * parent does.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import type { Sample } from './benchmark.ts'

/** A running child process. */
export interface Child {
  /** Runs a command in the child and returns its result. */
  run(command: string, ...args: readonly number[]): Promise<Sample>
  /** Stops the process until `resume` is called, so that it uses no CPU. */
  suspend(): void
  resume(): void
  /** Lets the process exit, and waits until it has. */
  stop(): Promise<void>
  /** Sends SIGKILL, and waits until the process has ended. */
  kill(): Promise<void>
}

type Reply = { readonly sample: Sample } | { readonly error: string }

/**
 * V8 shrinks the heap of a process that is idle between samples. Each sample would then pay for page faults that a
 * busy service does not have. These flags prevent that.
 */
export const FIXED_HEAP_FLAGS: readonly string[] = [
  '--min-semi-space-size=16',
  '--max-semi-space-size=16',
  '--no-memory-reducer',
]

const REPLY_TIMEOUT_MS = 300_000
const EXIT_TIMEOUT_MS = 10_000

let profileFlags: readonly string[] = []

/** Makes every child that starts from now on write a CPU profile to `directory` when it exits. */
export function enableProfiling(directory: string): void {
  profileFlags = ['--cpu-prof', `--cpu-prof-dir=${directory}`]
}

/** Starts `module` and resolves once it has called `serve`. Disposing `resources` stops the process. */
export async function startChild(
  resources: AsyncDisposableStack,
  module: URL,
  args: readonly string[],
  flags: readonly string[] = FIXED_HEAP_FLAGS,
  env: NodeJS.ProcessEnv = process.env,
): Promise<Child> {
  const child = fork(module, args, {
    execArgv: [...process.execArgv, ...flags, ...profileFlags],
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    serialization: 'advanced',
    env,
  })
  resources.defer(() => stopProcess(child))
  await nextSample(child)
  return {
    run(command, ...numbers) {
      child.send({ command, args: numbers })
      return nextSample(child)
    },
    suspend: () => void child.kill('SIGSTOP'),
    resume: () => void child.kill('SIGCONT'),
    stop: () => stopProcess(child),
    async kill() {
      child.kill('SIGKILL')
      await once(child, 'exit')
    },
  }
}

/** Stops a child by closing its IPC channel, which lets it write its profile. Kills it if it does not exit. */
export async function stopProcess(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const exited = once(child, 'exit')
  const timer = setTimeout(() => child.kill('SIGKILL'), EXIT_TIMEOUT_MS)
  child.kill('SIGCONT')
  if (child.connected) child.disconnect()
  await exited
  clearTimeout(timer)
}

/** Waits for the next message of a child. @throws if the child exits or times out first */
export async function nextSample(child: ChildProcess): Promise<Sample> {
  const { promise, resolve, reject } = Promise.withResolvers<Reply>()
  const onExit = (code: number | null, signal: string | null): void =>
    reject(new Error(`The child process exited with ${code ?? signal}. See its output above.`))
  const timer = setTimeout(
    () => reject(new Error(`The child process did not reply within ${REPLY_TIMEOUT_MS} ms.`)),
    REPLY_TIMEOUT_MS,
  )
  child.once('message', resolve).once('exit', onExit).once('error', reject)
  try {
    const reply = await promise
    if ('error' in reply) throw new Error(reply.error)
    return reply.sample
  } finally {
    clearTimeout(timer)
    child.off('message', resolve).off('exit', onExit).off('error', reject)
  }
}

/** In the child: runs the parent's commands until the parent disconnects. */
export function serve(
  commands: Readonly<Record<string, (...args: number[]) => Promise<Sample>>>,
): void {
  process.on('disconnect', () => process.exit(0))
  process.on('message', ({ command, args }: { command: string; args: number[] }) => {
    const handler = commands[command]
    if (handler === undefined) return send({ error: `Unknown command '${command}'.` })
    handler(...args).then(
      (sample) => send({ sample }),
      (error: unknown) => send({ error: String(error) }),
    )
  })
  send({ sample: {} })
}

function send(reply: Reply): void {
  process.send?.(reply)
}
