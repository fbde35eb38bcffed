import assert from 'node:assert/strict'
import crypto, { constants } from 'node:crypto'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { runInProcess, smallWorld } from '../../../../../../test/support/small-world.ts'

const DATA = Buffer.from('message')

const rsa = crypto.generateKeyPairSync('rsa', { modulusLength: 1_024 })

/** Returns the result of a run, after checking that another run of the seed has the same one. */
async function repeat<T>(work: () => T): Promise<Awaited<T>> {
  const result = await runInProcess(work)
  assert.deepEqual(await runInProcess(work), result)
  return result
}

test('an ECDSA signature is valid, and depends only on the seed', async () => {
  for (const namedCurve of ['P-256', 'P-384', 'P-521', 'secp256k1']) {
    const { privateKey, publicKey } = crypto.generateKeyPairSync('ec', { namedCurve })
    const pem = privateKey.export({ type: 'pkcs8', format: 'pem' })
    const dsaEncoding = 'ieee-p1363'

    const [der, raw] = await repeat(
      async () =>
        [
          crypto.createSign('RSA-SHA512').update('mess').update('age').sign(pem, 'hex'),
          await promisify(crypto.sign)(null, DATA, { key: privateKey, dsaEncoding }),
        ] as const,
    )

    assert.ok(crypto.verify('sha512', DATA, publicKey, Buffer.from(der, 'hex')), namedCurve)
    assert.ok(crypto.verify('sha256', DATA, { key: publicKey, dsaEncoding }, raw), namedCurve)
  }
})

test('an RSA signature is valid with each padding, and depends only on the seed', async () => {
  const padding = constants.RSA_PKCS1_PSS_PADDING
  const { RSA_PSS_SALTLEN_DIGEST } = constants

  for (const options of [{}, { padding }, { padding, saltLength: RSA_PSS_SALTLEN_DIGEST }]) {
    const signature = await repeat(() =>
      crypto.sign('sha256', DATA, { key: rsa.privateKey, ...options }),
    )

    assert.ok(crypto.verify('sha256', DATA, { key: rsa.publicKey, ...options }, signature))
  }
})

test('an RSA ciphertext can be decrypted, and depends only on the seed', async () => {
  const oaep = { oaepHash: 'sha256', oaepLabel: Buffer.of(1) }

  for (const options of [{}, oaep, { padding: constants.RSA_PKCS1_PADDING }]) {
    const ciphertext = await repeat(() =>
      crypto.publicEncrypt({ key: rsa.publicKey, ...options }, DATA),
    )

    assert.deepEqual(crypto.privateDecrypt({ key: rsa.privateKey, ...options }, ciphertext), DATA)
  }
})

test('the signatures and ciphertexts of Web Crypto are valid, and depend only on the seed', async () => {
  const { subtle } = crypto
  const ecdsa = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const signer = await subtle.generateKey(ecdsa, false, ['sign', 'verify'])
  const oaep = { name: 'RSA-OAEP', hash: 'SHA-256' }
  const publicKey = rsa.publicKey.toCryptoKey(oaep, false, ['encrypt', 'wrapKey'])
  const secret = await subtle.importKey('raw', DATA, { name: 'HMAC', hash: 'SHA-256' }, true, [
    'sign',
  ])

  const signature = await repeat(async () => subtle.sign(ecdsa, signer.privateKey, DATA))
  const ciphertext = await repeat(async () => subtle.encrypt(oaep, publicKey, DATA))
  const wrapped = await repeat(async () => subtle.wrapKey('raw', secret, publicKey, oaep))

  assert.ok(await subtle.verify(ecdsa, signer.publicKey, signature, DATA))
  const key = { key: rsa.privateKey, oaepHash: 'sha256' }
  assert.deepEqual(crypto.privateDecrypt(key, Buffer.from(ciphertext)), DATA)
  assert.deepEqual(crypto.privateDecrypt(key, Buffer.from(wrapped)), DATA)
})

test('a randomized signature of another scheme fails the run', async () => {
  const { privateKey } = crypto.generateKeyPairSync('ml-dsa-44')
  const world = smallWorld({ a: () => void crypto.sign(null, DATA, privateKey) })

  await world.run(1)

  assert.match(world.violations.join(), /made a signature that the seed does not determine/)
})
