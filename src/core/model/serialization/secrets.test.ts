import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { holdsSecret } from './secrets.ts'

const isSecret = (name: string, value: unknown = '1234'): boolean =>
  holdsSecret(z.object({ users: z.array(z.object({ [name]: z.unknown() })) }), {
    users: [{ [name]: value }],
  })

test('passwords, PINs and card numbers are recognized in any spelling and at any depth', () => {
  const names = 'password newPassword old_password pwd PIN pinCode cvv2 cardNumber client-secret'

  assert.deepEqual(
    names.split(' ').filter((name) => !isSecret(name)),
    [],
  )
  assert.ok(isSecret('card', '4242 4242 4242 4242'))
  assert.ok(isSecret('creditCard', { number: '4242424242424242' }))
})

test('tokens, flags and similar names are not secrets', () => {
  const names = 'token cardToken shipping passenger pinId secretName card'

  assert.deepEqual(
    names.split(' ').filter((name) => isSecret(name)),
    [],
  )
  assert.equal(isSecret('pin', true), false)
})

test('only-schema-fields-are-secret: a field that the schema does not declare is ignored', () => {
  assert.equal(holdsSecret(z.looseObject({}), { password: 'a' }), false)
  assert.equal(holdsSecret(z3.object({}), { password: 'a' }, {}), false)
  assert.equal(holdsSecret(z3.object({ password: z3.string() }), { password: 'a' }), true)
})
