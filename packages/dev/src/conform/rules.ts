/**
 * The rules of docs/services/reference/wire-protocol.md that a caller can check.
 *
 * A rule counts effects before it judges a response, because a wrong effect is the more serious fault.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  BATCH_MEDIA_TYPE,
  header,
  type Operation,
  readProblem,
  REFUSED_STATUS,
  validate,
  type WireResponse,
} from 'holdfast/internal'
import {
  callersOf,
  compensationOf,
  createId,
  expectFailure,
  expectSuccess,
  inputSchemaOf,
  isSuccess,
  readDoneIds,
  unexpected,
  withHeader,
} from './messages.ts'
import {
  NoResponse,
  NotObserved,
  type ProbeRequest,
  type Target,
  UNDECLARED_CALLER,
  Violation,
} from './target.ts'
import type { Trial } from './trial.ts'

/** Resolves if the service followed the rule. @throws Violation, NotObserved */
export type Rule = (trial: Trial) => Promise<void>

const RACE_ROUNDS = 5
const RACE_COPIES = 8
const INVALID_FIELDS_MAX = 20

/** The body is this late, and a late effect has `settleMs` to appear. */
const EXPIRY = { deadlineMs: 250, delayMs: 1_500, settleMs: 250 }

/** Returns the rules that apply to an operation, by name. */
export function rulesFor(target: Target, operation: Operation): Readonly<Record<string, Rule>> {
  const common = {
    success,
    'invalid-input': invalidInput,
    'undeclared-caller': undeclaredCaller,
    'client-certificate': clientCertificate,
  }
  if (operation.kind === 'event')
    return {
      ...common,
      'redelivered-event': duplicate,
      'concurrent-event': concurrent,
      'event-batch': eventBatch,
    }
  const key = operation.kind === 'command' ? operation.idempotencyKey : undefined
  const canRefuse = Object.keys(operation.refuses).length > 0
  const canUndo = compensationOf(target, operation) !== undefined
  return {
    ...common,
    'expired-deadline': expiredDeadline,
    ...(canRefuse && { 'business-error': businessError }),
    ...(key && {
      'duplicate-key': duplicate,
      'concurrent-key': concurrent,
      'reused-key': reusedKey,
    }),
    ...(key === 'from-caller' && !('isKeyOptional' in operation) && { 'missing-key': missingKey }),
    ...(canUndo && {
      compensation,
      'overtaking-compensation': overtakingCompensation,
      'concurrent-compensation': concurrentCompensation,
    }),
    ...(canUndo && canRefuse && { 'compensated-error': compensatedError }),
  }
}

async function success(trial: Trial): Promise<void> {
  await trial.succeed(await trial.request())
  await trial.expectEffects(1, 'a successful request')
}

async function invalidInput(trial: Trial): Promise<void> {
  const isEvent = trial.operation.kind === 'event'
  const request = await trial.request()
  const sent = JSON.parse(request.body)
  const input = isEvent ? sent.data : sent
  const fields = Object.keys(typeof input === 'object' ? { ...input } : {}).slice(
    0,
    INVALID_FIELDS_MAX,
  )
  let isTried = false
  for (const field of [...fields, undefined]) {
    const data = field === undefined ? [true] : { ...input, [field]: [true] }
    if ((await validate(inputSchemaOf(trial.operation), data)).issues === undefined) continue
    isTried = true
    const what = `a request with [true] as ${field === undefined ? 'its input' : `'${field}'`}`
    const response = await trial.send({
      ...request,
      body: JSON.stringify(isEvent ? { ...sent, data } : data),
    })
    await trial.expectEffects(0, what)
    expectFailure(isEvent ? 'HF_EVENT_INVALID' : 'HF_INPUT_INVALID', response, what)
  }
  if (!isTried) throw new NotObserved('the schema accepts every input that was tried')
}

async function undeclaredCaller(trial: Trial): Promise<void> {
  const request = withHeader(await trial.request(), header.caller, UNDECLARED_CALLER)
  await expectDenial(trial, { ...request, identity: UNDECLARED_CALLER }, 'an undeclared caller')
}

async function clientCertificate(trial: Trial): Promise<void> {
  if (!trial.target.usesTls) throw new NotObserved('it needs an https:// address')
  const request = await trial.request()
  await expectDenial(trial, { ...request, identity: undefined }, 'a caller without a certificate')
  await expectDenial(
    trial,
    { ...request, identity: UNDECLARED_CALLER },
    `a caller that claims to be '${request.identity}' with another certificate`,
  )
}

