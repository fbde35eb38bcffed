/**
 * Turns an `Effect` into a step, a transaction, a call or a job that sends its request to the bank.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { HandlerExecutor, WorkflowSteps } from 'holdfast'
import { command, compensation, contract, edge } from 'holdfast/services'
import { z } from 'zod'
import type { WireHandler } from '../../../../src/core/base/world/network.ts'
import type { EndingContext } from '../../../../src/core/model/attempt-ending.ts'
import type { JobReference } from '../../../../src/core/model/jobs/job-client.ts'
import type { BankClient, Response } from './bank.ts'
import type { Request } from './ledger.ts'
import { type Effect, isJobKind, isKeptEffect, type JobKind, SECONDS, wordOf } from './program.ts'

/** The contract of the service that runs the programs. */
export const payments = contract(
  'payments',
  {},
  { principal: z.object({ id: z.string(), tenant: z.string() }) },
)

/** The result of an effect. */
export const Receipt = z.object({ receipt: z.number(), padding: z.string().optional() })
const timeout = `${SECONDS.stepTimeout}s` as const

/** How long the bank promises to keep a key. */
export const keyRetention = `${SECONDS.keyRetention}s` as const

const keyed = {
  input: z.object({
    path: z.string(),
    seen: z.record(z.string(), z.string()),
    receipt: z.number().optional(),
  }),
  output: Receipt,
  idempotencyKey: 'from-caller',
  refuses: { declined: z.null() },
  retention: keyRetention,
} as const

/** The bank as the target of `w.call`. */
export const bankContract = contract('bank', {
  post: command(keyed),
  pay: command(keyed),
  release: compensation('post'),
  refund: command(keyed),
})

const direct = { breaker: false } as const

/** Each attempt is one request, and one program's failures do not affect another's. */
export const toBank = edge(bankContract, {
  only: 'all',
  preset: 'no-retry',
  deadline: timeout,
  ops: { post: direct, pay: direct, release: direct, refund: direct },
})

/** Serves `bankContract`. */
export function serveBank(bank: BankClient): WireHandler {
  return async ({ path, headers, readBody }) => {
    const key = headers['idempotency-key']
    const { status, receipt } = await bank.request({
      ...JSON.parse(Buffer.from(await readBody(Infinity)).toString()),
      action: /release|refund/.test(path) ? 'undo' : 'post',
      ...(path.endsWith('release') ? { key: `release ${key}`, stepKey: key } : { key }),
    })
    const respond = (code: number, body: unknown) => ({
      status: code,
      headers: {
        'content-type': 'application/json',
        'holdfast-undone': String(receipt !== undefined),
      },
      body: Buffer.from(JSON.stringify(body)),
    })
    if (status === 'ok') return respond(200, path.endsWith('release') ? null : { receipt })
    if (status === 'decline' || status === 'abort')
      return respond(422, { refusal: 'declined', data: null })
    if (status === 'unauthorized' || status === 'forbidden')
      return respond(401, { code: 'HF_UNAUTHENTICATED', effect: 'none' })
    return respond(500, { code: 'HF_HANDLER_FAILED', effect: 'unknown' })
  }
}

/** Ends an attempt. A job has no `abort`, and fails instead. */
export function toResult(
  path: string,
  { status, receipt = 0, isFinal, failsOnError }: Response,
  { fail, retryAfter }: EndingContext,
  { isLarge = false, w }: { readonly isLarge?: boolean; readonly w?: EffectSite['w'] } = {},
) {
  if (status === 'ok') return { receipt, padding: 'x'.repeat(isLarge ? 6_000 : 0) }
  if (status === 'error') {
    const message = `The bank is unavailable for ${wordOf(path)}.`
    const error = Object.assign(new Error(message), { code: 'unavailable' })
    if (failsOnError) return fail(error)
    throw error
  }
  if (status === 'busy') return retryAfter('2s')
  if (status === 'throttled') return retryAfter(`${SECONDS.throttled}s`)
  if (w !== undefined && (status === 'abort' || status === 'forbidden'))
    return isFinal ? w.abort('rejected', { final: true }) : w.abort('rejected')
  if (isFinal) return fail('declined', { final: true })
  return fail(status === 'decline' || status === 'abort' ? 'declined' : 'unauthorized')
}

