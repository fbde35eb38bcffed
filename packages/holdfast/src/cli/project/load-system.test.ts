/**
 * What a newcomer writes wrong is told with its line and the way out.
 */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { system } from '../../model/index.ts'
import { complaints } from '../../../../../test/support/compile.ts'
import { firstPlainScenario, firstScenario } from '../../../../dev/src/cli/sim/scenario-template.ts'
import { loadSubject } from '../../../../dev/src/cli/sim/load-target.ts'
import { loadSystem } from './load-system.ts'

// Inside of the package, so that the files may import it by its name.
const ROOT = '.holdfast/load'
after(() => rmSync(ROOT, { recursive: true, force: true }))

function folderWith(name: string, text: string): string {
  const folder = `${ROOT}/${name}`
  mkdirSync(folder, { recursive: true })
  writeFileSync(`${folder}/system.ts`, text)
  return folder
}

const DECLARED = `import { command, contract, edge, system } from 'holdfast'
import { z } from 'zod'

const pay = contract('pay', { charge: command({ input: z.object({}) }) })
`

const wrong: Readonly<Record<string, readonly [text: string, told: RegExp, fix: RegExp]>> = {
  duration: [`${DECLARED}edge(pay, { deadline: '3 sec' })`, /'3 sec'.*duration/, /Correct/],
  keyless: [
    `${DECLARED}edge(pay, { deadline: '3s', ops: { charge: { retry: 3 } } })`,
    /the command has no key \(keyless\/system\.ts:5\)/,
    /Correct/,
  ],
  ending: [`import './contract'`, /does not load/, /whole name of the file.*\.\/contract\.ts/],
  package: [`import 'no-such-package'`, /does not load/, /Install the package/],
  enum: [`enum State { open }`, /does not load \(enum\/system\.ts:1\)/, /without enum/],
}

for (const [name, [text, told, fix]] of Object.entries(wrong)) {
  test(`a file that does not load is told with its way out: ${name}`, async () => {
    await assert.rejects(loadSystem(folderWith(name, text)), { message: told, fix })
  })
}

test('a system without a scenario is given one, which compiles', async () => {
  const folder = folderWith(
    'unasked',
    `${DECLARED}export const shop = system('shop', { services: [] })`,
  )

  await assert.rejects(loadSubject(folder), {
    message: /there is no shop\.sim\.ts/,
    fix: /load: \(w\)/,
  })
  const texts = {
    'shop.sim.ts': firstScenario(system('shop', { services: [] })),
    'app.sim.ts': firstPlainScenario('app', 'app.ts'),
    'orders.sim.ts': firstPlainScenario('orders', 'orders.ts', 'schema.sql'),
  }
  assert.deepEqual(complaints('first-scenario', texts), [])
})

const SHOP = `import { system } from 'holdfast'\nexport const shop = system('shop', { services: [] })`

test('a scenario that is named is about the system beside it; of two, none is chosen silently', async () => {
  const folder = folderWith('two', SHOP)
  for (const name of ['day', 'night'])
    writeFileSync(`${folder}/${name}.sim.ts`, 'export const scenario = { load: () => {} }')

  assert.equal((await loadSubject(`${folder}/night.sim.ts`)).system.name, 'shop')
  await assert.rejects(loadSubject(folder), { message: /has day\.sim\.ts and night\.sim\.ts/ })
})

test('what was compiled beside its source is not what runs', async () => {
  const folder = folderWith('compiled', SHOP)
  writeFileSync(`${folder}/system.js`, SHOP.replace(`'shop'`, `'yesterday'`))

  assert.equal((await loadSystem(folder)).name, 'shop')
})

test('a scenario without a system and without services is about nothing, and refused', async () => {
  mkdirSync(`${ROOT}/nothing`, { recursive: true })
  writeFileSync(`${ROOT}/nothing/day.sim.ts`, 'export const scenario = { load: () => {} }')

  await assert.rejects(loadSubject(`${ROOT}/nothing/day.sim.ts`), { message: /no system\.ts/ })
})
