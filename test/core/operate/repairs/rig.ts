/**
 * A worker whose steps call a vendor with idempotency keys, and an operator who repairs its runs.
 */
import { type Job, startWorker, type Workflow } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../../../support/command-line.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'

/** The options of a workflow whose input is its ID, and whose steps give up at once. */
export const quick = { input: z.string(), id: (id: string) => id, retry: ['1ms'] } as const

/** Applies each effect once for each key. It keeps a key after its effect has been undone. */
export class Vendor {
  /** The effects that stand, in order. */
  readonly effects: string[] = []
  /** Matches the effects whose requests fail. */
  down: RegExp | undefined
  readonly #keys = new Map<string, string>()

  constructor(down?: RegExp) {
    this.down = down
  }

  apply(effect: string) {
    return ({ idempotencyKey }: { readonly idempotencyKey: string }): string => {
      if (this.down?.test(effect)) throw new Error('The vendor returned 503.')
      if (!this.#keys.has(idempotencyKey)) this.effects.push(effect)
      this.#keys.set(idempotencyKey, effect)
      return idempotencyKey
    }
  }

  /** Like `apply`, but an outage loses only the response. */
  applyUnanswered(effect: string) {
    return ({ idempotencyKey }: { readonly idempotencyKey: string }): void => {
      if (!this.#keys.has(idempotencyKey)) this.effects.push(effect)
      this.#keys.set(idempotencyKey, effect)
      if (this.down?.test(effect)) throw new Error('The vendor returned 504.')
    }
  }

  /** Like `apply`, for a pivot that knows that an outage has had no effect. */
  pay(effect: string) {
    return <Ending>(context: { readonly idempotencyKey: string; fail(reason: string): Ending }) =>
      this.down?.test(effect) ? context.fail('503') : this.apply(effect)(context)
  }

  readonly undo = {
    compensate: ({ stepKey }: { readonly stepKey: string }): void => {
      const index = this.effects.indexOf(this.#keys.get(stepKey) ?? '')
      if (index >= 0) this.effects.splice(index, 1)
    },
  }
}

/** Starts a worker on a new database. */
export async function startRepairs(declared: readonly Workflow[], jobs: readonly Job[] = []) {
  const environment = {
    DATABASE_URL: await freshPostgresUrl('workflows'),
    HOLDFAST_LOG_OUTPUT: 'none',
  }
  const worker = await startWorker({
    workflows: declared,
    jobs,
    environment,
    lease: '5m',
  })
  return {
    worker,
    url: environment.DATABASE_URL,
    /** Runs a command in a project that declares other work, and returns all of its output. */
    async cli(command: string): Promise<string> {
      const args = [...command.split(' '), 'test/core/jobs/letters']
      const { out, errors } = await runCli(args, environment)
      return out + errors
    },
    /** Waits until a run has a status. */
    until: (flow: Workflow, id: string, status: string) =>
      eventually(async () => {
        const run = await worker.workflows.get(flow, id)
        return run?.status === status
      }),
    [Symbol.asyncDispose]: () => worker.drain(),
  }
}
