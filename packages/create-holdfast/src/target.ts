/**
 * Checks the folder of a new project, whose name is also the name of its package and its system.
 */
import { readdirSync } from 'node:fs'
import { basename, resolve } from 'node:path'

const NAME = /^[a-z][a-z\d]*(-[a-z\d]+)*$/
const NAME_LENGTH_MAX = 40

/** Returns the name of the project in a folder. */
export function projectName(folder: string): string {
  return basename(resolve(folder))
}

/** Returns why a project cannot be created in the folder, or `undefined` if it can. */
export function findTargetProblem(folder: string): string | undefined {
  const name = projectName(folder)
  if (!NAME.test(name) || name.length > NAME_LENGTH_MAX)
    return `${JSON.stringify(name)} is not a valid project name. Use up to ${NAME_LENGTH_MAX} lowercase letters, digits and single hyphens, starting with a letter, as in "my-shop".`
  if (/^(create-)?holdfast(-dev|-console)?$/.test(name))
    return `"${name}" is the name of a Holdfast package. Choose another name.`
  try {
    // A fresh clone of an empty repository is a common place to start.
    const [first] = readdirSync(folder).filter((entry) => entry !== '.git')
    if (first === undefined) return undefined
    return `${folder} is not empty: it contains ${first}. Choose a new or empty folder. To add Holdfast to an existing project, follow its installation guide.`
  } catch (error) {
    const code: unknown = Reflect.get(Object(error), 'code')
    if (code === 'ENOENT') return undefined
    return `${folder} cannot be used as a folder (${String(code)}). Choose a new or empty folder.`
  }
}
