import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readAdminConfig } from './admin-config.ts'

const SECRET = 's'.repeat(32)
const VALID = { HOLDFAST_ADMIN_PORT: '9000', HOLDFAST_ADMIN_TOKEN: SECRET }

function problemsOf(environment: Record<string, string>): string {
  const problems: string[] = []
  readAdminConfig({ ...VALID, ...environment }, problems)
  return problems.join('; ')
}

test('the admin port is off unless it is set, and then listens on the loopback interface', () => {
  assert.equal(readAdminConfig({ HOLDFAST_ADMIN_TOKEN: SECRET }, []), undefined)
  assert.equal(readAdminConfig(VALID, [])?.host, '127.0.0.1')
})

test('admin-port-needs-a-token, admin-errors-omit-tokens: unsafe admin settings are rejected without showing a token', () => {
  const cases = [
    [{ HOLDFAST_ADMIN_TOKEN: '' }, /needs HOLDFAST_ADMIN_TOKEN/],
    [{ HOLDFAST_ADMIN_TOKEN: SECRET.slice(1) }, /32 to 256 characters/],
    [{ HOLDFAST_ADMIN_READ_TOKEN: SECRET }, /must not repeat/],
    [{ HOLDFAST_ADMIN_HOST: '0.0.0.0' }, /plain text/],
    [{ HOLDFAST_ADMIN_TLS_CERT: 'cert.pem' }, /set both/],
    [{ HOLDFAST_ADMIN_PORT: '70000' }, /from 0 to 65535/],
  ] as const
  for (const [environment, expected] of cases) {
    assert.match(problemsOf(environment), expected)
    assert.doesNotMatch(problemsOf(environment), /sssss/)
  }
  assert.equal(
    problemsOf({ HOLDFAST_ADMIN_HOST: '::', HOLDFAST_ADMIN_ALLOW_PLAINTEXT: 'true' }),
    '',
  )
})
