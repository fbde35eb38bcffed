/** Builds the previous minor version from the repository's history, and installs the application with each version. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { VENDORED } from '../../../packages/create-holdfast/src/manifest.ts'
import { emptyProject, type Project, ROOT } from '../project.ts'

const PREVIOUS = { version: '0.4.0', commit: 'e2774b96c28f12cea9195bdc062856bbe863fb4b' }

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
  // One of its install scripts would download an older Node.js. It is built and run with the current one.
  await checkout.run('npm ci --ignore-scripts --no-audit')
  await checkout.run('npm run pack')
  return checkout.folder
}

/** Installs the application with the previous version, and upgrades a copy as the installation guide says. */
export async function installReleases(checkout: string): Promise<Record<Release, Project>> {
  const [runtime, dev] = VENDORED
  const [previous, current] = [emptyProject(), emptyProject()]
  await previous.run(`cp -r '${import.meta.dirname}/app/.' .
    mkdir vendor && cp '${checkout}'/*.tgz vendor
    echo '{ "name": "shop", "type": "module" }' > package.json
    npm install --no-audit ${runtime}@${vendored('')} pg@8 zod@4
    npm install --no-audit --save-dev ${dev}@${vendored('-dev')}`)
  // Until a release, both versions have the same number, so the files show which one is installed.
  await current.run(`cp -a '${previous.folder}/.' .
    npm --prefix '${ROOT}' run add -- . --packages '${ROOT}'
    cmp node_modules/holdfast/package.json '${ROOT}/package.json'
    if diff -rq node_modules/holdfast/dist '${previous.folder}/node_modules/holdfast/dist'; then exit 1; fi`)
  return { previous, current }
}

function vendored(suffix: string): string {
  return `file:vendor/holdfast${suffix}-${PREVIOUS.version}.tgz`
}
