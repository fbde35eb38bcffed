/**
 * Tests that common mistakes in a project are reported with their location and a fix.
 */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { spawnCli } from '../../../test/support/command-line.ts'
import { findCompileErrors } from '../../../test/support/compile.ts'
import {
  programScenarioTemplate,
  systemScenarioTemplate,
} from '../../../packages/dev/src/cli/sim/scenario-template.ts'
import { loadTarget } from '../../../packages/dev/src/cli/sim/load-target.ts'
import { loadSystem } from './load-system.ts'

// The folder is inside the package, so that its files can import the package by name.
const ROOT = '.holdfast/load'
after(() => rmSync(ROOT, { recursive: true, force: true }))

function createProject(name: string, text: string): string {
  const folder = `${ROOT}/${name}`
  mkdirSync(folder, { recursive: true })
  writeFileSync(`${folder}/system.ts`, text)
  return folder
}

const PREAMBLE = `import { command, contract, edge, system } from 'holdfast/services'
import { z } from 'zod'

const pay = contract('pay', { charge: command({ input: z.object({}) }) })
`

const invalidFiles: Readonly<
  Record<string, readonly [text: string, message: RegExp, fix: RegExp]>
> = {
  duration: [`${PREAMBLE}edge(pay, { deadline: '3 moments' })`, /'3 moments'.*unknown/, /units/],
  keyless: [
    `${PREAMBLE}edge(pay, { deadline: '3s', ops: { charge: { retry: { maxAttempts: 3 } } } })`,
    /Add an idempotencyKey to the command \(keyless\/system\.ts:5\)/,
    /Correct/,
  ],
  ending: [`import './contract'`, /failed to load/, /Include the file extension.*\.\/jobs\.ts/],
  package: [`import 'no-such-package'`, /failed to load/, /Install the missing package/],
  enum: [
    `enum State { open }`,
    /failed to load \(enum\/system\.ts:1\)/,
    /without enum.*--save-dev tsx/,
  ],
  decorator: [`@sealed class Mailer {}`, /failed to load/, /^Node cannot run.*--save-dev tsx/],
}

for (const [name, [text, message, fix]] of Object.entries(invalidFiles)) {
  test(`a file that fails to load is reported with a fix: ${name}`, async () => {
    await assert.rejects(loadSystem(createProject(name, text)), { message, fix })
  })
}

test("a worker's declarations are found in src, but a part of a service is not mistaken for them", async () => {
  const folder = `${ROOT}/in-src`
  mkdirSync(`${folder}/src`, { recursive: true })
  writeFileSync(
    `${folder}/src/jobs.ts`,
    `import { job } from 'holdfast'
     export const mail = job({ name: 'mail', run() {} })
     export const work = { jobs: [mail, job({ name: 'other', run() {} })] }`,
  )
  const { jobs = [] } = (await loadSystem(folder)).services[0] ?? {}
  assert.deepEqual(
    jobs.map(({ name }) => name),
    ['mail', 'other'],
  )

  writeFileSync(`${folder}/src/system.ts`, '')
  await assert.rejects(loadSystem(folder), { code: 'HF_SYSTEM_NOT_FOUND', fix: /src\/system\.ts/ })
})

test('a system loads without a scenario, and the templates of scenarios compile', async () => {
  const folder = createProject(
    'no-scenario',
    `${PREAMBLE}export const shop = system('shop', { services: [] })`,
  )

  assert.equal((await loadTarget(folder)).scenario.workload, undefined)
  const texts = {
    'shop.sim.ts': systemScenarioTemplate('shop.sim.ts'),
    'app.sim.ts': programScenarioTemplate('app.sim.ts', { name: 'app', entry: 'app.ts' }),
    'orders.sim.ts': programScenarioTemplate('orders.sim.ts', {
      name: 'orders',
      entry: 'orders.ts',
      schema: 'schema.sql',
      envFile: '.env',
      env: { PORT: '80' },
      vendorHosts: ['api.stripe.com'],
      routes: [{ method: 'POST', path: '/orders' }],
      setup: [{ entry: 'seed.ts', args: ['all'] }],
    }),
  }
  assert.deepEqual(findCompileErrors('first-scenario', texts), [])
})

const SHOP = `import { system } from 'holdfast/services'\nexport const shop = system('shop', { services: [] })`

test('a named scenario uses the system in its folder, and a folder with two scenarios is rejected', async () => {
  const folder = createProject('two', SHOP)
  for (const name of ['day', 'night'])
    writeFileSync(`${folder}/${name}.sim.ts`, 'export const scenario = { workload: () => {} }')

  assert.equal((await loadTarget(`${folder}/night.sim.ts`)).system.name, 'shop')
  await assert.rejects(loadTarget(folder), { message: /has day\.sim\.ts and night\.sim\.ts/ })
})

test('the TypeScript source is loaded instead of compiled output next to it', async () => {
  const folder = createProject('compiled', SHOP)
  writeFileSync(`${folder}/system.js`, SHOP.replace(`'shop'`, `'yesterday'`))

  assert.equal((await loadSystem(folder)).name, 'shop')
})

test('a scenario without a system or programs is rejected', async () => {
  mkdirSync(`${ROOT}/nothing`, { recursive: true })
  writeFileSync(`${ROOT}/nothing/day.sim.ts`, 'export const scenario = { workload: () => {} }')

  await assert.rejects(loadTarget(`${ROOT}/nothing/day.sim.ts`), { message: /no system\.ts/ })
})

test('a command refuses a file that starts a worker, even if it does so later', async () => {
  const folder = createProject(
    'starts-worker',
    `import { job, startWorker } from 'holdfast'
    setTimeout(() => void startWorker({ jobs: [job({ name: 'mail', run() {} })] }), 100)`,
  )

  const { code, errors } = await spawnCli(['workflows', 'check', `${folder}/system.ts`])

  assert.match(errors, /calls `startWorker`, which would run real work/)
  assert.equal(code, 2)
})

test('a command that has only the PG* variables says how to use them', async () => {
  mkdirSync(`${ROOT}/empty`, { recursive: true })

  const environment = { PGHOST: 'db', DATABASE_URL: '' }
  const { errors } = await spawnCli(['migrate', `${ROOT}/empty`], environment)

  assert.match(errors, /DATABASE_URL is not set[^]*DATABASE_URL=postgres:\/\//)
})
