/**
 * The simple and extended query protocols of one connection.
 *
 * The backend is shared, and transactions are suspended and replayed, so a connection's prepared
 * statements and portals are kept here. Each statement reaches the database once, complete with its
 * parameters, and PostgreSQL's own descriptions and rows are passed on byte for byte.
 *
 * Invariants:
 *   responses-follow-message-order: Responses are in the order of the messages. After an error, messages are skipped
 *     until Sync.
 *   statements-share-an-implicit-transaction: Outside a transaction, the statements of one Query, and those executed
 *     before one Sync, run in an implicit transaction.
 *   parsing-precedes-the-response: A statement is parsed at the latest when the client waits for a response. If that
 *     fails, the client gets no ParseComplete and the statement does not exist.
 *
 * Source: PostgreSQL 18, section 54.2, "Message Flow".
 */
import { classifyStatement } from '../classify-statement.ts'
import type { EncodedMessage, Query, WireError, WireResult } from '../postgres.ts'
import { createDescribeQuery, type WireSession } from '../wire-session.ts'
import {
  type Command,
  createFailingCommand,
  createHiddenCommand,
  createSettingCommands,
  DEALLOCATED,
  hasNoDescription,
  parseCommands,
  parsePreparedCommands,
} from './commands.ts'
import * as backend from '../../../wire/index.ts'
import type {
  BindMessage,
  FrontendMessage,
  ParseMessage,
  TargetMessage,
} from '../../../wire/index.ts'

interface PreparedStatement {
  readonly commands: readonly Command[]
  readonly parameterTypes: readonly number[]
}

interface Portal extends PreparedStatement, Pick<BindMessage, 'values' | 'resultFormats'> {
  /** All of its rows are read when it first runs. */
  result?: WireResult
  rowsSent: number
}

/** A command with the state of the transaction before it. */
interface Step {
  readonly command: Command
  readonly transaction: 'none' | 'implicit' | 'explicit'
}

type Binding = Pick<Portal, 'values' | 'resultFormats' | 'parameterTypes'>

const NO_BINDING: Binding = { values: [], resultFormats: [], parameterTypes: [] }
const NO_RESULT: WireResult = { rows: [], rowCount: 0 }

const BEGIN = createHiddenCommand('begin')
const COMMIT = createHiddenCommand('commit')
const ROLLBACK = createHiddenCommand('rollback')

/** The server runs a round trip's statements recursively, so their number is bounded. */
const STATEMENTS_PER_TRIP_MAX = 200

const WARNINGS = { alreadyInTransaction: '25001', noTransaction: '25P01' }

/** Handles the messages of one connection, after its startup. */
export class QueryProtocol {
  readonly #session: WireSession
  readonly #onUnsupported: (feature: string) => void
  readonly #statements = new Map<string, PreparedStatement>()
  readonly #portals = new Map<string, Portal>()
  #output: EncodedMessage[] = []
  /** The statement that the database has not parsed yet, and the index of its ParseComplete. */
  #unparsed: { readonly name: string; readonly at: number } | undefined
  #isSkipping = false
  #isImplicit = false

  constructor(session: WireSession, onUnsupported: (feature: string) => void) {
    this.#session = session
    this.#onUnsupported = onUnsupported
  }

  /** Returns the responses since the last call. */
  takeOutput(): readonly EncodedMessage[] {
    const output = this.#output
    this.#output = []
    return output
  }

