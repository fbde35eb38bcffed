import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deriveIdempotencyKey } from 'holdfast'
import {
  describeHttpCall,
  describeMethodCall,
  listRepeatedCalls,
  type VendorCall,
} from './vendor-calls.ts'

function call(description: string, text = '{"cents":500}'): VendorCall {
  const [vendor = '', method = '', path = ''] = description.split(' ')
  const request = Object({ method, path, headers: {}, body: Buffer.from(text) })
  return { ...describeHttpCall(vendor, request), place: Object({}), output: {}, isAccepted: true }
}

const charge = (): VendorCall => call('bank POST /charges')
const mail = (): VendorCall => call('mail POST /send')
const forget = (): VendorCall => call('bank DELETE /carts/7')
const put = (body?: string): VendorCall => call(`bank PUT /items/${crypto.randomUUID()}`, body)

function listRepeats(actual: VendorCall[], ...references: VendorCall[][]): readonly string[] {
  return listRepeatedCalls(actual, references, { wasResent: false }).map(({ name }) => name)
}

test('every repeated call is listed, unless one of the right results has it as often', () => {
  const actual = [charge(), mail(), charge(), mail()]

  assert.deepEqual(listRepeats(actual, [charge(), mail()]), [
    'bank POST /charges',
    'mail POST /send',
  ])
  assert.deepEqual(listRepeats(actual, [charge()], [mail(), mail()]), ['bank POST /charges'])
})

test('only a reversal at the same vendor, which no right result has, undoes a repeat', () => {
  const twice = [charge(), charge()]

  assert.deepEqual(listRepeats([...twice, call('bank POST /refunds')], [charge()]), [])
  assert.equal(listRepeats([...twice, call('shop POST /refunds')], [charge()]).length, 1)
  assert.equal(listRepeats([...twice, forget()], [charge(), forget()]).length, 1)
})

test('a refund that is repeated does not undo itself', () => {
  const refunds = [call('bank POST /refunds'), call('bank POST /refunds')]

  assert.equal(listRepeats(refunds).length, 1)
  assert.equal(listRepeats(refunds, []).length, 1)
})

test('a PUT under a new name is a repeat if it has JSON, but not if it has a file', () => {
  assert.deepEqual(listRepeats([put(), put()], [put()]), ['bank PUT /items/:id'])
  assert.deepEqual(listRepeats([put('GIF89a'), put('GIF89a')], [put('GIF89a')]), [])
})

test('a key from deriveIdempotencyKey is recognized, whatever its parameter is named', () => {
  const jobId = '0199c82c-c000-7000-8000-000000000001'
  const key = deriveIdempotencyKey(jobId, 'refund')
  const refund = { path: ['bank', 'refund'], source: '(order, token) => {}', args: ['o1', key] }

  assert.equal(describeMethodCall(refund, [jobId]).key, key)
})
