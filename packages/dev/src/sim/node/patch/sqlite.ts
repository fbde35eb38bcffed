/**
 * Replaces the SQL functions with which an in-memory SQLite database reads the clock and draws random numbers.
 * `forbidden-apis.ts` refuses every other database.
 */
import nodeCrypto from 'node:crypto'
import type { DatabaseSync, SQLInputValue, SQLOutputValue } from 'node:sqlite'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import { replaceFunction } from './replace.ts'
import { now } from './time.ts'

/** The positions of the arguments that are times. A time that is omitted means `'now'`. */
const TIME_POSITIONS: Readonly<Record<string, readonly number[]>> = {
  date: [0],
  time: [0],
  datetime: [0],
  julianday: [0],
  unixepoch: [0],
  strftime: [1],
  timediff: [0, 1],
}

const KEYWORDS = { current_date: 'date', current_time: 'time', current_timestamp: 'datetime' }

const OPTIONS = { varargs: true, useBigIntArguments: true }

/** `--no-experimental-sqlite` removes the module. */
const loadSqlite = (): typeof import('node:sqlite') | undefined =>
  process.getBuiltinModule('node:sqlite')

const patchedDatabases = new WeakSet<DatabaseSync>()

/** A database that still has the built-in functions. */
let calculator: DatabaseSync | undefined

/** Returns the patches that replace the functions of a database when simulated code first uses it. */
export function sqliteFunctionPatches(): readonly Patch[] {
  const Database = loadSqlite()?.DatabaseSync
  if (Database === undefined) return []
  return ['exec', 'prepare', 'createTagStore'].flatMap((key) =>
    replaceFunction(Database.prototype, key, ({ self, real, args }) => {
      if (self instanceof Database && !patchedDatabases.has(self) && self.location() === null) {
        calculator ??= new Database(':memory:')
        replaceSqlFunctions(self, calculator)
        patchedDatabases.add(self)
      }
      return real(...args)
    }),
  )
}

function replaceSqlFunctions(database: DatabaseSync, builtIn: DatabaseSync): void {
  database.function('random', {}, () => nodeCrypto.randomBytes(8).readBigInt64BE())
  database.function('randomblob', {}, (size) => nodeCrypto.randomBytes(Math.max(1, Number(size))))
  for (const [keyword, name] of Object.entries(KEYWORDS))
    database.function(keyword, {}, () => calculate(builtIn, name, []))
  // An index or a generated column can use only a deterministic function.
  for (const name of Object.keys(TIME_POSITIONS))
    database.function(name, { ...OPTIONS, deterministic: true }, (...args) =>
      calculate(builtIn, name, args),
    )
}

function calculate(
  builtIn: DatabaseSync,
  name: string,
  given: readonly SQLOutputValue[],
): SQLInputValue {
  const args = [...given]
  const time = new Date(now()).toISOString()
  for (const position of TIME_POSITIONS[name] ?? []) {
    const arg = args[position]
    if (typeof arg === 'string' && /^subsec(?:ond)?$/i.test(arg)) args.splice(position, 0, time)
    else if (position === args.length || String(arg).toLowerCase() === 'now') args[position] = time
  }
  const sql = `select ${name}(${args.map(() => '?').join(', ')}) as result`
  const statement = runOutsideSimulation(() => builtIn.prepare(sql))
  statement.setReadBigInts(true)
  return statement.get(...args)?.['result'] ?? null
}
