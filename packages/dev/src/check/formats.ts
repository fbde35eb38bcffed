/**
 * Reads and checks histories in the supported file formats.
 */
import type { Limits } from './search-limits.ts'
import { readJepsenRegister } from './jepsen-register-log.ts'
import { type ModelledHistory, readJsonLines } from './json-lines.ts'
import { readKv } from './kv-log.ts'
import { kv } from './kv.ts'
import { checkLinearizable, type Linearizability } from './linearizable.ts'
import { register } from './register.ts'

/** The name of a history file format. */
export type HistoryFormat = 'jepsen-register' | 'kv' | 'json'

const readers: Readonly<Record<HistoryFormat, (text: string) => ModelledHistory>> = {
  'jepsen-register': (text) => ({ model: 'register', history: readJepsenRegister(text) }),
  kv: (text) => ({ model: 'kv', history: readKv(text) }),
  json: readJsonLines,
}

/** The names of all supported formats. */
export const historyFormats: readonly HistoryFormat[] = ['jepsen-register', 'kv', 'json']

/**
 * Parses a history.
 *
 * @throws HF_HISTORY_INVALID (effect none) with the line number and the problem.
 */
export function readHistory(text: string, format: HistoryFormat): ModelledHistory {
  return readers[format](text)
}

/** Checks a parsed history for linearizability against its model. */
export function checkHistory(
  { model, history }: ModelledHistory,
  limits: Limits = {},
): Linearizability {
  return model === 'kv'
    ? checkLinearizable(kv, history, limits)
    : checkLinearizable(register, history, limits)
}
