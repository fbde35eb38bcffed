/**
 * Reads and writes the arguments of `holdfast shards revert`.
 */
import type { ConnectOptions } from './connect.ts'

const MOVE_ID = /^[0-9a-f]{12}$/

/** The last of several arguments is the folder, unless it has the form of an ID. */
export function parseRevertArguments(words: readonly string[]): {
  readonly ids: readonly string[]
  readonly folder: string
} {
  const last = words.at(-1) ?? ''
  const hasFolder = words.length > 1 && !MOVE_ID.test(last)
  return {
    ids: [...new Set(hasFolder ? words.slice(0, -1) : words)],
    folder: hasFolder ? last : '.',
  }
}

/** Returns the shell command that reverts the moves. */
export function formatRevertCommand(
  ids: readonly string[],
  folder: string,
  { service, instance }: ConnectOptions,
): string {
  const words = [
    ...ids,
    ...(folder === '.' ? [] : [MOVE_ID.test(folder) ? `./${folder}` : folder]),
    ...(service === undefined ? [] : ['--service', service]),
    ...(instance === undefined ? [] : ['--instance', instance]),
  ]
  return `holdfast shards revert ${words.map(quote).join(' ')}`
}

function quote(word: string): string {
  return /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}
