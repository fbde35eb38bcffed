/**
 * Writes log lines to `<directory>/logs/<service>.jsonl`, in the format that production uses.
 *
 * Invariants:
 *   log-size-is-bounded: A service's log uses at most two files of `LOG_BYTES_MAX` each. Rotation replaces the older
 *     file.
 *   log-failure-stops-nothing: A failure to write the log, such as a full disk, never stops the service.
 */
import { closeSync, fstatSync, openSync, renameSync, writeSync } from 'node:fs'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import { escapeText, HoldfastError, type LogRecord, toLineFields } from 'holdfast/internal'
import { ensureStateFolder } from '../state-dir.ts'

const LOG_BYTES_MAX = 32 * 1024 * 1024
const SIZE_CHECK_INTERVAL_LINES = 1_000

/** Writes log lines to one file per service. */
export interface LogFiles {
  readonly folder: string
  write(record: LogRecord): void
  close(): void
}

/**
 * Opens the logs under `directory`.
 *
 * @throws HF_CONFIG_INVALID (effect none) if the directory is not writable.
 */
export function openLogFiles(directory: string, release?: string): LogFiles {
  const folder = ensureLogFolder(directory)
  const open = new Map<string, LogFile>()
  const origin = { pid: process.pid, hostname: hostname() }
  return {
    folder,
    write(record) {
      const { service, level, message } = record
      let file = open.get(service)
      if (file === undefined)
        open.set(service, (file = new LogFile(join(folder, `${service}.jsonl`))))
      file.write({ level, ...origin, ...toLineFields(record, release), msg: message })
    },
    close() {
      for (const file of open.values()) file.close()
    },
  }
}

function ensureLogFolder(directory: string): string {
  try {
    return ensureStateFolder(directory, 'logs')
  } catch (cause) {
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `cannot write to ${resolve(directory)}, the directory for databases and logs`,
      fix: 'Set HOLDFAST_DIR to another directory, or give this user write permission.',
      cause,
    })
  }
}

/** One log file. Writes are synchronous, because the last lines before a crash matter most. */
class LogFile {
  readonly #path: string
  #file: number | undefined
  #lines = 0

  constructor(path: string) {
    this.#path = path
    this.#file = tryOpen(path)
  }

  write(line: object): void {
    if (this.#file === undefined) return
    try {
      writeSync(this.#file, serializeLine(line))
      this.#lines += 1
      // Check on the first line too, because `node --watch` may restart the process every time
      // before it has written `SIZE_CHECK_INTERVAL_LINES` lines.
      if (this.#lines % SIZE_CHECK_INTERVAL_LINES === 1) this.#rotateIfFull(this.#file)
    } catch {
      // log-failure-stops-nothing: drop this line. The next write may succeed.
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
    this.#file = tryOpen(this.#path)
  }
}

function tryOpen(path: string): number | undefined {
  try {
    return openSync(path, 'a')
  } catch {
    // log-failure-stops-nothing: run without a log.
    return undefined
  }
}

function serializeLine(line: object): string {
  // `JSON.stringify` does not escape C1 control characters or bidirectional overrides, which could
  // manipulate a terminal that displays the log.
  return `${escapeText(JSON.stringify(line))}\n`
}
