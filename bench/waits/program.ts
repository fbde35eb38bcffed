/** What the programs of all libraries share: their interface, their sizes, and a clock that all processes can compare. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Sample } from '../method/benchmark.ts'

/** What a process is started with. */
export interface Settings {
  readonly subject: string
  readonly program: string
  readonly url: string
  /** A worker runs the work. A client only starts, watches and changes it, as a web process does. */
  readonly isWorker: boolean
  /** How many names of jobs the program `job` declares. */
  readonly names: number
  /** The value of `HOLDFAST_RELEASE`. */
  readonly release: string | undefined
}

/** What the benchmark can tell a process to do. */
export type Commands = Readonly<Record<string, (...args: number[]) => Promise<Sample | void>>>

/** Starts one library in the current process. */
export type Program = (settings: Settings) => Promise<Commands>

/** One turn of a chat returns this text. */
export const ANSWER: string = 'x'.repeat(16_000)

/** The number of times that a job reports its progress, and the time before each report. */
export const PROGRESS = { reports: 4, pauseMs: 300 } as const

const TOKENS = 50
const TOKEN_PAUSE_MS = 20
const FIRST_TOKEN_MS = 200

/** Returns the time on the machine's monotonic clock. */
export function nowMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

/** Yields tokens at the pace of a language model. Each token is the time at which it was produced. */
export async function* generateTokens(): AsyncGenerator<number> {
  await sleep(FIRST_TOKEN_MS)
  for (let n = 0; n < TOKENS; n += 1) {
    await sleep(TOKEN_PAUSE_MS)
    yield nowMs()
  }
}

/** Returns the numbers from 0 to `length - 1`. */
export function range(length: number): number[] {
  return Array.from({ length }, (_, index) => index)
}

/** Works for longer than any measurement, and ignores every signal. */
export function stayBusy(): Promise<void> {
  return sleep(600_000)
}

const marks = new TransformStream<number, number>({}, {}, { highWaterMark: 10_000 })
const [markWriter, markReader] = [marks.writable.getWriter(), marks.readable.getReader()]

/** Records that what the benchmark waits for has just happened. */
export function mark(): void {
  void markWriter.write(nowMs())
}

/** Waits for the oldest mark that has not been read, and returns its time. */
export async function nextMarkMs(): Promise<number> {
  return (await markReader.read()).value ?? Number.NaN
}