async function expectDenial(trial: Trial, request: ProbeRequest, what: string): Promise<void> {
  const response = await trial.send(request).catch((error: unknown) => {
    if (trial.target.usesTls && error instanceof NoResponse && error.isClosedByServer)
      return undefined
    throw error
  })
  await trial.expectEffects(0, what)
  if (response !== undefined && ![401, 403].includes(response.status))
    throw unexpected(what, response, '403')
  // A service that has crashed also closes connections.
  await success(await trial.startAnother())
}

/** A deadline is relative, so it cannot be sent expired. It expires while the body is withheld. */
async function expiredDeadline(trial: Trial): Promise<void> {
  const { deadlineMs, delayMs, settleMs } = EXPIRY
  const what = `a request with a deadline of ${deadlineMs} ms, whose body took ${delayMs} ms,`
  const request = await trial.request()
  let delay: Promise<void> | undefined
  const response = await trial.send({
    ...withHeader(request, header.deadline, String(deadlineMs)),
    beforeLastByte: async () => (delay = trial.sleep(delayMs)),
  })
  await delay
  await trial.sleep(settleMs)
  await trial.expectEffects(0, what)
  expectFailure('HF_DEADLINE_EXPIRED', response, what)
  await expectSuccess(trial.operation, await trial.send(request), 'the retry of an expired request')
  await trial.expectEffects(1, 'the retry of an expired request')
}

async function businessError(trial: Trial): Promise<void> {
  await sendRefused(trial)
}

async function sendRefused(trial: Trial): Promise<ProbeRequest> {
  const { operation, refusedInput: input } = trial.probe
  if (input === undefined) throw new NotObserved('the probe has no `refusedInput`')
  const request = await trial.request({ input })
  const response = await trial.send(request)
  if (isSuccess(response)) throw new NotObserved("the probe's `refusedInput` succeeded")
  await trial.expectEffects(0, 'a refused request')
  const { refusal, data } = readProblem(response) ?? {}
  const declared = Object.entries(operation.kind === 'event' ? {} : operation.refuses)
  const [, schema] = declared.find(([name]) => name === refusal) ?? []
  if (response.status !== REFUSED_STATUS || !schema || (await validate(schema, data)).issues)
    throw unexpected(
      'a refused request',
      response,
      '422 with a `refusal` and `data` that the contract declares',
    )
  return request
}

async function duplicate(trial: Trial): Promise<void> {
  const request = await trial.request()
  const output = await trial.succeed(request)
  // Otherwise it would be enough to remember the latest request, or to compute the output again.
  await trial.succeed(await trial.request())
  const response = await trial.send(request)
  await trial.expectEffects(2, 'two requests and a repeat of the first')
  if (!isDeepStrictEqual(await expectSuccess(trial.operation, response, 'a repeat'), output))
    throw unexpected('a repeat', response, 'the output of the first response')
}

async function concurrent(trial: Trial): Promise<void> {
  const what = 'a concurrent copy'
  for (let round = 1; round <= RACE_ROUNDS; round += 1) {
    const request = await trial.request()
    const responses = await trial.sendTogether(Array.from({ length: RACE_COPIES }, () => request))
    if (responses.every((each) => readProblem(each)?.refusal !== undefined))
      throw new NotObserved(`the probe's input must succeed ${RACE_ROUNDS} times for one subject`)
    await trial.expectEffects(round, `${RACE_COPIES} concurrent copies of request ${round}`)
    const outputs = await Promise.all(
      responses.map(async (each) => expectSuccess(trial.operation, each, what)),
    )
    if (outputs.some((each) => !isDeepStrictEqual(each, outputs[0])))
      throw new Violation('concurrent copies of a request received different outputs')
  }
}

async function reusedKey(trial: Trial): Promise<void> {
  const what = 'a used key with another input'
  const id = createId(trial.target)
  const other = await trial.startAnother()
  const [first, second] = [await other.request({ id }), await trial.request({ id })]
  if (first.body === second.body || first.headers[header.key] !== second.headers[header.key])
    throw new NotObserved('one `id` with two subjects must give two inputs with the same key')
  await other.succeed(first)
  const response = await trial.send(second)
  await trial.expectEffects(0, what)
  expectFailure('HF_IDEMPOTENCY_KEY_MISMATCH', response, what)
}

async function missingKey(trial: Trial): Promise<void> {
  const request = await trial.request()
  const { [header.key]: _, ...headers } = request.headers
  const response = await trial.send({ ...request, headers })
  await trial.expectEffects(0, 'a request without a key')
  expectFailure('HF_IDEMPOTENCY_KEY_MISSING', response, 'a request without a key')
}

