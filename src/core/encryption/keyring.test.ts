import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualWorld } from '../../../test/support/manual-world.ts'
import { isCiphertext } from './ciphertext.ts'
import { Keyring } from './keyring.ts'
import type { EncryptionKeys } from './keys.ts'

const [OLD, NEW] = [Buffer.alloc(32, 251), Buffer.alloc(32, 2)]
const ring = (encryptionKeys: EncryptionKeys): Keyring => new Keyring({ encryptionKeys })
const stored = ring(OLD).encrypt('"é"', 'here')

test('a key works in each form in which people paste it', () => {
  const [base64, hex] = [OLD.toString('base64'), OLD.toString('hex')]
  const lists = [`none, ${hex}`, `["${NEW.toString('base64')}","${base64}"]`, [NEW, base64]]
  const forms = [`${base64}\n`, ` "${hex.toUpperCase()}"\r\n`, OLD.toString('base64url'), ...lists]
  for (const each of forms) assert.equal(ring(each).decrypt(stored, ['here'], 'it'), '"é"')
})

test('an invalid key is refused with its cause, and is not quoted', () => {
  const cases: [EncryptionKeys, string][] = [
    [' ', '`encryptionKeys` is empty'],
    [[], '`encryptionKeys` has no key'],
    [[OLD, undefined], 'key 2 of `encryptionKeys` is empty'],
    ['ab'.repeat(16), '`encryptionKeys` has 16 bytes in hexadecimal, but a key must have 32'],
    ['xy'.repeat(16), '`encryptionKeys` has 24 bytes in Base64, but a key must have 32'],
    ['hunter2!', '`encryptionKeys` is neither Base64 nor hexadecimal'],
  ]
  for (const [keys, detail] of cases) assert.throws(() => ring(keys), { detail })
})

test('a ciphertext decrypts only unchanged, in its own place and with its key', () => {
  const failed = { code: 'HF_DECRYPTION_FAILED' }
  assert.throws(() => ring(OLD).decrypt(stored, ['there'], 'it'), failed)
  assert.throws(() => ring(NEW).decrypt(stored, ['here'], 'it'), { code: 'HF_KEY_MISSING' })
  const [data = ''] = JSON.parse(stored).slice(-1)
  for (let at = 0; at < Buffer.from(data, 'base64').length; at += 1) {
    const bytes = Buffer.from(data, 'base64').map((each, index) => each ^ Number(index === at))
    for (const changed of [Buffer.from(bytes), Buffer.from(data, 'base64').subarray(0, at)]) {
      const text = stored.replace(data, changed.toString('base64'))
      assert.throws(() => ring(OLD).decrypt(text, ['here'], 'it'), failed)
    }
  }
})

test('a value that equals a ciphertext is not taken for one', () => {
  assert.ok(isCiphertext(stored))
  for (const value of [stored, JSON.parse(stored)]) assert.ok(!isCiphertext(JSON.stringify(value)))
})

test('the key service is asked again only after it has failed', async () => {
  const { timers } = new ManualWorld()
  let calls = 0
  const keyring = ring(async () => ((calls += 1) === 1 ? Promise.reject(new Error('down')) : OLD))
  await assert.rejects(async () => keyring.load(timers), { code: 'HF_KEY_MISSING' })
  await Promise.all([keyring.load(timers), keyring.load(timers)])
  await keyring.load(timers)
  assert.deepEqual([calls, keyring.decrypt(stored, ['here'], 'it')], [2, '"é"'])
})
