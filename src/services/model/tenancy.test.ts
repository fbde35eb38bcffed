import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract } from '../../calls/model/contract.ts'
import { entryPointOf, findTenantProblems } from './tenancy.ts'

test('a name with separators is its own entry point', () => {
  const workflows = [{ name: 'app/user' }, { name: 'app/user.created' }]
  const operations = ['s#app/mail:send', 's@app/daily', 's:app/user.created/a/b', 's:app/user']

  assert.deepEqual(
    operations.map((each) => entryPointOf(each, { workflows })),
    ['job:app/mail:send', 'schedule:app/daily', 'workflow:app/user.created', 'workflow:app/user'],
  )
})

test('a workflow cannot inherit withoutTenant from one whose step it resembles', () => {
  const workflows = [{ name: 'app' }, { name: 'app/user' }]
  const find = (...withoutTenant: string[]): string =>
    findTenantProblems(contract('s', {}), { role: 'r', withoutTenant }, {}, { workflows }).join()

  assert.match(find('workflow:app'), /cannot tell the workflow 'app\/user'/)
  assert.equal(find(), '')
})