async function compensation(trial: Trial): Promise<void> {
  const request = await trial.request()
  // This effect must remain, which also shows a second undo that stops at zero.
  await trial.succeed(await trial.request())
  await trial.succeed(request)
  for (const what of ['the compensation of one of two calls', 'a repeated compensation'])
    await compensate(trial, request, { what, effects: 1, isUndone: true })
  await expectCanceled(trial, request, 1)
}

async function overtakingCompensation(trial: Trial): Promise<void> {
  const request = await trial.request()
  await compensate(trial, request, {
    what: 'a compensation before its call',
    effects: 0,
    isUndone: false,
  })
  await expectCanceled(trial, request, 0)
}

async function compensatedError(trial: Trial): Promise<void> {
  const what = 'the compensation of a refused call'
  await compensate(trial, await sendRefused(trial), { what, effects: 0, isUndone: false })
}

async function concurrentCompensation(trial: Trial): Promise<void> {
  const what = 'a call that raced with its compensation'
  for (let round = 1; round <= RACE_ROUNDS; round += 1) {
    const request = await trial.request()
    const undo = toCompensation(trial, request)
    const [response, ...others] = await trial.sendTogether([request, undo, undo])
    await trial.expectEffects(0, what)
    const hasSucceeded = response !== undefined && isSuccess(response)
    if (response && !hasSucceeded) expectFailure('HF_IDEMPOTENCY_KEY_CANCELLED', response, what)
    for (const each of others)
      await expectUndone(trial, each, hasSucceeded, 'a concurrent compensation')
  }
}

function toCompensation(trial: Trial, request: ProbeRequest): ProbeRequest {
  const undo = compensationOf(trial.target, trial.operation)
  if (undo === undefined || !callersOf(trial.target, undo).includes(request.identity ?? ''))
    throw new NotObserved('no caller declares both the command and its compensation')
  return { ...request, path: `/${undo.contract}/${undo.name}` }
}

async function compensate(
  trial: Trial,
  request: ProbeRequest,
  { what, effects, isUndone }: { what: string; effects: number; isUndone: boolean },
): Promise<void> {
  const response = await trial.send(toCompensation(trial, request))
  await trial.expectEffects(effects, what)
  await expectUndone(trial, response, isUndone, what)
}

async function expectUndone(
  { target, operation }: Trial,
  response: WireResponse,
  isUndone: boolean,
  what: string,
): Promise<void> {
  await expectSuccess(compensationOf(target, operation) ?? operation, response, what)
  if (response.headers[header.undone] !== String(isUndone))
    throw unexpected(what, response, `the header ${header.undone}: ${isUndone}`)
}

async function expectCanceled(trial: Trial, request: ProbeRequest, effects: number): Promise<void> {
  const what = 'a call that arrived after its compensation'
  const response = await trial.send(request)
  await trial.expectEffects(effects, what)
  expectFailure('HF_IDEMPOTENCY_KEY_CANCELLED', response, what)
}

async function eventBatch(trial: Trial): Promise<void> {
  const what = 'a batch with one redelivered event between two new ones'
  const known = await trial.request()
  await trial.succeed(known)
  const events = [await trial.request(), known, await trial.request()]
  const body = `[${events.map((each) => each.body).join(',')}]`
  const batch = withHeader(known, header.contentType, BATCH_MEDIA_TYPE)
  const response = await trial.send({ ...batch, body })
  await expectSuccess(trial.operation, response, what)
  await trial.expectEffects(3, what)
  if ((await validate(inputSchemaOf(trial.operation), [true])).issues !== undefined)
    await partialBatch(trial, batch)
}

/** Sends the known event of `batch`, a new one, an invalid one and another new one, all with one ordering key. */
async function partialBatch(trial: Trial, batch: ProbeRequest): Promise<void> {
  const what = 'a batch with an invalid event'
  const [known, before, behind] = [batch, await trial.request(), await trial.request()].map(
    ({ body }) => JSON.parse(body),
  )
  const invalid = { ...before, id: createId(trial.target), data: [true] }
  const subject = known.subject ?? known.id
  const events = [known, before, invalid, behind].map((each) => ({ ...each, subject }))
  const response = await trial.send({ ...batch, body: JSON.stringify(events) })
  if (isSuccess(response))
    throw unexpected(what, response, 'a failure, because a success deletes all of its events')
  const ids = events.map(({ id }) => id)
  const done = readDoneIds(response, ids, what)
  if (done.has(invalid.id) || done.has(behind.id) || (done.has(before.id) && !done.has(known.id)))
    throw new Violation(
      `in the results of ${what}, that event or one behind an unfinished event of its subject is done`,
    )
  if (done.has(before.id)) await trial.expectEffects(4, `${what}, in which one new event is done,`)
}
