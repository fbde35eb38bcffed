/**
 * Translates a client's SQL into the statements that run on the simulated database.
 *
 * Almost every statement runs as it is. The exceptions would affect the other sessions, because all
 * of them share one backend: subscriptions, timeouts, and removing prepared statements.
 */
import { type ScriptStatement, splitScript } from 'holdfast/internal'
import { classifyStatement } from '../classify-statement.ts'
import type { Subscription } from '../postgres.ts'
import { quoteLiteral, quoteName, toName } from '../quote.ts'
import { buildSetSql, withoutTimeouts } from '../session-settings.ts'
import { buildRaiseSql } from '../sql-error.ts'

/** One statement of a client. */
export interface Command {
  /** The SQL that runs on the database. */
  readonly text: string
  /** The number of characters before it in the client's text, by which error positions move. */
  readonly offset: number
  /** Set if `text` replaces the client's statement. The client gets this tag and no rows. */
  readonly tag?: string
  readonly subscription?: Subscription
  /** The prepared statement that it removes from the connection, if it has one by that name. */
  readonly deallocates?: { readonly name: string } | 'all'
  /** The name of the feature, if the simulator does not support it. */
  readonly unsupported?: string
  /** True for a statement that the client did not send, and gets no response to. */
  readonly isHidden?: boolean
}

const CACHE_SIZE_MAX = 2_000

const NAME = String.raw`("(?:[^"]|"")+"|[^\s",]+)`
const LISTEN = new RegExp(`^(un)?listen ${NAME}$`, 'i')
const NOTIFY = new RegExp(`^notify ${NAME}( , '')*`, 'i')
const DEALLOCATE = new RegExp(`^deallocate (?:prepare )?${NAME}$`, 'i')

/** Has no effect, and fails in an aborted transaction as any other statement does. */
const NO_OPERATION = 'show server_version'

const cache = new Map<string, readonly Command[]>()

/** Returns the commands of a simple query, which may contain any number of statements. */
export function parseCommands(text: string): readonly Command[] {
  const cached = cache.get(text)
  if (cached !== undefined) return cached
  if (cache.size >= CACHE_SIZE_MAX) cache.clear()
  const statements = splitScript(text)
  const commands = statements.flatMap(
    (statement) =>
      translate(statement) ??
      (statements.length === 1
        ? { text, offset: 0 }
        : { text: statement.text, offset: statement.start }),
  )
  cache.set(text, commands)
  return commands
}

/** Returns the commands of a prepared statement. PostgreSQL rejects one that has several. */
export function parsePreparedCommands(text: string): readonly Command[] {
  const commands = parseCommands(text)
  const count = commands.filter(({ isHidden }) => isHidden !== true).length
  return count > 1 ? [{ text, offset: 0 }] : commands
}

/** Returns a command that fails inside PostgreSQL, so that it aborts the open transaction. */
export function createFailingCommand(code: string, message: string): Command {
  return { text: buildRaiseSql({ code, message }), offset: 0, tag: '' }
}

/** Returns a command that the client gets no response to. */
export function createHiddenCommand(text: string): Command {
  return { text, offset: 0, isHidden: true }
}

/** Returns the commands that apply the settings of a startup message. */
export function createSettingCommands(settings: ReadonlyMap<string, string>): readonly Command[] {
  return [...settings].map(([name, value]) =>
    createHiddenCommand(withoutTimeouts(buildSetSql(name, value))),
  )
}

/** Returns the command that gives a session the privileges of its user. */
export function createLoginCommand(user: string): Command {
  return createHiddenCommand(`set session authorization ${quoteName(user)}`)
}

/** Returns true if the command takes no parameters and returns no rows, whatever the schema is. */
export function hasNoDescription({ text, tag }: Command): boolean {
  const { takesSnapshot, isScript } = classifyStatement(text)
  return tag !== undefined || !(takesSnapshot || isScript)
}

function translate({ text, code }: ScriptStatement): Command | readonly Command[] | undefined {
  if (withoutTimeouts(text) !== text) return { text: withoutTimeouts(text), offset: 0 }
  const [, un, channel] = LISTEN.exec(code) ?? []
  if (channel !== undefined) return translateListen(un === undefined, channel)
  const [, notified, hasPayload] = NOTIFY.exec(code) ?? []
  if (notified !== undefined) {
    const afterName = text.indexOf(notified, 'notify'.length) + notified.length
    const payload = hasPayload === undefined ? "''" : text.slice(text.indexOf(',', afterName) + 1)
    const call = `select pg_notify(${quoteLiteral(toName(notified))}, ${payload})`
    return { text: call, offset: 0, tag: 'NOTIFY' }
  }
  const [, name] = DEALLOCATE.exec(code) ?? []
  if (name?.toLowerCase() === 'all')
    return { text: NO_OPERATION, offset: 0, tag: 'DEALLOCATE ALL', deallocates: 'all' }
  if (name !== undefined) return { text, offset: 0, deallocates: { name: toName(name) } }
  if (/^discard all$/i.test(code)) return DISCARD_ALL
  if (/^copy\b.*\b(?:from stdin|to stdout)\b/is.test(code)) {
    const message = 'the simulator does not support COPY; use INSERT or SELECT'
    return { ...createFailingCommand('0A000', message), unsupported: 'COPY' }
  }
  return undefined
}

/** The command that replaces DEALLOCATE for a statement that was prepared with Parse. */
export const DEALLOCATED: Command = { text: NO_OPERATION, offset: 0, tag: 'DEALLOCATE' }

const DISCARD_ALL: readonly Command[] = [
  createHiddenCommand('reset role'),
  createHiddenCommand('reset all'),
  {
    text: 'select pg_advisory_unlock_all()',
    offset: 0,
    tag: 'DISCARD ALL',
    deallocates: 'all',
    subscription: { kind: 'unlistenAll' },
  },
]

/** The backend stays subscribed after UNLISTEN, because other sessions may be listening. */
function translateListen(isListen: boolean, name: string): Command {
  const channel = toName(name)
  if (isListen)
    return { text: `listen ${name}`, offset: 0, subscription: { kind: 'listen', channel } }
  const subscription: Subscription =
    name === '*' ? { kind: 'unlistenAll' } : { kind: 'unlisten', channel }
  return { text: NO_OPERATION, offset: 0, tag: 'UNLISTEN', subscription }
}
