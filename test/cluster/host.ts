/**
 * The hosts of the cluster. Each is a network namespace on one bridge, with one supervised program
 * and its own wall clock. The driver is on the bridge too, and no fault cuts it off.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { mkdirSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from '../support/eventually.ts'
import { findFaketime, PATH } from './programs.ts'

/** Holds all data. It is in memory and visible only to the test. */
export const DATA_DIRECTORY = '/run/cluster'

const SUBNET = '10.77.0'
const RESTART_DELAY_MS = 500

let hostCount = 0
let partitionCount = 0

/** Runs a short command and returns its output. */
export function run([program = '', ...args]: readonly string[], input = ''): string {
  return execFileSync(program, args, { encoding: 'utf8', input, timeout: 60_000 })
}

/** Creates the private file systems and the bridge. */
export function createNetwork(): void {
  // Outside the namespaces of `main.ts`, this would hide the machine's own /run.
  if (process.ppid !== 1 || run(['ip', '-oneline', 'address']).trim() !== '')
    throw new Error('Start the cluster test with `npm run test:extended -- cluster`.')
  for (const path of ['/run', '/dev/shm']) run(['mount', '-t', 'tmpfs', 'tmpfs', path])
  mkdirSync(DATA_DIRECTORY)
  const commands = [
    'link set lo up',
    'link add name bridge0 type bridge',
    `address add ${SUBNET}.1/24 dev bridge0`,
    'link set bridge0 up',
  ]
  run(['ip', '-batch', '-'], commands.join('\n'))
}

/** A host and its program. */
export class Host {
  readonly name: string
  readonly address: string
  readonly directory: string
  /** Called when the program exits although it was not killed. It is then restarted. */
  onExit: (status: number | string | null) => void = () => undefined
  readonly #log: number
  #command: readonly string[] = []
  #environment: Readonly<Record<string, string>> = {}
  #process: ChildProcess | undefined
  #isDown = false

  constructor(name: string, logDirectory: string) {
    this.name = name
    this.address = `${SUBNET}.${10 + (hostCount += 1)}`
    this.directory = join(DATA_DIRECTORY, name)
    this.#log = openSync(join(logDirectory, `${name}.log`), 'w')
    mkdirSync(this.directory)
    this.setClockOffset(0)
    const outside = [
      `netns add ${name}`,
      `link add name ${name} type veth peer name eth0 netns ${name}`,
      `link set ${name} master bridge0 up`,
    ]
    run(['ip', '-batch', '-'], outside.join('\n'))
    const inside = ['link set lo up', `address add ${this.address}/24 dev eth0`, 'link set eth0 up']
    run(this.#inside(['ip', '-batch', '-']), inside.join('\n'))
  }

  /** The variables with which a program uses this host's wall clock. */
  get clockEnvironment(): Readonly<Record<string, string>> {
    return {
      LD_PRELOAD: findFaketime() ?? '',
      FAKETIME_TIMESTAMP_FILE: join(this.directory, 'clock'),
      FAKETIME_CACHE_DURATION: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
      FAKETIME_FORCE_MONOTONIC_FIX: '0',
      FAKETIME_DISABLE_SHM: '1',
      NO_FAKE_STAT: '1',
    }
  }

  /** Starts the program, or restarts the previous one. */
  start(command = this.#command, environment = this.#environment): void {
    this.#command = command
    this.#environment = environment
    this.#isDown = false
    // The variables are set after nsenter, so that it does not load libfaketime.
    const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`)
    const [program = '', ...args] = this.#inside(['env', ...variables, ...command])
    // Linux divides the CPU among sessions. Each host gets its own, so that a busy one does not starve the others.
    const child = spawn(program, args, {
      detached: true,
      env: { PATH },
      stdio: ['ignore', this.#log, this.#log],
    })
    this.#process = child
    const isWanted = (): boolean => this.#process === child && !this.#isDown
    child.once('exit', (code, signal) => {
      if (!isWanted()) return
      this.onExit(code ?? signal)
      setTimeout(() => isWanted() && this.start(), RESTART_DELAY_MS)
    })
  }

  /** Kills every process of the host with SIGKILL. Nothing runs until `start` is called. */
  async kill(): Promise<void> {
    this.#isDown = true
    // Stop them first, so that none reacts to the end of another.
    this.signal('SIGSTOP')
    await eventually(() => this.signal('SIGKILL') === 0, `the processes of ${this.name} have ended`)
  }

  /** Sends a signal to every process of the host, and returns their number. */
  signal(signal: NodeJS.Signals): number {
    const ids = run(['ip', 'netns', 'pids', this.name]).match(/\d+/g) ?? []
    for (const id of ids) {
      try {
        process.kill(Number(id), signal)
      } catch {
        // The process has exited in the meantime.
      }
    }
    return ids.length
  }

  /** True if the program has been stopped by SIGSTOP. */
  get isPaused(): boolean {
    return /^State:\s+T/m.test(readFileSync(`/proc/${this.#process?.pid}/status`, 'utf8'))
  }

  /** Silently drops the packets that arrive from `senders`, until the returned function is called. */
  dropPacketsFrom(senders: readonly Host[]): () => void {
    const table = `inet partition${(partitionCount += 1)}`
    const addresses = senders.map(({ address }) => address).join(', ')
    const rules = `table ${table} {
      chain input {
        type filter hook input priority 0
        ip saddr { ${addresses} } drop
      }
    }\n`
    const file = join(this.directory, 'rules.nft')
    writeFileSync(file, rules)
    run(this.#inside(['nft', '--file', file]))
    return () => void run(this.#inside(['nft', `delete table ${table}`]))
  }

  /** Shifts the wall clock of the programs that use `clockEnvironment`, within about a second. */
  setClockOffset(seconds: number): void {
    const file = join(this.directory, 'clock')
    writeFileSync(`${file}.new`, `${seconds < 0 ? '' : '+'}${seconds}\n`)
    renameSync(`${file}.new`, file)
  }

  #inside(command: readonly string[]): readonly string[] {
    return ['nsenter', `--net=/run/netns/${this.name}`, ...command]
  }
}
