/**
 * Records the handler and the line of the user's code that sent each statement.
 *
 * A SQL error has no such line in its stack, because it is created when the database responds. The
 * stack of each statement is therefore captured when it is sent.
 */
import {
  type Rows,
  type RowMode,
  type Service,
  type HandlerExecutor,
  copyParams,
  findUserLocation,
  currentContext,
  currentTransaction,
} from 'holdfast/internal'
import type { StepInfo } from '../kernel/trace.ts'
import type { Query } from './transaction-state.ts'

/** A query builder can put many frames between the handler and the executor. */
const FRAMES_MAX = 40

/** For the error of each failed statement, the stack at the time the statement was sent. */
const statementStacks = new WeakMap<object, Error>()

/** The handler that sent a statement. */
export interface Sender {
  readonly text: string
  readonly stack: Error
  readonly context: ReturnType<typeof currentContext>
}

/** A statement is recognized by its array of parameters, which reaches the server unchanged. */
const senders = new WeakMap<readonly unknown[], Sender>()

/** Returns the handler that sent a statement, if one did. A replay has the same sender. */
export function findSender({ text, params }: Query): Sender | undefined {
  const sender = params && senders.get(params)
  return sender?.text === text ? sender : undefined
}

/**
 * Returns the user's line that sent a statement. A query builder that sends it only when it is
 * awaited, as Drizzle does, leaves no such line in the stack.
 */
export function findSenderLine({ stack }: Sender): string | undefined {
  return findOwnLine([stack])
}

/** Returns the first line of the user's code in these stacks, and never a line of a package. */
export function findOwnLine(errors: readonly Error[]): string | undefined {
  const frames = errors.flatMap(({ stack = '' }) => stack.split('\n'))
  return findUserLocation(frames.filter((frame) => !frame.includes('/node_modules/')).join('\n'))
}

/** Returns the handler and the line that sent a statement, or nothing if no handler sent it. */
export function findStatementOrigin(query: Query): StepInfo {
  const sender = findSender(query)
  if (sender === undefined) return {}
  const { context } = sender
  const location = findSenderLine(sender)
  return { operation: context?.operation, traceId: context?.trace.traceId, location }
}

/** Captures the current stack. V8 formats it only if `stack` is read. */
export function captureStack(): Error {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = FRAMES_MAX
  const captured = new Error('captured stack')
  Error.stackTraceLimit = limit
  return captured
}

/** Wraps a service to record the stack from which each SQL statement is sent. */
export function withStatementStacks(service: Service): Service {
  const { db } = service
  return {
    ...service,
    db: { ...db, wrapExecutor: (executor) => db.wrapExecutor(withStackCapture(executor)) },
  }
}

function withStackCapture(executor: HandlerExecutor): HandlerExecutor {
  return {
    '~schema': executor['~schema'],
    defer: (text, original = []) => {
      const params = copyParams(original)
      senders.set(params, { text, stack: captureStack(), context: currentContext() })
      executor.defer(text, params)
    },
    // Returns the original promise, so that tracing does not change the order of execution.
    query: <Row>(text: string, params: readonly unknown[] = [], rowMode?: RowMode) => {
      const stack = captureStack()
      senders.set(params, { text, stack, context: currentContext() })
      // The `catch` below marks a rejection as handled. Skip it once the transaction has ended, so
      // that a rejection that the handler ignores is still reported as unhandled.
      if (currentTransaction() === undefined) return executor.query<Row>(text, params, rowMode)
      const rows: Promise<Rows<Row>> = executor.query<Row>(text, params, rowMode)
      rows.catch((error: unknown) => {
        if (error instanceof Error && !statementStacks.has(error)) statementStacks.set(error, stack)
      })
      return rows
    },
  }
}

/** Returns the stack at the time the statement that failed with `error` was sent. */
export function findStatementStack(error: Error): Error | undefined {
  return statementStacks.get(error)
}

/** Adds the frames from which a failed statement was sent to the stack of its error. */
export function addStatementStack(error: Error): void {
  const sent = statementStacks.get(error)
  if (sent?.stack === undefined) return
  statementStacks.delete(error)
  // The first lines are the placeholder message, `captureStack` and the capturing executor.
  error.stack = [`${error.name}: ${error.message}`, ...sent.stack.split('\n').slice(3)].join('\n')
}
