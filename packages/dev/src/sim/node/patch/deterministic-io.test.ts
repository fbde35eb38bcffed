import assert from 'node:assert/strict'
import crypto from 'node:crypto'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { runInProcess } from '../../../../../../test/support/small-world.ts'

test('cryptography on the thread pool gives the real result, after a fixed simulated time', async () => {
  const parameters = {
    message: 'a',
    nonce: 'saltsalt',
    parallelism: 1,
    tagLength: 4,
    memory: 8,
    passes: 1,
  }
  const { publicKey, privateKey } = crypto.generateKeyPairSync('ml-kem-512')
  const { ciphertext, sharedKey } = crypto.encapsulate(publicKey)
  const hash = crypto.argon2Sync('argon2id', parameters)

  const results = await runInProcess(async () => {
    const startedAt = Date.now()
    return [
      crypto.argon2Sync('argon2id', parameters),
      await promisify(crypto.argon2)('argon2id', parameters),
      await promisify(crypto.decapsulate)(privateKey, ciphertext),
      await promisify(crypto.checkPrime)(7n),
      Date.now() - startedAt,
    ]
  })

  assert.deepEqual(results, [hash, hash, sharedKey, true, 3])
})

test('a blob streams its text without a real timer', async () => {
  const blob = new Blob(['a', 'b'])

  // The first releases of Node.js 26 lack the method.
  const text = await runInProcess(async () =>
    Array.fromAsync(Reflect.get(blob, 'textStream')?.call(blob) ?? ['ab']),
  )

  assert.deepEqual(text, ['ab'])
})

test('WebAssembly is compiled without simulated time passing', async () => {
  const emptyModule = Uint8Array.of(0, 97, 115, 109, 1, 0, 0, 0)
  const api = Reflect.get(globalThis, 'WebAssembly')

  const results = await runInProcess(async () => {
    const startedAt = Date.now()
    const { instance } = await api.instantiate(emptyModule)
    const other = await api.instantiate(await api.compile(emptyModule))
    return [instance instanceof api.Instance, other instanceof api.Instance, Date.now() - startedAt]
  })

  assert.deepEqual(results, [true, true, 0])
})
