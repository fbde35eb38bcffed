/**
 * Runs the system of `holdfast dev` in a child process, and restarts it when a file changes.
 *
 * Node.js cannot unload modules, so a reload needs a new process. `node --watch` is not enough: it
 * does not see migrations together with imports, and it cannot keep the console on its port.
 *
 * Invariants:
 *   at-most-one-child: At most one child runs, because an embedded database can be open in only one process.
 *   supervisor-survives-failed-child: Once the system has been ready, a failed child does not end the command.
 *   child-ends-with-supervisor: The child does not outlive the supervisor.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { relative } from 'node:path'
import { nodeTimers, paint, print, printJson, sleep } from 'holdfast/internal'
import { INTERRUPTED, onSignal } from '../signals.ts'
import { type ChildMessage, SUPERVISED_VARIABLE } from './supervised.ts'
import { type FileStamps, findBlankMigration, listChanges, readStamps } from './watched-files.ts'

const POLL_MS = 150

/** How long a restart waits for accepted requests. Killing the child loses no committed work. */
const RESTART_GRACE_MS = 5_000

interface SupervisorOptions {
  readonly asJson: boolean
  /** Called when the system is ready for the first time. */
  readonly onFirstReady: (consoleUrl: string | undefined) => void
}

interface Child {
  readonly process: ChildProcess
  readonly exitCode: Promise<number>
  isStopping: boolean
}

/** Repeats this process's command in a child until SIGINT or SIGTERM. Returns the exit code. */
export async function supervise(options: SupervisorOptions): Promise<number> {
  return new Supervisor(options).run()
}

class Supervisor {
  readonly #options: SupervisorOptions
  readonly #end = new AbortController()
  /** Includes the paths of earlier children, because a child that fails reports only some. */
  readonly #paths = new Set<string>()
  #stamps: FileStamps = {}
  #hasBeenReady = false
  #consolePort = ''

  constructor(options: SupervisorOptions) {
    this.#options = options
  }

  async run(): Promise<number> {
    // The child inherits `--inspect`, and needs the debugger's port.
    if (process.features.inspector) process.getBuiltinModule('node:inspector').close()
    let child = this.#start()
    process.once('exit', () => child.process.kill('SIGKILL'))
    onSignal(['SIGINT', 'SIGTERM'], () => this.#end.abort())
    for await (const files of this.#changes()) {
      this.#report({ restarting: files }, `↻ restarting because ${describe(files)} changed`)
      const { process: previous } = child
      const cancelKill = nodeTimers.after(RESTART_GRACE_MS, () => previous.kill('SIGKILL'))
      await stop(child)
      cancelKill()
      if (this.#end.signal.aborted) break
      child = this.#start()
    }
    return stop(child)
  }

  #start(): Child {
    const [, program = '', ...args] = process.argv
    const env = { ...process.env, [SUPERVISED_VARIABLE]: this.#consolePort }
    const exit = Promise.withResolvers<number>()
    const child = {
      process: fork(program, args, { env }),
      exitCode: exit.promise,
      isStopping: false,
    }
    child.process.on('message', (message: ChildMessage | null) => this.#receive(message))
    child.process.on('error', exit.reject)
    child.process.once('close', (code, signal) => {
      exit.resolve(code ?? (signal === 'SIGINT' ? INTERRUPTED : 1))
      if (!this.#hasBeenReady) this.#end.abort()
      if (child.isStopping || this.#end.signal.aborted) return
      this.#report({ waiting: true }, 'The system is not running. Save a file to start it again.')
    })
    return child
  }

  #receive(message: ChildMessage | null): void {
    if (message?.holdfast === 'watch' && !this.#paths.has(message.path)) {
      this.#paths.add(message.path)
      this.#stamps = { ...message.stamps, ...this.#stamps }
    } else if (message?.holdfast === 'ready') {
      if (message.consoleUrl !== undefined) this.#consolePort = new URL(message.consoleUrl).port
      if (!this.#hasBeenReady) this.#options.onFirstReady(message.consoleUrl)
      this.#hasBeenReady = true
    }
  }

  /** Yields each group of changed files once the writes have stopped, until the command ends. */
  async *#changes(): AsyncGenerator<readonly string[]> {
    const { signal } = this.#end
    let previous: FileStamps = {}
    let reportedBlank: string | undefined
    for (;;) {
      await sleep(nodeTimers, POLL_MS, signal).catch(() => undefined)
      if (signal.aborted) return
      const current = readStamps(this.#paths)
      const isSettled = listChanges(previous, current).length === 0
      const changed = listChanges(this.#stamps, current)
      previous = current
      if (!isSettled || changed.length === 0) continue
      const blank = findBlankMigration(this.#stamps, current)
      if (blank === undefined) {
        this.#stamps = current
        yield changed.map((file) => relative('.', file))
      } else if (blank !== reportedBlank) {
        const file = relative('.', blank)
        this.#report({ blankMigration: file }, `Not restarting until ${file} has a statement.`)
      }
      reportedBlank = blank
    }
  }

  #report(record: object, line: string): void {
    if (this.#options.asJson) printJson(record)
    else print(paint('yellow', line))
  }
}

/** Asks the child to shut down gracefully, and returns its exit code. A message also works on Windows. */
async function stop(child: Child): Promise<number> {
  child.isStopping = true
  // An error means that the child has already exited.
  child.process.send('stop', () => undefined)
  return child.exitCode
}

function describe([first = '', ...others]: readonly string[]): string {
  return others.length === 0 ? first : `${first} and ${others.length} more`
}
