/**
 * The thread that owns the private servers' processes and sockets, so that the simulation can wait
 * for them synchronously. It handles one request at a time.
 *
 * Invariants:
 *   waiting-backend-is-stopped: A backend that waits for a lock is stopped, once it has checked for a deadlock. It
 *     keeps its snapshot and its place in the queue, and continues only when it is resumed.
 *   servers-end-with-this-process: Each server and the folder belong to a shell that removes them when its input is
 *     closed, which also happens if this process is killed.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type MessagePort, workerData } from 'node:worker_threads'
import type { Owner } from './programs.ts'

/** A program to run. */
export interface Launch {
  readonly argv: readonly string[]
  readonly owner: Owner | undefined
}

/** What the simulation asks the thread to do. Servers and connections have numbers that it chooses. */
export type Request =
  | { readonly kind: 'guard'; readonly folder: string }
  | ({ readonly kind: 'run' } & Launch)
  | ({ readonly kind: 'start'; readonly server: number } & Launch)
  | { readonly kind: 'stop'; readonly server: number; readonly isClean: boolean }
  | {
      readonly kind: 'connect'
      readonly id: number
      readonly server: number
      readonly path: string
    }
  | { readonly kind: 'send'; readonly id: number; readonly bytes: Uint8Array }
  | {
      readonly kind: 'await' | 'suspend' | 'resume' | 'interrupt' | 'close'
      readonly id: number
    }

/** The result of a request. `silent` means that the backend is still working, or waits without a lock. */
export type Reply =
  | { readonly kind: 'done' | 'silent' | 'waiting' }
  | { readonly kind: 'sleeping'; readonly seconds: number }
  | { readonly kind: 'ready' | 'closed'; readonly bytes: Uint8Array; readonly pid: number }
  | { readonly kind: 'failed'; readonly message: string }

/** The data with which the thread is started. `signal` becomes 1 when a reply has been posted. */
export interface ThreadData {
  readonly port: MessagePort
  readonly signal: Int32Array
}

const SILENT_MS = 25
const LOG_LINES_KEPT = 8

const DONE: Reply = { kind: 'done' }

// A stopped backend would delay the shutdown by five seconds, so its ID is written to the shell.
const SUPERVISE = `"$@" </dev/null & server=$!; signal=QUIT
  (trap '' TERM; while read -r word; do case $word in INT) signal=INT;; *) stopped="$stopped $word";; esac; done
    kill -CONT $stopped; kill -$signal $server) <&3 >/dev/null 2>&1 &
  wait $server`

const REMOVE = `read -r line; for try in 1 2 3 4 5; do sleep 0.3; rm -rf "$1" && break; done`

/** Matches a line of the server's log about a wait. The prefix of a line is the process ID. */
const WAIT_LINE =
  /^(\d+) LOG: {2}(?:process \d+ (still waiting|acquired)|holdfast sleeps for (\S+))/

const MESSAGE = { readyForQuery: 0x5a, backendKeyData: 0x4b }

interface Server {
  readonly shell: ChildProcess
  readonly exited: Promise<unknown>
}

const servers = new Map<number, Server>()
const links = new Map<number, Link>()
const linksByPid = new Map<number, Link>()

/** The socket of one backend. */
class Link {
  readonly server: Server | undefined
  readonly #socket: Socket
  #pid = 0
  #received: Buffer = Buffer.alloc(0)
  /** The length of the complete messages in `#received`. */
  #scanned = 0
  #reply: Reply | undefined
  #onReply: (() => void) | undefined
  /** `stopped` lasts until the lock is acquired, because a backend repeats that it is waiting. */
  #state: 'running' | 'stopped' | 'closed' = 'running'
  #wasStopped = false

