/**
 * Checks the ways of installing the packages other than creating a project.
 */
import assert from 'node:assert/strict'
import { cpSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { VERSION } from '../../packages/create-holdfast/src/manifest.ts'
import { blocksOf, sectionsOf } from '../repository/docs/page.ts'
import { emptyProject, type Project, ROOT } from './project.ts'
import { assertNothingOfOursIsFetched } from './templates.ts'

/** Runs the commands of `docs/reference/installation.md` that vendor the packages. */
export async function checkExistingProject(): Promise<void> {
  const page = readFileSync(join(ROOT, 'docs/reference/installation.md'), 'utf8')
  const section = sectionsOf(page).get('Vendor the packages') ?? ''
  const block = blocksOf(section).find(({ text }) => text.includes('npm run add -- '))
  assert.ok(block !== undefined, 'The reference has no commands that vendor the packages.')
  const project = emptyProject()

  await project.run('npm init -y')
  // The other steps are reading the tarballs, so this one must not build them again.
  await project.run(`cd '${ROOT}' && npm run add -- '${project.folder}' --packages .`)

  assertNothingOfOursIsFetched(project)
  assert.match(await project.run('npx --no-install holdfast sim --help'), /--seeds/)
}

/** The packed scaffolder must have everything that the one in the repository has. */
export async function checkPackedScaffolder(): Promise<void> {
  const project = emptyProject()
  const flags = `--db drizzle --no-install --packages '${ROOT}'`

  await project.run(`
    npm init -y && npm install '${ROOT}/create-holdfast-${VERSION}.tgz'
    node_modules/.bin/create-holdfast packed/shop ${flags}
    node '${ROOT}/tools/create.ts' source/shop ${flags}
    node_modules/.bin/create-holdfast packed/services --template services ${flags}
    node '${ROOT}/tools/create.ts' source/services --template services ${flags}
    diff -r packed source`)
}

/** The inferred types of a project's exports can be named with the public API. */
export async function checkDeclarations(project: Project): Promise<void> {
  cpSync(join(ROOT, 'test/package/declarations.ts'), join(project.folder, 'declarations.ts'))
  await project.run(
    'npm run check -- --noEmit false --declaration --emitDeclarationOnly --outDir types',
  )
  assert.equal(await project.run('grep -rn holdfast/internal types || true'), '')
  for (const path of ['types', 'declarations.ts'])
    rmSync(join(project.folder, path), { recursive: true })
}
