/**
 * The service that runs generated programs, in three releases. Release 2 changes steps, and cannot read some events.
 * Release 3 is the documented repair, and renames the workflows. Both have a refinement that stored inputs fail.
 */
import assert from 'node:assert/strict'
import { job, workflow } from 'holdfast'
import { service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { assembleHost } from '../../../../src/serve/assemble-host.ts'
import type { World } from '../../../../src/core/base/world/world.ts'
import type { ConnectionPool } from '../../../../src/core/db/connection.ts'
import type { ServiceHost } from '../../../../src/services/host/host.ts'
import { ManualNetwork } from '../../../support/manual-world.ts'
import type { BankClient } from './bank.ts'
import {
  bankContract,
  keyRetention,
  payments,
  Receipt,
  requestIn,
  serveBank,
  toBank,
  toResult,
} from './effects.ts'
import { Interpreter } from './interpreter.ts'
import type { Seen } from './ledger.ts'
import { type Run, SECONDS } from './program.ts'
import { isInSpareReplay } from './spare-replays.ts'
import { workOf } from '../../../../src/services/context/service-work.ts'
import type { Keyring } from '../../../../src/core/encryption/keyring.ts'

/** The retries of every step without its own. */
export const RETRY = { maxAttempts: 3, maxDelay: '8s', maxDuration: '20s' } as const

const database = sql({ migrations: new URL('./', import.meta.url) })
const unused = (): never => assert.fail('`serveBank` answers instead')
const bankService = service(bankContract, database, {
  handlers: { post: unused, pay: unused, release: unused, refund: unused },
})

/** Declares one release. Clients have release 0, whose schemas do not have defaults yet. */
export function declareRelease(
  release: number,
  bank: BankClient,
  { random }: Pick<World, 'random'>,
) {
  const nonce =
    release === 0
      ? z.number().optional()
      : z.number().default(() => Math.floor(random.float() * 1e6))
  const event = z.object({ number: z.number(), nonce })
  const memo = z
    .string()
    .refine(() => release < 2)
    .optional()
  const limits = { retry: RETRY, keyRetention, concurrency: { perInstance: 100 } }
  const declareJob = (name: string, maxAttempts: number, refunds: boolean) =>
    job(payments, database, {
      name,
      input: z.string(),
      result: Receipt,
      ...limits,
      retry: maxAttempts === 1 ? { maxAttempts } : RETRY,
      async run(context) {
        const { input: path, idempotencyKey: key } = context
        return toResult(
          path,
          await bank.request({
            action: 'post',
            path,
            key,
            isSingleAttempt: maxAttempts === 1,
            seen: {},
          }),
          context,
        )
      },
      ...(refunds && {
        onFailed: ({ tx, input: path, isOutcomeUnknown }) =>
          requestIn(tx, bank, { action: 'refund', path: String(path), isOutcomeUnknown, seen: {} }),
      }),
    })
  const jobs = {
    job: declareJob('fee', RETRY.maxAttempts, false),
    'refunding job': declareJob('refundingFee', RETRY.maxAttempts, true),
    'single job': declareJob('singleFee', 1, true),
  }
  const declare = (name: Run['workflow']) =>
    workflow(payments, database, {
      name: release === 3 ? `${name}Payment` : name,
      storedName: name,
      input: z.object({
        id: z.string(),
        run: z.string(),
        cycle: z.number(),
        seen: z.record(z.string(), z.string()),
        nonce,
        memo,
      }),
      id: ({ id }) => id,
      events: {
        approval: event,
        hold: release === 2 ? event.extend({ reason: z.string() }) : event,
      },
      ...limits,
      ...(name === 'timed' && { deadline: `${SECONDS.runTimeout}s` as const }),
      ...(name === 'notifying' && {
        onCompensated: ({ tx, id, principal }) =>
          requestIn(tx, bank, { action: 'notify', path: `${principal?.tenant}/${id}`, seen: {} }),
      }),
      run: (w, input): Promise<Seen> =>
        new Interpreter(w, input, { release, bank, jobs, workflowOf }).execute(),
    })
  const workflows = {
    plain: declare('plain'),
    notifying: declare('notifying'),
    timed: declare('timed'),
  }
  const workflowOf = (run: Run) => workflows[run.workflow]
  const declared = service(payments, database, {
    uses: [toBank],
    handlers: {},
    jobs: Object.values(jobs),
    workflows: Object.values(workflows),
  })
  const programs = system('programs', { services: [declared, bankService] })
  return { workflowOf, jobs, service: declared, system: programs, work: workOf(programs, declared) }
}

/** Starts a worker. @throws HF_WORKFLOW_RELEASE_REFUSED */
export async function startRelease(
  release: number,
  remote: BankClient,
  world: World,
  connections: ConnectionPool,
  keyring?: Keyring,
): Promise<ServiceHost> {
  const bank: BankClient = {
    note: (...note) => void (isInSpareReplay() || remote.note(...note)),
    async request(request) {
      const response = await remote.request(request)
      // Virtual time cannot pass while others wait for a transaction.
      if (response.delaySeconds > 0 && request.key !== undefined)
        await new Promise<void>((resolve) =>
          world.timers.after(response.delaySeconds * 1_000, resolve),
        )
      return response
    },
  }
  const network = new ManualNetwork()
  await network.listen({ host: 'bank', port: 1 }, serveBank(bank))
  const host = assembleHost({
    ...declareRelease(release, bank, world),
    world: { ...world, network },
    keyring,
    connections,
    worker: { name: 'worker', release: `v${release}`, leaseMs: 5_000 },
    shutdownGraceMs: 1_000,
    migrations: [{ number: 1, name: 'committed', sql: 'create table committed (line int)' }],
    resolve: (target) => `http://${target}:1`,
    onTelemetry(event) {
      if (event.type === 'workflow' && event.change === 'event-left-over')
        bank.note('warned', event.id.replace(/^@/, ''), '')
    },
  })
  await host.start()
  return host
}
