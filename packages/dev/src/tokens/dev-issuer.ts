/**
 * The issuer that `holdfast dev` trusts. Its secret is random and stays in the project's state
 * directory, so a development server that is reachable from a network accepts no one else's tokens.
 */
import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeRandom, type System } from 'holdfast/internal'
import { createTestIssuer, type TestIssuer } from './test-issuer.ts'

/**
 * Returns the issuer of a project, and creates its secret on first use. `directory` is the value of
 * `HOLDFAST_DIR`. File system errors are thrown as they are.
 */
export function openDevIssuer(system: Pick<System, 'services'>, directory: string): TestIssuer {
  const folder = join(directory, 'tokens')
  const file = join(folder, 'secret')
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, '.gitignore'), '*\n')
  // A link is atomic and never replaces a file, so concurrent processes agree on one secret.
  const draft = `${file}.${process.pid}`
  writeFileSync(draft, Buffer.from(nodeRandom.bytes(32)).toString('hex'), { mode: 0o600 })
  try {
    linkSync(draft, file)
  } catch (error) {
    if (Reflect.get(Object(error), 'code') !== 'EEXIST') throw error
  } finally {
    rmSync(draft)
  }
  const sharedSecret = process.env['HOLDFAST_JWT_SECRET'] || undefined
  return createTestIssuer({ system, sharedSecret, secret: readFileSync(file, 'utf8') })
}
