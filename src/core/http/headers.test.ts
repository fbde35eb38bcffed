/**
 * Tests `header-values-are-validated`: untrusted header values are clamped or rejected before they are used. Each
 * parser is given random input, both almost valid and arbitrary.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isHoldfastError } from '../base/errors/error.ts'
import { DEADLINE_MS_MAX } from '../model/limits.ts'
import { parseTraceparent } from '../telemetry/trace-context.ts'
import { readCriticality } from '../../calls/protocol/criticality.ts'
import { readKey } from './idempotency-key.ts'
import {
  isJson,
  readRetryHint,
  readCaller,
  readDeadlineMs,
  readRetryAfterMs,
  RETRY_AFTER_MS_MAX,
} from './headers.ts'

/** Generates unusual numbers, malformed structured fields and arbitrary text. */
const field = fc.oneof(
  fc.bigInt({ min: -(10n ** 30n), max: 10n ** 30n }).map(String),
  fc.double().map(String),
  fc.constantFrom('', ' ', '-0', '+1', '0x10', '1e3', '1_000', '٣', '1;u=2', '?1', '"', '"a', '\\'),
  fc.constantFrom('critical', 'critical;u=', 'critical-plus;u=999', 'CRITICAL', 'never, later'),
  fc.constantFrom('00-0-0-0', `00-${'0'.repeat(32)}-${'0'.repeat(16)}-01`, `ff-${'a'.repeat(32)}`),
  fc.string({ unit: 'binary', maxLength: 200 }),
  fc.string({ maxLength: 20 }).map((text) => text.repeat(1_000)),
)

test('a deadline is between 1 ms and the maximum, or the request is rejected', async () => {
  await fc.assert(
    fc.property(field, (text) => {
      try {
        const ms = readDeadlineMs({ 'holdfast-deadline-ms': text })
        assert.ok(Number.isInteger(ms) && ms >= 1 && ms <= DEADLINE_MS_MAX, `${text}: ${ms}`)
        assert.match(text, /^\d+$/)
      } catch (error) {
        if (!isHoldfastError(error, 'HF_REQUEST_MALFORMED')) throw error
        assert.equal(error.effect, 'none')
        assert.ok(error.message.length < 250, 'the error does not echo a huge header')
      }
    }),
    { numRuns: 1_000 },
  )
})

test('the timeout headers of gRPC, Connect and Envoy are accepted as a deadline', () => {
  const cases = [
    [{ 'grpc-timeout': '250m' }, 250],
    [{ 'grpc-timeout': '2S' }, 2_000],
    [{ 'grpc-timeout': '10u' }, 1],
    [{ 'grpc-timeout': '99999999H' }, DEADLINE_MS_MAX],
    [{ 'connect-timeout-ms': '700' }, 700],
    [{ 'x-envoy-expected-rq-timeout-ms': '15000' }, 15_000],
    [{ 'x-envoy-expected-rq-timeout-ms': '15000', 'holdfast-deadline-ms': '80' }, 80],
    // An invalid value in one of these headers is ignored and does not reject the request.
    [{ 'grpc-timeout': '-1S' }, 5_000],
    [{ 'x-envoy-expected-rq-timeout-ms': '0' }, 5_000],
  ] as const

  for (const [headers, ms] of cases)
    assert.equal(readDeadlineMs(headers), ms, JSON.stringify(headers))
})

test('`Retry-After` is parsed as seconds, or as a date relative to the `Date` header of the response', () => {
  const date = 'Wed, 21 Oct 2015 07:28:00 GMT'

  assert.equal(readRetryAfterMs('120', undefined), 120_000)
  assert.equal(readRetryAfterMs('Wed, 21 Oct 2015 07:28:30 GMT', date), 30_000)
  assert.equal(readRetryAfterMs('Wednesday, 21-Oct-15 07:28:30 GMT', date), 30_000)
  assert.equal(readRetryAfterMs('Wed Oct 21 07:28:30 2015', date), 30_000)
  assert.equal(readRetryAfterMs('Fri Oct  2 07:28:30 2015', 'Fri Oct  2 07:28:00 2015'), 30_000)
  assert.equal(
    readRetryAfterMs('Wed, 21 Oct 2015 07:27:00 GMT', date),
    0,
    'the date is in the past',
  )
  assert.equal(readRetryAfterMs('Wed, 21 Oct 2093 07:28:00 GMT', date), RETRY_AFTER_MS_MAX)
  assert.equal(readRetryAfterMs('Wed, 21 Oct 2015 07:28:30 GMT', undefined), undefined)
})

test('an idempotency key is 1 to 255 printable characters, or the request is rejected', async () => {
  const quoted = fc.string({ maxLength: 300 }).map((text) => `"${text}"`)
  await fc.assert(
    fc.property(fc.oneof(field, quoted), (text) => {
      try {
        assert.match(readKey(text), /^[\x20-\x7e]{1,255}$/)
      } catch (error) {
        if (!isHoldfastError(error)) throw error
        assert.match(error.code, /^HF_IDEMPOTENCY_KEY_(MISSING|INVALID)$/)
      }
    }),
    { numRuns: 1_000 },
  )
})

test('an invalid retry hint, Retry-After, caller, criticality or traceparent is ignored', async () => {
  await fc.assert(
    fc.property(field, (text) => {
      const delayMs = readRetryAfterMs(text, text) ?? 0
      assert.ok(delayMs >= 0 && delayMs <= RETRY_AFTER_MS_MAX, `${text}: ${delayMs}`)
      assert.ok([undefined, 'never', 'elsewhere', 'later'].includes(readRetryHint(text)))
      assert.match(readCaller(text), /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/)
      assert.match(readCriticality(text), /^(critical|sheddable)(-plus)?$/)
      const trace = parseTraceparent(text)
      if (trace !== undefined) assert.match(trace.traceId, /^(?!0{32})[0-9a-f]{32}$/)
      assert.equal(typeof isJson(text), 'boolean')
    }),
    { numRuns: 1_000 },
  )
})