  constructor(server: Server | undefined, path: string) {
    this.server = server
    this.#socket = connect(path)
      .on('data', (bytes: Buffer) => this.#onData(bytes))
      .on('error', () => {})
      .on('close', () => {
        this.#state = 'closed'
        if (linksByPid.get(this.#pid) === this) linksByPid.delete(this.#pid)
        this.#onReply?.()
      })
  }

  send(bytes: Uint8Array): void {
    this.#socket.write(bytes)
  }

  /** Returns the next thing that happens to the statement. */
  async next(): Promise<Reply> {
    if (this.#reply === undefined && this.#state !== 'closed') {
      const { promise, resolve } = Promise.withResolvers<void>()
      const timer = setTimeout(resolve, SILENT_MS)
      this.#onReply = resolve
      await promise
      clearTimeout(timer)
    }
    const reply = this.#reply
    this.#reply = undefined
    return reply ?? (this.#state === 'closed' ? this.#take('closed') : { kind: 'silent' })
  }

  onWaitLine(word: string | undefined, seconds: string | undefined): void {
    if (seconds !== undefined) return this.#set({ kind: 'sleeping', seconds: Number(seconds) })
    if (word === 'acquired') this.#state = 'running'
    else if (this.#state === 'running') {
      this.suspend()
      this.#set({ kind: 'waiting' })
    }
  }

  suspend(): void {
    if (!this.#wasStopped) this.server?.shell.stdin?.write(`${this.#pid}\n`)
    this.#wasStopped = true
    this.signal('SIGSTOP')
    this.#state = 'stopped'
  }

  signal(name: NodeJS.Signals): void {
    if (this.#state !== 'closed') process.kill(this.#pid, name)
  }

  /** The server closes the socket only after the backend has released its locks. */
  async close(): Promise<void> {
    if (this.#state === 'closed') return
    const closed = new Promise((resolve) => this.#socket.once('close', resolve))
    this.#socket.end()
    await closed
  }

  #onData(bytes: Buffer): void {
    const received = this.#received.length === 0 ? bytes : Buffer.concat([this.#received, bytes])
    this.#received = received
    while (this.#scanned + 5 <= received.length) {
      const offset = this.#scanned
      const end = offset + 1 + received.readInt32BE(offset + 1)
      if (end > received.length) return
      this.#scanned = end
      if (received[offset] === MESSAGE.backendKeyData) {
        this.#pid = received.readInt32BE(offset + 5)
        linksByPid.set(this.#pid, this)
      }
      if (received[offset] !== MESSAGE.readyForQuery) continue
      this.#state = 'running'
      return this.#set(this.#take('ready'))
    }
  }

  /** Notifications that arrive after ReadyForQuery stay for the next reply. */
  #take(kind: 'ready' | 'closed'): Reply {
    const bytes = new Uint8Array(this.#received.subarray(0, this.#scanned))
    this.#received = this.#received.subarray(this.#scanned)
    this.#scanned = 0
    return { kind, bytes, pid: this.#pid }
  }

  #set(reply: Reply): void {
    this.#reply = reply
    this.#onReply?.()
  }
}

/** Starts a program in a session of its own, which Ctrl-C does not reach. It gets no PG* variables. */
function launch(script: string, { argv, owner }: Launch): ChildProcess {
  const { PATH, LD_LIBRARY_PATH } = process.env
  const env = { PATH, LD_LIBRARY_PATH, LC_ALL: 'C', TZ: 'UTC' }
  const options = { ...owner, env, cwd: '/', detached: true }
  return spawn('/bin/sh', ['-c', `exec 3<&0 >/dev/null; ${script}`, 'sh', ...argv], {
    ...options,
    stdio: ['pipe', 'ignore', 'pipe'],
  })
}

/** Resolves when the program has ended or `isReady` accepts a line of its log. */
async function follow(shell: ChildProcess, isReady: (line: string) => boolean): Promise<Reply> {
  const { promise, resolve } = Promise.withResolvers<Reply>()
  let lines: string[] = []
  let partial = ''
  shell.stdin?.on('error', () => {})
  shell.stderr?.setEncoding('utf8').on('data', (text: string) => {
    const complete = (partial + text).split('\n')
    partial = complete.pop() ?? ''
    if (complete.filter(isReady).length > 0) resolve(DONE)
    lines = [...lines, ...complete].slice(-LOG_LINES_KEPT)
  })
  shell.once('error', ({ message }) => resolve({ kind: 'failed', message }))
  shell.once('close', (code) =>
    resolve(code === 0 ? DONE : { kind: 'failed', message: lines.join('\n') }),
  )
  return promise
}

async function start(number: number, options: Launch): Promise<Reply> {
  const shell = launch(SUPERVISE, options)
  servers.set(number, { shell, exited: Promise.allSettled([once(shell, 'close')]) })
  return follow(shell, (line) => {
    const [, pid, word, seconds] = WAIT_LINE.exec(line) ?? []
    if (pid !== undefined) linksByPid.get(Number(pid))?.onWaitLine(word, seconds)
    return line.endsWith('database system is ready to accept connections')
  })
}

async function stop(number: number, isClean: boolean): Promise<Reply> {
  const server = servers.get(number)
  servers.delete(number)
  server?.shell.stdin?.end(isClean ? 'INT\n' : '')
  await server?.exited
  for (const [id, link] of links) if (link.server === server) links.delete(id)
  return DONE
}

async function handle(request: Request): Promise<Reply> {
  if (request.kind === 'run') return follow(launch('"$@" </dev/null', request), () => false)
  if (request.kind === 'start') return start(request.server, request)
  if (request.kind === 'stop') return stop(request.server, request.isClean)
  if (request.kind === 'guard') launch(REMOVE, { argv: [request.folder], owner: undefined })
  else if (request.kind === 'connect')
    links.set(request.id, new Link(servers.get(request.server), request.path))
  else return drive(request)
  return DONE
}

async function drive(request: Exclude<Request & { id: number }, { kind: 'connect' }>) {
  const link = links.get(request.id)
  if (link === undefined) return { kind: 'closed', bytes: new Uint8Array(), pid: 0 } as const
  if (request.kind === 'send') link.send(request.bytes)
  if (request.kind === 'interrupt') link.signal('SIGINT')
  if (request.kind === 'interrupt' || request.kind === 'resume') link.signal('SIGCONT')
  if (request.kind === 'suspend') link.suspend()
  else if (request.kind === 'close') await link.close().then(() => links.delete(request.id))
  else return link.next()
  return DONE
}

function serve({ port, signal }: ThreadData): void {
  const respond = (reply: Reply): void => {
    port.postMessage(reply)
    Atomics.store(signal, 0, 1)
    Atomics.notify(signal, 0)
  }
  port.on('message', (request: Request) => {
    handle(request).then(respond, (error) => respond({ kind: 'failed', message: String(error) }))
  })
}

const { holdfastServers: data }: { readonly holdfastServers?: ThreadData } = workerData ?? {}
if (data !== undefined) serve(data)
