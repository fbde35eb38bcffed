/** Builds the previous minor version from the repository's history, and installs the application with each version. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { VENDORED } from '../../../packages/create-holdfast/src/manifest.ts'
import { emptyProject, type Project, ROOT } from '../project.ts'

const PREVIOUS = { version: '0.3.0', commit: '103447cf2afd421a6309430fc3284acb739f3853' }

/** The development dependencies of the previous version that its build needs. */
const NEEDED_PACKAGES = ['@types/node', 'esbuild', 'rolldown', 'typescript', 'zod']

export type Release = 'previous' | 'current'

/** Returns a checkout of the previous version, with its own dependencies and its tarballs. */
export async function buildPreviousVersion(): Promise<string> {
  const { version, commit } = PREVIOUS
  assert.ok(
    spawnSync('git', ['cat-file', '-e', commit], { cwd: ROOT }).status === 0,
    `The upgrade test builds ${version} from commit ${commit}, which this checkout lacks. ` +
      'In a shallow clone, run `git fetch --unshallow`. In GitHub Actions, check out with `fetch-depth: 0`.',
  )
  const checkout = emptyProject()
  await checkout.run(`git -C '${ROOT}' archive ${commit} | tar -x`)
  editJson(join(checkout.folder, 'package.json'), 'devDependencies', (all) =>
    Object.fromEntries(Object.entries(all).filter(([name]) => NEEDED_PACKAGES.includes(name))),
  )
  // The types of the other packages are missing. The emitted JavaScript does not depend on them.
  editJson(join(checkout.folder, 'tsconfig.json'), 'compilerOptions', (all) => ({
    ...all,
    noCheck: true,
  }))
  // The lock file still decides the versions.
  await checkout.run('npm install --ignore-scripts --no-audit')
  await checkout.run('npm run pack')
  return checkout.folder
}

/** Installs the application with the previous version, and upgrades a copy as the installation guide says. */
export async function installReleases(checkout: string): Promise<Record<Release, Project>> {
  const [runtime, dev] = VENDORED
  const [previous, current] = [emptyProject(), emptyProject()]
  const copyApplication = `cp -r '${import.meta.dirname}/app/.' .`
  // The previous version had other entry points, and another name for the time of a schedule.
  await previous.run(`${copyApplication}
    sed -i.new -E "s#'holdfast(/services)?'#'holdfast/node'#" main.ts
    sed -i.new "s#'holdfast/services'#'holdfast'#" services/system.ts
    sed -i.new s/scheduledAt/slot/g effects.ts worker/jobs.ts
    mkdir vendor && cp '${checkout}'/*.tgz vendor
    echo '{ "name": "shop", "type": "module" }' > package.json
    npm install --no-audit ${runtime}@${vendored('')} pg@8 zod@4
    npm install --no-audit --save-dev ${dev}@${vendored('-dev')}`)
  await current.run(`cp -a '${previous.folder}/.' . && ${copyApplication}
    npm --prefix '${ROOT}' run add -- . --packages '${ROOT}'
    cmp node_modules/holdfast/package.json '${ROOT}/packages/holdfast/package.json'`)
  return { previous, current }
}

/** Replaces one member of the object in a JSON file. */
function editJson(file: string, member: string, edit: (value: object) => object): void {
  const json = JSON.parse(readFileSync(file, 'utf8'))
  writeFileSync(file, JSON.stringify({ ...json, [member]: edit(json[member]) }))
}

function vendored(suffix: string): string {
  return `file:vendor/holdfast${suffix}-${PREVIOUS.version}.tgz`
}
