/**
 * `holdfast add-dev`: installs the development tools that were built together with this copy of Holdfast (ADR 0071).
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { MODULE_ROOT } from '../../core/base/modules/module-root.ts'
import { print } from '../output.ts'
import { addDependencies } from './vendor.ts'

/** `tools/prepare.ts` writes this file when a package manager builds Holdfast from git. */
const DEV_TOOLS_TARBALL = join(MODULE_ROOT, 'dev-tools.tgz')

const PGLITE = '@electric-sql/pglite'

/** Adds the tools and the embedded database to the project in `folder`, or upgrades the tools. @throws HF_USAGE */
export function addDevTools(folder: string): void {
  if (!existsSync(join(folder, 'package.json')))
    throw new HoldfastError('HF_USAGE', {
      detail: `${folder} has no package.json`,
      fix: 'Run the command in the folder in which you have installed Holdfast.',
    })
  if (!existsSync(DEV_TOOLS_TARBALL))
    throw new HoldfastError('HF_USAGE', {
      detail: 'this copy of Holdfast was not installed from git, so it lacks the development tools',
      fix: `Add holdfast-dev from the same source as Holdfast, and ${PGLITE}, as development dependencies.`,
    })
  const { devDependencies } = JSON.parse(readFileSync(join(MODULE_ROOT, '../package.json'), 'utf8'))
  addDependencies(folder, [
    { name: 'holdfast-dev', list: 'devDependencies', tarball: DEV_TOOLS_TARBALL },
    { name: PGLITE, list: 'devDependencies', range: `^${devDependencies[PGLITE]}` },
  ])
  print('\nAdded the test kit, the sweep and the embedded database. Commit the vendor folder.')
  print('The guides begin at node_modules/holdfast-dev/docs/library/README.md.')
}
