/**
 * What can be read off the text of a statement, read once for each text.
 *
 * Intuition: a service says the same thirty statements again and again, some of them a thousand letters
 * long, and the simulated server asks each ten questions. So the answers are kept by the text.
 *
 * Invariants:
 *   T1. Traits are a function of the text: what was asked before changes no run.
 */
import { errorsInsteadOf, type Injected } from './sql-error.ts'

/** What a text says about its statement. */
export interface Traits {
  /** Opens a transaction. */
  readonly begins: boolean
  /** Makes its transaction SERIALIZABLE: it must not be interleaved with others. */
  readonly isStrict: boolean
  /** Makes its transaction REPEATABLE READ: it goes on seeing what it sees first. */
  readonly keepsSnapshot: boolean
  /** Sees what is committed, which those that only steer do not. */
  readonly looks: boolean
  /** Changes only how the transaction goes on: it is put back without looking. */
  readonly steers: boolean
  /** Sets what outlasts its transaction. */
  readonly sets: boolean
  /** Emits events, after a wait for the turn of their keys. */
  readonly emits: boolean
  /** Takes or gives back a lock that does. */
  readonly locksSession: boolean
  /** Undoes a part, so that the list of what to put back is no longer true. */
  readonly undoesPart: boolean
  /** Does several things, of which the first says nothing about the others. */
  readonly isScript: boolean
  /** Claims a key of the inbox. */
  readonly claims: boolean
  /** Takes a lock or a number, whatever came of it. */
  readonly writes: boolean
  /** Done again, it could come out differently, though its answer does not show it. */
  readonly isFrail: boolean
  /** Does what cannot be kept, or is in everybody's way: its transaction keeps the engine. */
  readonly stays: boolean
  /** Calls a function that may do more than compute. */
  readonly calls: boolean
  /** Changes what tables, functions or triggers there are. */
  readonly changesTables: boolean
  /** Reads, and nothing else. */
  readonly onlyReads: boolean
  /** Commits, and does nothing else. */
  readonly commits: boolean
  /** Ends a transaction, or a part of it. */
  readonly ends: boolean
  /** Undoes a transaction as a whole. */
  readonly abandons: boolean
  /** Where it ends a transaction, nothing was committed. */
  readonly commitsNothing: boolean
  /** Says something to somebody besides the framework. */
  readonly isOfUser: boolean
  /** What may be answered in its place. */
  readonly errors: readonly Injected[]
  /** The same without limits of time, which are never reached where a statement takes none. */
  readonly unhurried: string
  /** Its beginning, for the trace. */
  readonly words: string
}

/** Texts that are remembered; with more, all are read anew. */
const TEXTS_MAX = 2_000

/** Letters of a text that stand in the trace. */
const WORDS_MAX = 70

const BEGIN = /^\s*(?:begin|start\s+transaction)\b/i
/** Behind the first statement stands another that does more than set something. */
const GOES_ON = /;\s*(?!set\b)\S/i
/** All of them steer one transaction, as the framework's: `begin; set local lock_timeout = 5; savepoint a`. */
const STEERING =
  /^(?:(?:begin|start\s+transaction|savepoint|release)\b[^;]*(?:;\s*(?:set|savepoint|release)\b[^;]*)*|rollback\b[^;]*\bto\b[^;]*(?:;\s*release\b[^;]*)*)$/i
/** What says nothing about what a statement does: the content of literals, and comments. */
const ASIDE = /'(?:[^']|'')*'|"(?:[^"]|"")*"|--[^\n]*|\/\*[\s\S]*?\*\//g
const COMMENTS_BEFORE = /^(?:\s+|--[^\n]*(?:\n|$)|\/\*[\s\S]*?\*\/)+/
/** What begins otherwise may do anything. */
const KNOWN =
  /^(?:begin|start|(?:re)?set|savepoint|release|commit|end|rollback|abort|select|with|values|table|show|insert|update|delete|merge|truncate|create|alter|drop|lock|notify|listen)\b/i
const ISOLATION =
  /^\s*(?:begin|start\s+transaction|set\s+transaction)\b.*\bisolation\s+level\s+(repeatable|serializable)/is
const BLIND =
  /^\s*(?:begin|start\s+transaction|(?:re)?set|savepoint|release|commit|end|rollback|abort)\b/i

