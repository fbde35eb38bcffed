/**
 * Classifies SQL statements by their text.
 *
 * A service repeats the same few dozen statements, some of them a thousand characters long, and the
 * simulated server checks many properties of each. Results are therefore cached by text.
 *
 * Invariants:
 *   classification-depends-only-on-text: The classification depends only on the text, so the state of the cache never
 *     affects a run.
 */
import { INBOX_TABLE, LOCKING_FUNCTIONS, sqlTag, type StatementTag } from 'holdfast/internal'
import { listInjectableErrors, type InjectedError } from './sql-error.ts'
import { withoutTimeouts } from './session-settings.ts'

/** The properties of a statement that can be determined from its text. */
export interface StatementInfo {
  /** Opens a transaction. */
  readonly begins: boolean
  /** Selects SERIALIZABLE, so its transaction must not be interleaved with others. */
  readonly isSerializable: boolean
  /** Selects REPEATABLE READ, so its transaction keeps its first snapshot. */
  readonly isRepeatableRead: boolean
  /** Takes an MVCC snapshot, which control statements do not. */
  readonly takesSnapshot: boolean
  /** Only controls or configures the transaction, so its result is not compared on replay. */
  readonly isControl: boolean
  /** Changes a setting that outlives the transaction. */
  readonly changesSettings: boolean
  /** Inserts events into the outbox after locking their ordering keys. */
  readonly emitsEvents: boolean
  /** Acquires or releases a session-level advisory lock. */
  readonly usesSessionLock: boolean
  /** Rolls back to a savepoint, which invalidates part of the statement log. */
  readonly rollsBackToSavepoint: boolean
  /** Contains several statements, so it cannot be classified by the first. */
  readonly isScript: boolean
  /** Claims an inbox key or enters a bucket. A replay can repeat this, so it need not be held. */
  readonly claimsInboxKey: boolean
  /** Acquires a lock or a sequence value, whether or not it changes any rows. */
  readonly writes: boolean
  /** Could have a different effect on replay while returning the same result. */
  readonly isUnsafeToReplay: boolean
  /**
   * Cannot be prepared, or would block all other sessions, so its transaction keeps the backend.
   */
  readonly keepsBackend: boolean
  /** Calls a function that may have side effects. */
  readonly callsFunction: boolean
  /** May change tables, functions or triggers. */
  readonly changesSchema: boolean
  readonly createsExtension: boolean
  /** Only reads. */
  readonly isReadOnly: boolean
  /** Commits and does nothing else. */
  readonly commits: boolean
  /** Ends a transaction or rolls back to a savepoint. */
  readonly ends: boolean
  /** Rolls back the whole transaction. */
  readonly rollsBack: boolean
  /** Commits no changes, even if no transaction is open afterward. */
  readonly commitsNothing: boolean
  /** Involves more than transaction control and the framework's own tables. */
  readonly isUserStatement: boolean
  /** True if it inserts, updates or deletes the application's rows. */
  readonly changesRows: boolean
  /** The errors that can be injected in its place. */
  readonly injectableErrors: readonly InjectedError[]
  /** The text without real timeouts. The simulated server applies them in virtual time. */
  readonly textWithoutTimeouts: string
  /** The start of the text, for the trace. A label marks the polls of job workers. */
  readonly summary: string
}

/** The maximum number of cached texts. The cache is cleared when it is full. */
const CACHE_SIZE_MAX = 2_000

/** The maximum length of a statement's summary in the trace. */
const SUMMARY_LENGTH_MAX = 70

const BEGIN = /^\s*(?:begin|start\s+transaction)\b/i
/** Matches a second statement other than SET. */
const SECOND_STATEMENT = /;\s*(?!set\b)\S/i
/**
 * Matches a sequence of control statements for one transaction, such as the framework's `begin; set
 * local lock_timeout = 5; savepoint a`.
 */
const CONTROL_SEQUENCE =
  /^(?:(?:begin|start\s+transaction|savepoint|release)\b[^;]*(?:;\s*(?:set|savepoint|release)\b[^;]*)*|rollback\b[^;]*\bto\b[^;]*(?:;\s*release\b[^;]*)*)$/i
/** Matches string literals, quoted identifiers and comments. */
const QUOTED_OR_COMMENT = /'(?:[^']|'')*'|"(?:[^"]|"")*"|--[^\n]*|\/\*[\s\S]*?\*\//g
const LEADING_COMMENTS = /^(?:\s+|--[^\n]*(?:\n|$)|\/\*[\s\S]*?\*\/)+/
/** Matches the known leading keywords. A statement that starts with any other may do anything. */
const KNOWN_KEYWORD =
  /^(?:begin|start|(?:re)?set|savepoint|release|commit|end|rollback|abort|select|with|values|table|show|insert|update|delete|merge|truncate|create|alter|drop|lock|notify|listen)\b/i
