/**
 * Checks that each template of services installs, serves a request and passes its own CI script.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { DatabaseClient } from '../../packages/create-holdfast/src/manifest.ts'
import { eventually } from '../support/eventually.ts'
import { type DevServer, type Project, scaffold } from './project.ts'

/** Scaffolds a template and checks it. The plain SQL one starts from the machine's own Node.js. */
export async function checkTemplate(db: DatabaseClient): Promise<Project> {
  const project = await scaffold('services', db)
  assertNothingOfOursIsFetched(project)
  await checkProject(project)
  if (db === 'drizzle')
    for (const service of ['orders', 'inventory'])
      assert.match(await project.run(`npm run generate:${service}`), /No schema changes/)
  return project
}

/** Checks the development server and the CI script of an installed template. */
export async function checkProject(project: Project): Promise<void> {
  await checkDevServer(project)
  const ci = project.manager === 'npm' ? 'npm run ci --' : `${project.manager} run ci`
  // The last `--seeds` overrides that of the script.
  const output = await project.run(`${ci} --seeds 3 --workers 1`)
  assert.match(output, /\bpass 3\b/)
  assert.match(output, /no violation/i)
}

/** Checks that the development server shows the map, and answers the requests of the project's README. */
export async function checkDevServer(project: Project): Promise<void> {
  await using dev = await project.dev()
  await checkMap(dev)
  await checkRequests(project, dev)
}

/** Our names on the registry belong to others, so each of our packages must come from `vendor`. */
export function assertNothingOfOursIsFetched({ folder }: Project): void {
  const { packages }: { packages: Record<string, { resolved?: string }> } = JSON.parse(
    readFileSync(join(folder, 'package-lock.json'), 'utf8'),
  )
  const ours = Object.entries(packages).filter(([path]) => /holdfast[^/]*$/.test(path))
  assert.ok(ours.length > 0)
  for (const [path, { resolved = '' }] of ours) assert.match(resolved, /^file:vendor\//, path)
}

async function checkMap({ consoleUrl }: DevServer): Promise<void> {
  const [origin, token] = consoleUrl.split('/#token=')
  const get = async (path: string): Promise<string> => {
    const response = await fetch(origin + path, { headers: { authorization: `Bearer ${token}` } })
    assert.equal(response.status, 200, path)
    return response.text()
  }
  assert.match(await get('/'), /Holdfast console/)
  await get('/?file=main.js')
  assert.match(await get('/?api=map'), /orders>inventory/)
}

/** Sends the requests of the project's README. */
async function checkRequests(project: Project, { origin }: DevServer): Promise<void> {
  const readme = readFileSync(join(project.folder, 'README.md'), 'utf8')
  const [place = '', order = '', stock = ''] = readme.match(/^curl .*/gm) ?? []
  const send = async (command: string): Promise<unknown> =>
    JSON.parse(await project.run(command.replace('localhost:4000', origin)))

  assert.deepEqual(await send(place), { status: 'pending' })
  await eventually(async () =>
    assert.deepEqual(await send(order), { status: 'confirmed', reason: null }),
  )
  assert.deepEqual(await send(stock), { available: 98 })
}
