/**
 * Runs the steps of several sessions in a given order, as PostgreSQL's isolation tester does. The same
 * code runs as a simulated program and against a plain server.
 */
import pg from 'pg'

/** SQL that one session sends as one query. */
export interface Step {
  readonly session: string
  readonly sql: string
}

/** Statements that run on a connection of their own, and then steps in order. */
export interface Schedule {
  readonly setup: readonly string[]
  readonly steps: readonly Step[]
  readonly teardown?: string | undefined
}

/** What happened to each step, and the indexes of the steps in the order in which they ended. */
export interface Outcome {
  /** The rows as text, or the SQLSTATE. A step that never ended has none. */
  readonly results: readonly (string | null)[]
  readonly waited: readonly boolean[]
  readonly order: readonly number[]
}

/** What differs between a plain server and a simulated one. */
export interface Environment {
  readonly config: pg.ClientConfig
  /** How long a step may run before it is examined, in ms. */
  readonly pauseMs: number
  /** Returns true if a step that is still running waits for another session. */
  readonly isBlocked: (control: pg.Client, pid: number, pids: readonly number[]) => Promise<boolean>
}

/** The number of pauses after which a session that is still waiting ends the schedule. */
const PAUSES_MAX = 20

const AS_TEXT = { getTypeParser: () => String }

/** Runs a schedule. It ends early at a step whose session is still waiting. */
export async function runSchedule(schedule: Schedule, environment: Environment): Promise<Outcome> {
  const { steps } = schedule
  const control = await connect(environment)
  for (const sql of schedule.setup) await control.query(sql)
  const sessions = new Map<string, pg.Client>()
  for (const { session } of steps)
    sessions.set(session, sessions.get(session) ?? (await connect(environment)))
  const [results, waited] = [steps.map((): string | null => null), steps.map(() => false)]
  const order: number[] = []
  const current = { index: 0, position: 0 }
  const running = new Map<pg.Client, Promise<unknown>>()
  const pids = Array.from(sessions.values(), pidOf)
  const pause = async (): Promise<unknown> =>
    Promise.race([
      Promise.all(running.values()),
      new Promise((resolve) => setTimeout(resolve, environment.pauseMs)),
    ])
  const settle = async (): Promise<void> => {
    for (let before = -1; running.size > 0 && before !== order.length;) {
      before = order.length
      await pause()
      for (const client of running.keys())
        if (!(await environment.isBlocked(control, pidOf(client), pids))) before = -1
    }
  }
  for (const [index, { session, sql }] of steps.entries()) {
    const client = sessions.get(session)
    if (client === undefined) break
    for (let pauses = 0; running.has(client) && pauses < PAUSES_MAX; pauses += 1) await pause()
    if (running.has(client)) break
    Object.assign(current, { index, position: order.length })
    const finish = (result: string): void => {
      results[index] = result
      // A step that ends a wait precedes the waiter, whichever response arrives first.
      order.splice(index === current.index ? current.position : order.length, 0, index)
      running.delete(client)
    }
    running.set(
      client,
      client.query({ text: sql, rowMode: 'array' }).then(formatResult, formatError).then(finish),
    )
    await settle()
    waited[index] = running.has(client)
  }
  const outcome = structuredClone({ results, waited, order })
  await Promise.all(Array.from(sessions.values(), async (client) => client.end()))
  if (schedule.teardown !== undefined) await control.query(schedule.teardown)
  await control.end()
  return outcome
}

async function connect({ config }: Environment): Promise<pg.Client> {
  const client = new pg.Client({ ...config, types: AS_TEXT }).on('error', () => {})
  await client.connect()
  return client
}

function pidOf(client: pg.Client): number {
  return Number(Reflect.get(client, 'processID'))
}

function formatResult(result: pg.QueryArrayResult | pg.QueryArrayResult[]): string {
  return [result]
    .flat()
    .map(({ command, rowCount, rows }) =>
      rows.length > 0 ? rows.join(' ') : `${command} ${rowCount ?? ''}`.trim(),
    )
    .join('; ')
}

function formatError(error: Error & { readonly code?: string }): string {
  return `error ${error.code ?? error.message}`
}