/** Sends a request that counts only if the transaction commits. */
export async function requestIn(
  tx: HandlerExecutor,
  bank: BankClient,
  request: Request,
): Promise<Response> {
  const response = await bank.request(request)
  tx.defer('insert into committed (line) values ($1)', [response.line])
  return response
}

/** Where an effect runs. `describe` returns the state of the function at this moment. */
export interface EffectSite {
  readonly w: Pick<
    WorkflowSteps<typeof payments, HandlerExecutor>,
    'step' | 'transaction' | 'call' | 'child' | 'abort'
  >
  readonly name: string
  readonly bank: BankClient
  readonly jobs: Readonly<Record<JobKind, JobReference<string>>>
  readonly describe: () => Pick<Request, 'path' | 'seen' | 'hasLost'>
}

/** About half of the payouts that keep failing run out of attempts before their keys expire. */
export const PAYOUT_ATTEMPTS = 5

const storage = new AsyncLocalStorage<string>()

const feeOptionsOf = (effect: Effect) =>
  isKeptEffect(effect) ? ({ compensate: false } as const) : {}

/** Returns the engine's own promise for an effect. */
export function startEffect(effect: Effect, site: EffectSite): Promise<unknown> {
  const { path } = site.describe()
  if (isJobKind(effect.via))
    return site.w.child(site.name, site.jobs[effect.via], path, feeOptionsOf(effect))
  if (effect.via.endsWith('call')) return startCall(effect, site)
  return storage.run(path, () => startFunction(effect, site))
}

function startCall({ role, via }: Effect, { w, name, describe }: EffectSite): Promise<unknown> {
  const { path, seen } = describe()
  if (role === 'payout') return w.call(name, toBank.pay, { path, seen }, { pivot: true })
  if (role === 'fee' || via === 'call')
    return w.call(
      name,
      toBank.post,
      { path, seen },
      { compensate: role === 'debit' && toBank.release },
    )
  return w.call(
    name,
    toBank.post,
    { path, seen },
    {
      compensate: {
        call: toBank.refund,
        input: ({ output }) => ({ path, seen, receipt: output.receipt }),
      },
    },
  )
}

function startFunction(effect: Effect, { w, name, bank, describe }: EffectSite): Promise<unknown> {
  const { role, via, isLarge } = effect
  type Context = EndingContext & {
    readonly tx?: HandlerExecutor
    readonly idempotencyKey?: string
    readonly stepKey?: string
    readonly attempt?: number
    readonly output?: { readonly receipt: number } | undefined
  }
  const send = (action: 'post' | 'undo') => async (context: Context) => {
    const { idempotencyKey: key, stepKey, attempt = 1, output } = context
    const request = {
      ...describe(),
      action,
      key,
      stepKey,
      attempt,
      isSingleAttempt: via === 'single attempt',
      receipt: output?.receipt,
      context: storage.getStore() ?? '',
    }
    const response = await (via === 'transaction' && context.tx
      ? requestIn(context.tx, bank, request)
      : bank.request(request))
    return toResult(request.path, response, context, { isLarge, w })
  }
  const options = {
    debit: { compensate: send('undo') },
    payout: { pivot: true } as const,
    fee: feeOptionsOf(effect),
  }[role]
  if (via === 'transaction')
    return w.transaction(name, send('post'), { ...options, timeout: '60s' })
  return w.step(name, send('post'), {
    ...options,
    timeout,
    ...(role === 'payout' && { keyRetention, retry: { maxAttempts: PAYOUT_ATTEMPTS } }),
    ...(via === 'single attempt' && { retry: { maxAttempts: 1 } }),
  })
}
