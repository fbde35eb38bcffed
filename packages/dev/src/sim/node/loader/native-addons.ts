/**
 * Loads the native addons that are known to be deterministic: the password hashes.
 *
 * An addon bypasses every patch, so any other addon fails to load. Packages for which it is optional
 * then use their JavaScript implementation.
 */
import nodeCrypto from 'node:crypto'
import { createRequire } from 'node:module'
import { runOutsideSimulation } from '../../kernel/current-process.ts'
import { wrapNativeFunction } from '../patch/deterministic-io.ts'

const PACKAGE_NAME = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//
const SUPPORTED = /^(?:bcrypt|argon2|@node-rs\/(?:bcrypt|argon2)(?:-.*)?)$/
const SALT_BYTES = 16
/** The usual costs would take half of a search. A hash names its cost, so given hashes still verify. */
const BCRYPT_COST = 4

type Callable = (...args: readonly unknown[]) => unknown

/** Returns the exports of an addon. @throws Error if the addon is not supported */
export function loadAddon(path: string): unknown {
  const name = PACKAGE_NAME.exec(path)?.[1] ?? path.split('/').at(-1) ?? path
  if (!SUPPORTED.test(name)) {
    const message = `The native addon of '${name}' cannot run in a simulation. Replace the package that loads it with \`mocks\` in the scenario.`
    throw Object.assign(new Error(message), { code: 'ERR_DLOPEN_FAILED' })
  }
  // An addon exports an object.
  const addon = runOutsideSimulation(() => createRequire(import.meta.url)(path) as object)
  const entries = Object.entries(addon).map(([key, value]: [string, unknown]) => {
    if (typeof value !== 'function') return [key, value]
    const wrapped = wrapNativeFunction(`${name} ${key}`, value as Callable)
    if (key.startsWith('gen_salt')) return [key, withLowCost(wrapped)]
    const needsSalt = name.startsWith('@node-rs/') && key.startsWith('hash')
    return [key, needsSalt ? withSeededSalt(name, wrapped) : wrapped]
  })
  return Object.fromEntries(entries)
}

/** The `@node-rs` packages draw their salts in native code, unless they are given one. */
function withSeededSalt(name: string, hash: Callable): Callable {
  return name.includes('argon2')
    ? (password, options, ...rest) => hash(password, { salt: salt(), ...Object(options) }, ...rest)
    : (password, _cost, given, ...rest) => hash(password, BCRYPT_COST, given ?? salt(), ...rest)
}

function withLowCost(generateSalt: Callable): Callable {
  return (version, _cost, ...rest) => generateSalt(version, BCRYPT_COST, ...rest)
}

function salt(): Buffer {
  return nodeCrypto.randomBytes(SALT_BYTES)
}