const ISOLATION =
  /^\s*(?:begin|start\s+transaction|set\s+transaction)\b.*\bisolation\s+level\s+(repeatable|serializable)/is
const SETS_ISOLATION =
  /^\s*set\s+(?:(?:local|session)\s+)?transaction_isolation\s*(?:=|to\b)\s*'?(repeatable|serializable)/i
const NO_SNAPSHOT =
  /^\s*(?:begin|start\s+transaction|(?:re)?set|savepoint|release|commit|end|rollback|abort)\b/i

const CONTROL =
  /^\s*(?:begin|start\s+transaction|(?:re)?set|savepoint|release)\b|\bset_config\s*\(/i
const SETS =
  /^\s*(?:reset\s+|set\s+(?:session\s+)?(?!(?:local|transaction|constraints)\b))[\w"]|\bset_config\s*\((?![^)]*\btrue\s*\))/i
const SESSION_LOCK = /\bpg_(?:try_)?advisory_(?!xact)\w*\s*\(/i
const ROLLBACK_TO_SAVEPOINT = /^\s*rollback\b.*\bto\b/is
const INSERT_TARGET = /^\s*insert\s+into\s+([\w.]+)/i
const LOCKS =
  /^\s*(?:insert|update|delete|merge|truncate|create|alter|drop|lock)\b|\bfor\s+(?:(?:no\s+)?key\s+)?(?:update|share)\b/i

/**
 * Matches calls that acquire a lock or use a sequence. On replay, the result shows whether the call
 * had the same effect.
 */
const LOCK_OR_SEQUENCE_CALL = /\b(?:pg_(?:try_)?advisory_xact|nextval|setval)\w*\s*\(/i

/** Matches the name in each call of a function that has a schema. */
const QUALIFIED_CALLS = /\b\w+\.\w+(?=\s*\()/g

/**
 * Matches DDL and what PostgreSQL cannot prepare, such as notifications and session-level locks.
 */
const KEEPS_BACKEND =
  /^\s*(?:truncate|create|alter|drop|lock|notify|listen)\b|\b(?:pg_(?:try_)?advisory_(?!xact)|lo_)\w*\s*\(/i

/**
 * Matches a write that depends on a read in the same statement, so a replay could see later
 * commits.
 */
const WRITES_WHAT_IT_READS =
  /^\s*(?:merge\b|(?:insert|update|delete)\b.*\b(?:select|using)\b|update\b.*\bfrom\b|with\b.*\b(?:insert|update|delete|merge)\b)/is

/** Matches writes to the framework's tables, which do not depend on any other rows. An own SQL client wraps them. */
const FRAMEWORK_WRITE =
  /^\s*(?:with hf_row as \(\s*)?(?:insert\s+into|update|delete\s+from)\s+hf\./i

/** Holdfast takes this lock, which blocks nothing, to learn whether a client is in a transaction. */
const CATALOG_LOCK = /^lock table pg_catalog\.\w+ in access share mode$/i

/** Matches a call that adds jobs. It writes although its statement is a SELECT. */
const ENQUEUES = /\bhf(?:_\w+)?\.enqueue(?:_jobs)?\s*\(/i

/** Matches a call to any function except these pure functions and keywords. */
const CALLS =
  /\b(?!(?:count|sum|min|max|avg|coalesce|greatest|least|exists|in|any|all|and|or|not|as|select|where|on|values|using)\b)\w+"?\s*\(/i

/**
 * Matches a write to a table outside the framework's schema. `on conflict do update set` names no
 * table.
 */
const USER_WRITE =
  /\b(?:insert\s+into|update(?!\s+set\b)|delete\s+from|merge\s+into|truncate)\s+(?!"?hf"?\.)/i

/** Matches transaction control, advisory locks and statements on the framework's tables. */
const FRAMEWORK = /^\s*(?:begin|set|savepoint|release|commit|rollback)\b|\bhf\.|\bpg_advisory_/i

const TIMEOUT_SETTINGS = /;\s*set local \w+_timeout = \d+/g

/** Matches the comments that `sqlTag` returns. */
const TAGS = / ?\/\* hf:[a-z-]+ \*\//g

const cache = new Map<string, StatementInfo>()

/** Returns the properties of a statement. */
export function classifyStatement(text: string): StatementInfo {
  const cached = cache.get(text)
  if (cached !== undefined) return cached
  if (cache.size >= CACHE_SIZE_MAX) cache.clear()
  const info = classify(text)
  cache.set(text, info)
  return info
}

/** True if the framework has given the statement this tag. */
export function hasTag(text: string, tag: StatementTag): boolean {
  return text.includes(sqlTag(tag))
}

function classify(original: string): StatementInfo {
  const text = normalize(original)
  const [, level] = SETS_ISOLATION.exec(original) ?? []
  const isolation = (ISOLATION.exec(text)?.[1] ?? level)?.toLowerCase()
  // A snapshot can be imported only before the first savepoint.
  const isScript =
    SECOND_STATEMENT.test(text) && (isolation === 'repeatable' || !CONTROL_SEQUENCE.test(text))
  const isGuard = hasTag(original, 'commit-guard')
  const isOpaque = isScript || !(isGuard || KNOWN_KEYWORD.test(text))
  const isFrameworkWrite = FRAMEWORK_WRITE.test(text) || hasTag(original, 'independent-write')
  const calls = text.toLowerCase().match(QUALIFIED_CALLS) ?? []
  const enqueues = ENQUEUES.test(text)
  const claims = hasTag(original, 'claim')
  const isUnsafeToReplay =
    !isFrameworkWrite &&
    (claims || WRITES_WHAT_IT_READS.test(text) || (enqueues && /\bfrom\b/i.test(text)))
  const isProbe = CATALOG_LOCK.test(text)
  const keepsBackend = isOpaque || (!isFrameworkWrite && !isProbe && KEEPS_BACKEND.test(text))
  return {
    begins: BEGIN.test(text) && !isScript,
    isSerializable: isolation === 'serializable',
    isRepeatableRead: isolation === 'repeatable',
    takesSnapshot: !isProbe && !NO_SNAPSHOT.test(text),
    isControl: (isGuard || isProbe || CONTROL.test(text)) && !isScript,
    changesSettings: SETS.test(text),
    emitsEvents: hasTag(original, 'emit'),
    usesSessionLock: SESSION_LOCK.test(text),
    rollsBackToSavepoint: ROLLBACK_TO_SAVEPOINT.test(text),
    claimsInboxKey:
      INSERT_TARGET.exec(text)?.[1] === INBOX_TABLE ||
      hasTag(original, 'lock-key') ||
      hasTag(original, 'find-key') ||
      (hasTag(original, 'enter-bucket') && !isScript),
    writes:
      isUnsafeToReplay ||
      keepsBackend ||
      isFrameworkWrite ||
      enqueues ||
      calls.some((name) => LOCKING_FUNCTIONS.includes(name)) ||
      (!isProbe && [LOCKS, LOCK_OR_SEQUENCE_CALL].some((each) => each.test(text))),
    isUnsafeToReplay,
    keepsBackend,
    callsFunction: !NO_SNAPSHOT.test(text) && CALLS.test(text),
    changesSchema: /\b(?:create|alter|drop)\b/i.test(text),
    createsExtension: /\bcreate\s+extension\b/i.test(original),
    isScript,
    isReadOnly:
      !isScript &&
      /^\s*select\b/i.test(text) &&
      ![/\binto\b/i, LOCKS, CALLS].some((each) => each.test(text)),
    commits: /^(?:commit|end)(?:\s+(?:work|transaction))?$/i.test(text),
    ends: /^\s*(?:commit|end|rollback|abort)\b/i.test(text),
    rollsBack: /^(?:rollback|abort)(?:\s+(?:work|transaction))?$/i.test(text),
    commitsNothing:
      !isScript && !enqueues && !claims && /^\s*(?:select|rollback|abort)\b/i.test(text),
    isUserStatement:
      USER_WRITE.test(text) || hasTag(original, 'application-data') || !FRAMEWORK.test(text),
    changesRows:
      USER_WRITE.test(text.replaceAll(/\bfor (?:no key )?update\b/gi, '')) ||
      (isFrameworkWrite && hasTag(original, 'application-data')),
    injectableErrors: listInjectableErrors(text),
    textWithoutTimeouts: withoutTimeouts(original.replaceAll(TIMEOUT_SETTINGS, '')),
    summary: summarize(original),
  }
}

function summarize(original: string): string {
  const text = original
    .replace(LEADING_COMMENTS, '')
    .replaceAll(QUOTED_OR_COMMENT, (token) => (token.startsWith('--') ? '' : token))
    .replaceAll(TAGS, '')
    .replaceAll(/\s+/g, ' ')
  const label = hasTag(original, 'job-poll') ? '[job poll] ' : ''
  return label + text.trim().slice(0, SUMMARY_LENGTH_MAX)
}

/**
 * Strips literals, comments and leading parentheses, so that `(select …) union (select …)` starts
 * like any other SELECT.
 */
function normalize(original: string): string {
  return original
    .replaceAll(QUOTED_OR_COMMENT, blankToken)
    .replace(/^[\s(]+/, '')
    .replace(/[\s;]+$/, '')
}

/**
 * Blanks a literal or comment. Quoted identifiers are kept, because they name what the statement
 * affects.
 */
function blankToken(token: string): string {
  if (token.startsWith('"')) return token
  return token.startsWith("'") ? "''" : ' '
}