  /**
   * Handles a message. `upcoming` holds the messages that have arrived after it.
   *
   * @throws ConnectionLostError
   */
  async handle(message: FrontendMessage, upcoming: readonly FrontendMessage[]): Promise<void> {
    if (message.kind === 'sync') return this.#finish()
    if (this.#isSkipping) return undefined
    if (message.kind === 'query') return this.#query(message.text)
    if (message.kind === 'parse') return this.#parse(message, upcoming)
    if (message.kind === 'bind') return this.#bind(message)
    if (message.kind === 'execute') return this.#execute(message.portal, message.rowsMax, upcoming)
    if (message.kind === 'close') return this.#close(message)
    if (message.kind !== 'describe') return undefined
    return message.isPortal
      ? this.#describePortal(message.name, upcoming)
      : this.#describeStatement(message.name)
  }

  async #query(text: string): Promise<void> {
    this.#statements.delete('')
    this.#portals.delete('')
    const commands = parseCommands(text)
    if (commands.length === 0) this.#output.push(backend.EMPTY_QUERY)
    const steps = this.#plan(commands, commands.length > 1)
    if (this.#isImplicit) steps.push(...this.#plan([COMMIT], false))
    await this.#run(steps, NO_BINDING, (result) => {
      this.#output.push(result.rowDescription ?? '', result.rows.join(''))
      this.#output.push(backend.commandComplete(result.tag ?? ''))
    })
    await this.#finish()
  }

  async #parse(
    { name, text, parameterTypes }: ParseMessage,
    upcoming: readonly FrontendMessage[],
  ): Promise<void> {
    if (name !== '' && this.#statements.has(name))
      return this.#fail('42P05', `prepared statement "${name}" already exists`)
    const statement = { commands: parsePreparedCommands(text), parameterTypes }
    this.#statements.set(name, statement)
    this.#unparsed = { name, at: this.#output.length }
    this.#output.push(backend.PARSE_COMPLETE)
    if (!isUsedNext(name, upcoming)) await this.#describe(statement)
  }

  async #bind({ portal, statement: name, values, resultFormats }: BindMessage): Promise<void> {
    const statement = this.#statements.get(name)
    if (statement === undefined) return this.#failMissingStatement(name)
    if (portal !== '' && this.#portals.has(portal))
      return this.#fail('42P03', `cursor "${portal}" already exists`)
    this.#portals.set(portal, { ...statement, values, resultFormats, rowsSent: 0 })
    return void this.#output.push(backend.BIND_COMPLETE)
  }

  async #describeStatement(name: string): Promise<void> {
    const statement = this.#statements.get(name)
    if (statement === undefined) return this.#failMissingStatement(name)
    const result = await this.#describe(statement)
    if (result === undefined) return undefined
    const { parameterDescription = backend.NO_PARAMETERS, rowDescription } = result
    return void this.#output.push(parameterDescription, rowDescription ?? backend.NO_DATA)
  }

  async #describePortal(name: string, upcoming: readonly FrontendMessage[]): Promise<void> {
    const portal = this.#portals.get(name)
    if (portal === undefined) return this.#failMissingPortal(name)
    const [next, ...later] = upcoming
    const runsNext = next?.kind === 'execute' && next.portal === name
    const result =
      portal.result ?? (await (runsNext ? this.#runPortal(portal, later) : this.#describe(portal)))
    if (result === undefined) return undefined
    const { rowDescription } = result
    const description = rowDescription && backend.withFormats(rowDescription, portal.resultFormats)
    return void this.#output.push(description ?? backend.NO_DATA)
  }

  async #execute(name: string, rowsMax: number, later: readonly FrontendMessage[]): Promise<void> {
    const portal = this.#portals.get(name)
    if (portal === undefined) return this.#failMissingPortal(name)
    if (portal.commands.length === 0) return void this.#output.push(backend.EMPTY_QUERY)
    const result = portal.result ?? (await this.#runPortal(portal, later))
    if (result === undefined) return undefined
    const { rowsSent } = portal
    const rows = result.rows.slice(rowsSent, rowsMax > 0 ? rowsSent + rowsMax : undefined)
    portal.rowsSent += rows.length
    // The tag of a portal that was read in parts counts only the rows of the last part.
    const { tag = '' } = result
    const lastTag = rowsSent === 0 ? tag : tag.replace(/\d+$/, String(rows.length))
    const isSuspended = rowsMax > 0 && rows.length === rowsMax
    const end = isSuspended ? backend.PORTAL_SUSPENDED : backend.commandComplete(lastTag)
    return void this.#output.push(rows.join(''), end)
  }

  #close({ isPortal, name }: TargetMessage): void {
    if (isPortal) this.#portals.delete(name)
    else this.#statements.delete(name)
    this.#output.push(backend.CLOSE_COMPLETE)
  }

  /** Ends the implicit transaction, if there is one, and reports that the server is ready. */
  async #finish(): Promise<void> {
    if (this.#isImplicit && this.#session.status !== 'idle')
      await this.#run(this.#plan([this.#isSkipping ? ROLLBACK : COMMIT], false), NO_BINDING)
    this.#isImplicit = false
    this.#isSkipping = false
    const { status } = this.#session
    if (status === 'idle') this.#portals.clear()
    this.#output.push(backend.readyForQuery(status))
  }

  /** Returns the descriptions of a statement, or `undefined` if it is invalid. */
  async #describe({
    commands,
    parameterTypes,
  }: PreparedStatement): Promise<WireResult | undefined> {
    const command = commands.at(-1)
    if (command === undefined || hasNoDescription(command)) {
      this.#unparsed = undefined
      return NO_RESULT
    }
    const query = createDescribeQuery(command.text, parameterTypes)
    const { results, error } = await this.#session.exchange([query])
    if (error !== undefined) this.#reportError(error, command)
    this.#unparsed = undefined
    return results[0]
  }

  async #runPortal(
    portal: Portal,
    later: readonly FrontendMessage[],
  ): Promise<WireResult | undefined> {
    if (portal.commands.length === 0) portal.result = NO_RESULT
    const steps = this.#plan(portal.commands, bindsBeforeSync(later))
    await this.#run(steps, portal, (result) => (portal.result = result))
    return portal.result
  }

  /** Adds the BEGIN of each implicit transaction (statements-share-an-implicit-transaction), if `isGrouped`. */
  #plan(commands: readonly Command[], isGrouped: boolean): Step[] {
    const steps: Step[] = []
    const open = this.#isImplicit ? 'implicit' : 'explicit'
    let transaction: Step['transaction'] =
      this.#session.status === 'idle' && !this.#isImplicit ? 'none' : open
    for (const command of commands) {
      const { begins, ends, rollsBackToSavepoint } = classifyStatement(command.text)
      if (isGrouped && transaction === 'none' && !begins && !ends) {
        steps.push({ command: BEGIN, transaction })
        transaction = 'implicit'
      }
      const defaults = this.#session.settings?.findResetDefaults(command.text) ?? new Map()
      for (const each of [this.#deallocate(command), ...createSettingCommands(defaults)])
        steps.push({ command: each, transaction })
      if (begins) transaction = 'explicit'
      else if (ends && !rollsBackToSavepoint && !/\band\s+chain\b/i.test(command.text))
        transaction = 'none'
    }
    this.#isImplicit = transaction === 'implicit'
    return steps
  }

  /** Applies DEALLOCATE to the statements that are kept here, and returns what is left to run. */
  #deallocate(command: Command): Command {
    const { deallocates } = command
    if (deallocates === 'all') this.#statements.clear()
    else if (deallocates && this.#statements.delete(deallocates.name)) return DEALLOCATED
    return command
  }

  /** Runs steps until one fails. `onResult` gets the results that the client is waiting for. */
  async #run(
    steps: readonly Step[],
    binding: Binding,
    onResult?: (result: WireResult) => void,
  ): Promise<void> {
    for (let start = 0; start < steps.length; start += STATEMENTS_PER_TRIP_MAX) {
      const trip = steps.slice(start, start + STATEMENTS_PER_TRIP_MAX)
      const queries = trip.map(({ command }) => toQuery(command, binding))
      const { results, error } = await this.#session.exchange(queries)
      for (const [index, step] of trip.entries()) {
        const result = results[index]
        if (result !== undefined) {
          this.#output.push(...listNotices(step, result))
          if (step.command.isHidden !== true) onResult?.(toClientResult(step.command, result))
        } else if (error !== undefined) {
          this.#isImplicit = step.transaction === 'implicit'
          return this.#reportError(error, step.command)
        }
      }
    }
    this.#unparsed = undefined
  }

  #reportError(error: WireError, { offset, tag, unsupported }: Command): void {
    if (this.#unparsed !== undefined && error.isParsed !== true) {
      this.#statements.delete(this.#unparsed.name)
      this.#output.length = this.#unparsed.at
    }
    this.#unparsed = undefined
    this.#isSkipping = true
    if (unsupported !== undefined) this.#onUnsupported(unsupported)
    const { message, code } = error
    const position = error.position && String(Number(error.position) + offset)
    // The other fields of a replaced statement's error refer to SQL that the client did not send.
    const fields = tag === undefined ? { ...(error as object), position } : { code }
    this.#output.push(...(error.notices ?? []))
    this.#output.push(backend.errorResponse('ERROR', { ...fields, message }))
  }

  async #fail(code: string, message: string): Promise<void> {
    await this.#run(this.#plan([createFailingCommand(code, message)], false), NO_BINDING)
  }

  async #failMissingStatement(name: string): Promise<void> {
    const subject = name === '' ? 'unnamed prepared statement' : `prepared statement "${name}"`
    return this.#fail('26000', `${subject} does not exist`)
  }

  async #failMissingPortal(name: string): Promise<void> {
    return this.#fail('34000', `portal "${name}" does not exist`)
  }
}

