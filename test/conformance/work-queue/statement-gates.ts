/**
 * Lets a test hold a connection before any statement inside the PL/pgSQL functions of the queue.
 *
 * It reads the installed functions from the catalog and puts a gate before each statement, so it does not depend on
 * their text. A gate takes and releases an advisory lock that belongs to its number and its connection. The test
 * closes the gate by holding that lock.
 */
import assert from 'node:assert/strict'
import type { Client } from 'pg'

/** A place at which a connection can be held. Its number is its position in the result of `installGates`. */
export interface Gate {
  /** The function, and the beginning of the statement that follows. */
  readonly label: string
  /** True if `hf.job_claim` calls the function, directly or not. */
  readonly isInClaim: boolean
}

interface InstalledFunction {
  readonly name: string
  readonly definition: string
  readonly body: string
  readonly isPlpgsql: boolean
}

/** The first key of the advisory lock of a gate is the negative process ID, and the second one is the gate's number. */
const SETUP = `
  create schema gate;

  create function gate.pass(number int) returns boolean language plpgsql as $$
  begin
    return pg_advisory_lock_shared(-pg_backend_pid(), number) is not null
      and pg_advisory_unlock_shared(-pg_backend_pid(), number);
  end $$;

  create function gate.change(pid int, closing int[], opening int[]) returns void language plpgsql as $$
  begin
    perform pg_advisory_lock(-pid, number) from unnest(closing) as number;
    perform pg_advisory_unlock(-pid, number) from unnest(opening) as number;
  end $$`

/** Selects from `pg_locks` the number of the gate that a lock belongs to, or null. */
export const GATE_OF_LOCK_SQL = `case when locktype = 'advisory' and classid = (-pid)::oid then objid::int end`

/** Matches a comment, a string, a quoted name, a block's label, a word or any other character. */
const TOKEN = /--.*|\/\*[^]*?\*\/|'[^']*'|"[^"]*"|(\$\w*\$)[^]*?\1|<<\w+>>|\w+|\S/g

/** For a statement that contains others, the word after which the first of those begins. */
const HEADER_ENDS: Readonly<Record<string, string>> = {
  begin: 'begin',
  case: 'then',
  declare: 'begin',
  else: 'else',
  elsif: 'then',
  exception: 'exception',
  for: 'loop',
  foreach: 'loop',
  if: 'then',
  loop: 'loop',
  when: 'then',
  while: 'loop',
}

/** These words continue a statement or begin a block. */
const NO_STATEMENT = new Set(['begin', 'declare', 'else', 'elsif', 'end', 'exception', 'when'])

/** Adds the gates to the functions that claim and enqueue jobs. */
export async function installGates(db: Client): Promise<readonly Gate[]> {
  await db.query(SETUP)
  const { rows } = await db.query<InstalledFunction>(`
    select proname as name, pg_get_functiondef(pg_proc.oid) as definition, prosrc as body,
      lanname = 'plpgsql' as "isPlpgsql"
    from pg_proc
      join pg_language on pg_language.oid = prolang
    where pronamespace = 'hf'::regnamespace
      and prokind = 'f'
      and (starts_with(proname, 'job_') or proname = 'enqueue_jobs')
    order by proname collate "C"`)
  const inClaim = findCalled(rows, 'job_claim')
  const gates: Gate[] = []
  for (const { name, definition, body } of rows.filter(({ isPlpgsql }) => isPlpgsql)) {
    const starts = findStatements(body)
    let gated = body.slice(0, starts[0])
    for (const [index, start] of starts.entries()) {
      const text = body.slice(start, starts[index + 1])
      // Unlike `perform`, a condition does not change `found`.
      gated += `if gate.pass(${gates.length}) then end if; ${text}`
      // The copies of `lane.sql` have the same statements.
      const source = name.replace(/take_(?:ready|waiting)/, 'take_lane')
      const label = `${source} #${index + 1} (${text.replaceAll(/\s+/g, ' ').slice(0, 50).trim()})`
      gates.push({ label, isInClaim: inClaim.has(name) })
    }
    await db.query(definition.replace(body, () => gated))
  }
  return gates
}

/** Closes some gates for the connection with this process ID, and then opens others. */
export async function changeGates(
  db: Client,
  pid: number,
  closing: readonly number[],
  opening: readonly number[],
): Promise<void> {
  if (closing.length + opening.length === 0) return
  await db.query('select gate.change($1, $2, $3)', [pid, closing, opening])
}

function findCalled(functions: readonly InstalledFunction[], root: string): ReadonlySet<string> {
  const called = new Set([root])
  for (const caller of called) {
    const { definition } = functions.find(({ name }) => name === caller) ?? assert.fail(caller)
    for (const { name } of functions) if (definition.includes(`hf.${name}(`)) called.add(name)
  }
  return called
}

/** Returns where the statements of a function's body begin, and where its last `end` is, unless it has returned. */
function findStatements(body: string): readonly number[] {
  const tokens = [...body.matchAll(TOKEN)].filter(([text]) => !/^(?:--|\/\*)/.test(text))
  const starts: number[] = []
  let first = ''
  let awaited: string | undefined
  let depth = 0
  let isLabeled = false
  let lastEnd: number | undefined
  for (const { 0: text, index } of tokens) {
    const word = text.toLowerCase()
    if (awaited === undefined && word.startsWith('<<')) {
      isLabeled = true
      continue
    }
    if (awaited === undefined) {
      if (word === 'end') lastEnd = first === 'return' ? undefined : index
      if (!NO_STATEMENT.has(word) && !isLabeled) starts.push(index)
      first = word
      awaited = HEADER_ENDS[word] ?? ';'
      isLabeled = false
    }
    if (word === '(' || word === '[') depth += 1
    if (word === ')' || word === ']') depth -= 1
    if (word === awaited && depth === 0) awaited = undefined
  }
  return lastEnd === undefined ? starts : [...starts, lastEnd]
}
