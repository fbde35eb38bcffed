/**
 * The log: every fact as one line of JSON in `<directory>/logs/<service>.jsonl`.
 *
 * Invariants:
 *   J1. A service's log takes at most two files of LOG_BYTES_MAX; the older one is replaced.
 *   J2. Losing the log (a full disk) never stops the service.
 */
import { closeSync, fstatSync, openSync, renameSync, writeSync } from 'node:fs'
import { join, resolve } from 'node:path'
import {
  escapeText,
  HoldfastError,
  type Fact,
  isoMoment,
  nodeClock,
  factRecord,
} from 'holdfast/internal'
import { ownFolder } from '../state-dir.ts'

const LOG_BYTES_MAX = 32 * 1024 * 1024
const CHECKED_EVERY_LINES = 1_000

/** Writes facts to files, one for each service. */
export interface LogFiles {
  readonly folder: string
  write(fact: Fact): void
  close(): void
}

/** Opens the logs under `directory`. @throws HF_CONFIG_INVALID (effect none) if it cannot be written. */
export function logFiles(directory: string): LogFiles {
  const folder = folderIn(directory)
  const open = new Map<string, LogFile>()
  return {
    folder,
    write(fact) {
      let file = open.get(fact.service)
      if (file === undefined)
        open.set(fact.service, (file = new LogFile(join(folder, `${fact.service}.jsonl`))))
      file.write(fact)
    },
    close() {
      for (const file of open.values()) file.close()
    },
  }
}

function folderIn(directory: string): string {
  try {
    return ownFolder(directory, 'logs')
  } catch (cause) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `databases and logs go to ${resolve(directory)}, where nothing can be written`,
      fix: 'Name another directory in HOLDFAST_DIR, or allow this user to write there.',
      cause,
    })
  }
}

/** Written at once: the last facts before a crash are the ones that are looked for. */
class LogFile {
  readonly #path: string
  #file: number | undefined
  #lines = 0

  constructor(path: string) {
    this.#path = path
    this.#file = opened(path)
  }

  write(fact: Fact): void {
    if (this.#file === undefined) return
    try {
      writeSync(this.#file, lineOf(fact))
      this.#lines += 1
      // From the first line on: under `node --watch` no run may be long enough for another look.
      if (this.#lines % CHECKED_EVERY_LINES === 1) this.#rotateIfFull(this.#file)
    } catch {
      // J2: the line is lost, and the next one may find room again.
    }
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file)
    this.#file = undefined
  }

  #rotateIfFull(file: number): void {
    if (fstatSync(file).size < LOG_BYTES_MAX) return
    renameSync(this.#path, this.#path.replace(/\.jsonl$/, '.old.jsonl'))
    this.close()
    this.#file = opened(this.#path)
  }
}

function opened(path: string): number | undefined {
  try {
    return openSync(path, 'a')
  } catch {
    // J2: a service without a log is better than none.
    return undefined
  }
}

/** With the levels that log viewers know: 40 is a warning, 30 is information. */
function lineOf(fact: Fact): string {
  const level = fact.fact === 'failed' || fact.fact === 'undelivered' ? 40 : 30
  const time = isoMoment(nodeClock.wallMs())
  // JSON leaves C1 controls and bidirectional overrides as they are.
  return `${escapeText(JSON.stringify({ level, time, ...factRecord(fact) }))}\n`
}