/** Returns true if the next messages take the statement to the database anyway (parsing-precedes-the-response). */
function isUsedNext(name: string, [first, second]: readonly FrontendMessage[]): boolean {
  if (first?.kind === 'describe') return !first.isPortal && first.name === name
  if (first?.kind !== 'bind' || first.statement !== name) return false
  if (second?.kind === 'describe') return second.isPortal && second.name === first.portal
  return second?.kind === 'execute' && second.portal === first.portal
}

function bindsBeforeSync(messages: readonly FrontendMessage[]): boolean {
  return messages.find(({ kind }) => kind === 'bind' || kind === 'sync')?.kind === 'bind'
}

/** Converts a command to a query. Only a statement of the client takes the client's parameters. */
export function toQuery(command: Command, binding: Binding = NO_BINDING): Query {
  const { text, subscription, isHidden = false, tag } = command
  const { values, parameterTypes, resultFormats } =
    isHidden || tag !== undefined ? NO_BINDING : binding
  return { text, params: values, shape: { parameterTypes, resultFormats, subscription } }
}

/** Returns the notices that PostgreSQL would send, which knows nothing of hidden statements. */
function listNotices({ command, transaction }: Step, { notices = [] }: WireResult): string[] {
  const { commits, rollsBack } = classifyStatement(command.text)
  if (transaction === 'implicit' && command.isHidden !== true && (commits || rollsBack))
    return [backend.NO_TRANSACTION_WARNING]
  return notices.filter(
    (each) =>
      !(transaction !== 'none' && backend.isNotice(each, WARNINGS.noTransaction)) &&
      !(transaction === 'implicit' && backend.isNotice(each, WARNINGS.alreadyInTransaction)),
  )
}

function toClientResult({ text, tag }: Command, result: WireResult): WireResult {
  if (tag !== undefined) return { ...NO_RESULT, tag }
  if (result.tag !== undefined) return result
  // A control statement can complete before it reaches PostgreSQL, and then has no tag.
  const [keyword = ''] = /^start transaction|^\w+/i.exec(classifyStatement(text).summary) ?? []
  return { ...result, tag: keyword.toUpperCase() }
}