const CONTROL =
  /^\s*(?:begin|start\s+transaction|(?:re)?set|savepoint|release)\b|\bset_config\s*\(/i
const SETS =
  /^\s*(?:reset\s+|set\s+(?:session\s+)?(?!(?:local|transaction|constraints)\b))[\w"]|\bset_config\s*\((?![^)]*\btrue\s*\))/i
const SESSION_LOCK = /\bpg_(?:try_)?advisory_(?!xact)\w*\s*\(/i
const EMITS = /^insert\s+into\s+hf\.outbox\b.*\bpg_advisory_xact_lock\b/is
const PARTIAL_UNDO = /^\s*rollback\b.*\bto\b/is
const CLAIM = /^\s*insert\s+into\s+hf\.inbox\b/i
const LOCKS =
  /^\s*(?:insert|update|delete|merge|truncate|create|alter|drop|lock)\b|\bfor\s+(?:(?:no\s+)?key\s+)?(?:update|share)\b/i

/** Takes what can be had only once. When it is done again, the answer shows whether it was there. */
const TAKES = /\b(?:pg_(?:try_)?advisory_xact|nextval|setval)\w*\s*\(/i

/** Changes the tables themselves, or does what PostgreSQL refuses to keep: a notice, a lock of the session. */
const STAYS =
  /^\s*(?:truncate|create|alter|drop|lock|notify|listen)\b|\b(?:pg_(?:try_)?advisory_(?!xact)|lo_)\w*\s*\(/i

/** Writes what it reads in the same statement: what others committed meanwhile would be in it. */
const WRITES_WHAT_IT_READS =
  /^\s*(?:merge\b|(?:insert|update|delete)\b.*\b(?:select|using)\b|update\b.*\bfrom\b|with\b.*\b(?:insert|update|delete|merge)\b)/is

/** Writes of the framework's own, which hold all that they write. */
const COMPLETE = /^\s*(?:insert\s+into|update|delete\s+from)\s+hf\./i

/** Calls a function that is not one of these, each of which only computes. */
const CALLS =
  /\b(?!(?:count|sum|min|max|avg|coalesce|greatest|least|exists|in|any|all|and|or|not|as|select|where|on|values|using)\b)\w+"?\s*\(/i

/** Writes to a table that is not the framework's; `on conflict do update set` names none. */
const WRITE =
  /\b(?:insert\s+into|update(?!\s+set\b)|delete\s+from|merge\s+into|truncate)\s+(?!"?hf"?\.)/i

/** Says nothing to anybody but the framework: control of transactions, and its own tables. */
const FRAMEWORK = /^\s*(?:begin|set|savepoint|release|commit|rollback)\b|\bhf\.|\bpg_advisory_/i

const LIMITS = /;\s*set local \w+_timeout = \d+/g

const known = new Map<string, Traits>()

/** The traits of a statement. */
export function traitsOf(text: string): Traits {
  const before = known.get(text)
  if (before !== undefined) return before
  if (known.size >= TEXTS_MAX) known.clear()
  const traits = read(text)
  known.set(text, traits)
  return traits
}

function read(given: string): Traits {
  const text = barely(given)
  const isolation = ISOLATION.exec(text)?.[1]?.toLowerCase()
  // A snapshot can be put back only before the first savepoint.
  const isScript = GOES_ON.test(text) && (isolation === 'repeatable' || !STEERING.test(text))
  const isOpaque = isScript || !KNOWN.test(text)
  const isFrail = !COMPLETE.test(text) && WRITES_WHAT_IT_READS.test(text)
  const stays = isOpaque || (!COMPLETE.test(text) && STAYS.test(text))
  return {
    begins: BEGIN.test(text) && !isScript,
    isStrict: isolation === 'serializable',
    keepsSnapshot: isolation === 'repeatable',
    looks: !BLIND.test(text),
    steers: CONTROL.test(text) && !isScript,
    sets: SETS.test(text),
    emits: EMITS.test(text),
    locksSession: SESSION_LOCK.test(text),
    undoesPart: PARTIAL_UNDO.test(text),
    claims: CLAIM.test(text),
    writes: isFrail || stays || LOCKS.test(text) || TAKES.test(text),
    isFrail,
    stays,
    calls: !BLIND.test(text) && CALLS.test(text),
    changesTables: /\b(?:create|alter|drop)\b/i.test(text),
    isScript,
    onlyReads:
      !isScript &&
      /^\s*select\b/i.test(text) &&
      ![/\binto\b/i, LOCKS, CALLS].some((each) => each.test(text)),
    commits: /^(?:commit|end)(?:\s+(?:work|transaction))?$/i.test(text),
    ends: /^\s*(?:commit|end|rollback|abort)\b/i.test(text),
    abandons: /^(?:rollback|abort)(?:\s+(?:work|transaction))?$/i.test(text),
    commitsNothing: !isScript && /^\s*(?:select|rollback|abort)\b/i.test(text),
    isOfUser: WRITE.test(text) || !FRAMEWORK.test(text),
    errors: errorsInsteadOf(text),
    unhurried: given.replaceAll(LIMITS, ''),
    words: given.replace(COMMENTS_BEFORE, '').replaceAll(/\s+/g, ' ').trim().slice(0, WORDS_MAX),
  }
}

/** What is left to judge a statement by. `(select …) union (select …)` begins as any other SELECT. */
function barely(given: string): string {
  return given
    .replaceAll(ASIDE, quiet)
    .replace(/^[\s(]+/, '')
    .replace(/[\s;]+$/, '')
}

/** Names say what a statement is about. */
function quiet(aside: string): string {
  if (aside.startsWith('"')) return aside
  return aside.startsWith("'") ? "''" : ' '
}
