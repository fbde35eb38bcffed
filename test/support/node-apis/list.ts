/**
 * Prints the names of everything that this Node.js offers, as JSON: for each owner, the names of its members.
 *
 * It is a program, because the process of a test has globals that its packages have added.
 */
import { builtinModules } from 'node:module'
import { findOwner, SOURCES } from './sources.ts'
import { HARMLESS } from './harmless.ts'

/** Modules whose exports are those of another. */
const ALIASES = new Set(['assert/strict', 'inspector/promises', 'path/posix', 'path/win32', 'sys'])

const FUNCTION_PROPERTIES = new Set(['length', 'name', 'prototype', 'constructor'])

function listMembers(name: string): readonly string[] {
  const owner = findOwner(name) ?? {}
  // The members of an instance, such as `performance`, are those of its class.
  const isInstance = name.includes('.') || ['crypto', 'navigator', 'performance'].includes(name)
  const prototype: object = Object.getPrototypeOf(owner) ?? Object.prototype
  const holders = isInstance && prototype !== Object.prototype ? [owner, prototype] : [owner]
  return holders.flatMap((holder) =>
    Object.entries(Object.getOwnPropertyDescriptors(holder))
      .filter(([key]) => !key.startsWith('_') && !FUNCTION_PROPERTIES.has(key))
      .filter(([key, { value }]) => !isConstant(key, value))
      .map(([key]) => key),
  )
}

function isConstant(key: string, value: unknown): boolean {
  return /^[A-Z][A-Z\d]*(?:_|$)/.test(key) && ['number', 'string'].includes(typeof value)
}

const modules = builtinModules
  .map((name) => name.replace(/^node:/, ''))
  .filter((name) => !name.startsWith('_') && !ALIASES.has(name) && name !== 'constants')
  .map((name) => `node:${name}`)
const objects = Object.keys({ ...SOURCES, ...HARMLESS }).filter((name) => !name.startsWith('node:'))

console.log(
  JSON.stringify(
    Object.fromEntries([...objects, ...modules].map((name) => [name, listMembers(name)])),
  ),
)
